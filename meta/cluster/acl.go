package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"millrace/access/acl"
	"millrace/internal/fields"
)

// ACLsMax is the maximum number of ACLs in a cluster.
const ACLsMax = 100_000

// AlterACLs adds or removes rules in one step; each has an outcome of its own, in the same order. Adding a rule that exists,
// or removing one that does not, succeeds.
type AlterACLs struct {
	Remove bool
	Rules  []acl.Rule
}

// ACLs returns all rules in the order of acl.Compare. The slice must not be changed.
func (i *Image) ACLs() []acl.Rule { return i.acls }

// AlterACLs changes rules. Below LevelSecurity it returns an error and proposes nothing.
func (c *Client) AlterACLs(ctx context.Context, command AlterACLs) ([]Outcome, error) {
	if err := c.Image().Require(LevelSecurity, "managing ACLs"); err != nil {
		return nil, err
	}
	return c.outcomes(ctx, command)
}

// apply checks each rule, and then adds or removes the accepted ones together. It returns an encoded outcome per rule.
func (c AlterACLs) apply(t *transaction) []byte {
	changed := map[acl.Rule]bool{}
	result := each(c.Rules, func(rule acl.Rule) Outcome {
		if err := errors.Join(t.next.Require(LevelSecurity, "managing ACLs"), rule.Check()); err != nil {
			return Outcome{ErrInvalidRequest, err.Error()}
		}

		exists := hasRule(t.next.acls, rule)
		wanted := !c.Remove
		if exists == wanted || changed[rule] {
			return Outcome{}
		}
		if wanted && len(t.next.acls)+len(changed) >= ACLsMax {
			return Outcome{ErrInvalidRequest,
				fmt.Sprintf("there are %d ACLs, which is the limit: replace some with prefixed ones", ACLsMax)}
		}
		changed[rule] = true
		return Outcome{}
	})
	if len(changed) == 0 {
		return result
	}

	// Earlier images share the sorted rules, so the changes are merged into a new slice.
	rest := t.next.acls
	merged := make([]acl.Rule, 0, len(rest)+len(changed))
	for _, rule := range slices.SortedFunc(maps.Keys(changed), acl.Compare) {
		at, _ := slices.BinarySearchFunc(rest, rule, acl.Compare)
		merged = append(merged, rest[:at]...)
		rest = rest[at:]
		if c.Remove {
			rest = rest[1:]
		} else {
			merged = append(merged, rule)
		}
	}

	t.next.acls = append(merged, rest...)
	t.delta.ACLs = true
	return result
}

func hasRule(sorted []acl.Rule, rule acl.Rule) bool {
	_, found := slices.BinarySearchFunc(sorted, rule, acl.Compare)
	return found
}

// AppendCommand implements Command.
func (c AlterACLs) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindAlterACLs, commandVersion)
	dst = fields.AppendBool(dst, c.Remove)
	return appendList(dst, c.Rules, appendRule)
}

func parseAlterACLs(r *reader) AlterACLs {
	return AlterACLs{
		Remove: r.Bool(),
		Rules:  r.rules(),
	}
}

func appendRule(dst []byte, r acl.Rule) []byte {
	dst = fields.AppendText(dst, r.Principal)
	dst = fields.AppendText(dst, r.Host)
	dst = fields.AppendText(dst, r.Name)
	dst = append(dst, byte(r.Resource))
	dst = append(dst, byte(r.Pattern))
	dst = append(dst, byte(r.Operation))
	return append(dst, byte(r.Permission))
}

func (r *reader) rules() []acl.Rule {
	return readList(r, 7, func() acl.Rule {
		return acl.Rule{
			Principal:  r.Text(),
			Host:       r.Text(),
			Name:       r.Text(),
			Resource:   acl.Resource(r.Byte()),
			Pattern:    acl.Pattern(r.Byte()),
			Operation:  acl.Operation(r.Byte()),
			Permission: acl.Permission(r.Byte()),
		}
	})
}

// acls reads the rules of a snapshot. It checks their order, because look-ups are binary searches.
func (r *reader) acls(i *Image) {
	i.acls = r.rules()
	for n, rule := range i.acls {
		outOfOrder := n > 0 && acl.Compare(i.acls[n-1], rule) >= 0
		if rule.Check() != nil || outOfOrder {
			r.Fail(fmt.Errorf("ACL %d is invalid or out of order", n))
			return
		}
	}
}
