package acl

import (
	"net/netip"
	"slices"
	"strings"
)

// Policy is a compiled set of rules. It is immutable.
type Policy struct {
	principals map[string]compiled
	everybody  *grants
	guarded    *table // the rules of all principals; nil unless resources without rules are open
}

type compiled struct {
	rules  []Rule
	grants *grants
}

// grants are the rules of one principal.
type grants struct {
	anyHost table
	byHost  map[netip.Prefix]*table
	bits    []int // the distinct lengths of the keys of byHost
}

// Compile builds a policy from rules, which must be valid and sorted by Compare. It retains the slice. With openByDefault, a
// resource that no rule covers is open to everyone. Principals whose rules are unchanged reuse their compiled form from
// previous, which may be nil.
func Compile(rules []Rule, openByDefault bool, previous *Policy) *Policy {
	p := &Policy{principals: map[string]compiled{}}
	if openByDefault {
		p.guarded = new(table)
		for _, r := range slices.SortedFunc(slices.Values(rules), func(a, b Rule) int { return strings.Compare(a.Name, b.Name) }) {
			p.guarded.add(r)
		}
	}
	for len(rules) > 0 {
		principal, n := rules[0].Principal, 1
		for n < len(rules) && rules[n].Principal == principal {
			n++
		}
		if own := rules[:n]; previous != nil && slices.Equal(previous.principals[principal].rules, own) {
			p.principals[principal] = compiled{own, previous.principals[principal].grants}
		} else {
			p.principals[principal] = compiled{own, compileGrants(own)}
		}
		rules = rules[n:]
	}
	p.everybody = p.principals[UserPrefix+Wildcard].grants
	return p
}

func compileGrants(rules []Rule) *grants {
	g := &grants{byHost: map[netip.Prefix]*table{}}
	for _, r := range rules {
		if r.Host == Wildcard {
			g.anyHost.add(r)
			continue
		}
		hosts := parseHost(r.Host)
		if g.byHost[hosts] == nil {
			g.byHost[hosts] = new(table)
		}
		if !slices.Contains(g.bits, hosts.Bits()) {
			g.bits = append(g.bits, hosts.Bits())
		}
		g.byHost[hosts].add(r)
	}
	return g
}

// Rights are the permissions of one principal from one host under one Policy. The zero value allows nothing.
type Rights struct {
	unrestricted bool
	principal    string
	host         netip.Addr
	grants       [2]*grants // the principal's own, and those of User:*
	groups       []*grants
	guarded      *table
}

// Unrestricted returns the rights of a super user, which everyone has if there is no authorizer.
func Unrestricted() Rights { return Rights{unrestricted: true} }

// Rights returns the combined rights of a principal and its groups. It allocates only if a group has rules.
func (p *Policy) Rights(principal string, host netip.Addr, groups ...string) Rights {
	r := Rights{
		principal: principal,
		host:      host.Unmap(),
		grants:    [2]*grants{p.principals[principal].grants, p.everybody},
		guarded:   p.guarded,
	}
	for _, group := range groups {
		if g := p.principals[group].grants; g != nil {
			r.groups = append(r.groups, g)
		}
	}
	return r
}

// Unrestricted reports whether no rule can deny anything.
func (r Rights) Unrestricted() bool { return r.unrestricted }

func (r *Rights) eachTable(f func(*table)) {
	for _, g := range r.grants {
		g.eachTable(r.host, f)
	}
	for _, g := range r.groups {
		g.eachTable(r.host, f)
	}
}

func (g *grants) eachTable(host netip.Addr, f func(*table)) {
	if g == nil {
		return
	}
	f(&g.anyHost)
	for _, bits := range g.bits {
		if hosts, err := host.Prefix(min(bits, host.BitLen())); err == nil && g.byHost[hosts] != nil {
			f(g.byHost[hosts])
		}
	}
}

// Verdict returns what is allowed and what is explicitly denied on a resource.
func (r Rights) Verdict(resource Resource, name string) (v Verdict) {
	if resource == Topic && !r.unrestricted && (name == MQTTSessionsTopic || name == MQTTRetainedTopic) {
		v.Deny = r.unnamed(name)
	} else if r.unrestricted || r.guarded != nil && r.guarded.byResource[resource].find(name) == v {
		return Verdict{Allow: ^Operations(0)}
	}
	r.eachTable(func(t *table) { v = v.with(t.byResource[resource].find(name)) })
	return v
}

// Operations returns the authorized operations on a topic, a group or the cluster (KIP-430).
func (r Rights) Operations(resource Resource, name string) Operations {
	v := r.Verdict(resource, name)
	return v.Allow &^ v.Deny & resource.Operations()
}

// Allows reports whether an operation is allowed. CREATE and DELETE on the cluster also apply to every topic that does not deny
// them.
func (r Rights) Allows(op Operation, resource Resource, name string) bool {
	v := r.Verdict(resource, name)
	if v.Deny.Has(op) {
		return false
	}
	return v.Allow.Has(op) || resource == Topic && (op == Create || op == Delete) && r.Allows(op, Cluster, ClusterName)
}

// AllowsAny reports whether an operation is allowed on some resource of a type, existing or not (KIP-679).
func (r Rights) AllowsAny(op Operation, resource Resource) bool {
	const unnamed = "\x00" // stands for a name that has no rule of its own
	allowed := r.Allows(op, resource, unnamed)
	r.eachTable(func(t *table) {
		x := t.byResource[resource]
		if allowed || x == nil {
			return
		}
		for name, v := range x.literals {
			allowed = v.Allow.Has(op) && r.Allows(op, resource, name)
			if allowed {
				return
			}
		}
		allowed = slices.ContainsFunc(x.prefixes, func(prefix string) bool { return r.Allows(op, resource, prefix+unnamed) })
	})
	return allowed
}
