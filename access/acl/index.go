package acl

import (
	"slices"
	"strings"
)

// Verdict holds the operations that a set of rules allows and denies. Deny takes precedence.
type Verdict struct{ Allow, Deny Operations }

func (v Verdict) with(o Verdict) Verdict { return Verdict{v.Allow | o.Allow, v.Deny | o.Deny} }

func (r Rule) verdict() Verdict {
	set := Operations(1) << r.Operation
	if r.Operation == All {
		set = ^Operations(0)
	}
	if r.Permission == Deny {
		return Verdict{Deny: set}
	}
	switch r.Operation {
	case Read, Write, Delete, Alter:
		set |= 1 << Describe
	case AlterConfigs:
		set |= 1 << DescribeConfigs
	}
	return Verdict{Allow: set}
}

// index finds the Verdict for a resource name among the rules of one resource type.
type index struct {
	wildcard Verdict
	literals map[string]Verdict
	prefixes []string // sorted
	nested   []nested // parallel to prefixes
}

type nested struct {
	verdict Verdict // includes the verdicts of all shorter prefixes
	parent  int32   // index of the longest shorter prefix, or -1
}

// add adds a rule. Rules must be added in order of their names.
func (x *index) add(r Rule) {
	switch last := len(x.prefixes) - 1; {
	case r.Pattern == Literal && r.Name == Wildcard:
		x.wildcard = x.wildcard.with(r.verdict())
	case r.Pattern == Literal:
		if x.literals == nil {
			x.literals = map[string]Verdict{}
		}
		x.literals[r.Name] = x.literals[r.Name].with(r.verdict())
	case last >= 0 && x.prefixes[last] == r.Name:
		x.nested[last].verdict = x.nested[last].verdict.with(r.verdict())
	default:
		parent, inherited := x.longestPrefix(r.Name, last)
		x.prefixes, x.nested = append(x.prefixes, r.Name), append(x.nested, nested{inherited.with(r.verdict()), int32(parent)})
	}
}

// longestPrefix returns the longest indexed prefix of name and its verdict. at must be the predecessor of name in sort order,
// which begins with every indexed prefix of name.
func (x *index) longestPrefix(name string, at int) (int, Verdict) {
	for ; at >= 0; at = int(x.nested[at].parent) {
		if strings.HasPrefix(name, x.prefixes[at]) {
			return at, x.nested[at].verdict
		}
	}
	return -1, Verdict{}
}

func (x *index) find(name string) Verdict {
	if x == nil {
		return Verdict{}
	}
	at, found := slices.BinarySearch(x.prefixes, name)
	if !found {
		at--
	}
	_, v := x.longestPrefix(name, at)
	return v.with(x.wildcard).with(x.literals[name])
}

// table holds the rules of one principal and one host pattern.
type table struct {
	byResource [User + 1]*index
	mqtt       []MQTTRule
}

func (t *table) add(r Rule) {
	if filter, ok := r.mqttFilter(); ok {
		t.mqtt = append(t.mqtt, MQTTRule{filter, r.verdict()})
		return
	}
	if t.byResource[r.Resource] == nil {
		t.byResource[r.Resource] = new(index)
	}
	t.byResource[r.Resource].add(r)
}
