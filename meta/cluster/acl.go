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

func (c AlterACLs) apply(t *transaction) []byte {
	rest, changed := t.next.acls, map[acl.Rule]bool{}
	result := each(c.Rules, func(rule acl.Rule) Outcome {
		if err := errors.Join(t.next.Require(LevelSecurity, "managing ACLs"), rule.Check()); err != nil {
			return Outcome{ErrInvalidRequest, err.Error()}
		}
		if _, found := slices.BinarySearchFunc(rest, rule, acl.Compare); found != c.Remove || changed[rule] {
			return Outcome{}
		}
		if !c.Remove && len(rest)+len(changed) >= ACLsMax {
			return Outcome{ErrInvalidRequest,
				fmt.Sprintf("there are %d ACLs, which is the limit: replace some with prefixed ones", ACLsMax)}
		}
		changed[rule] = true
		return Outcome{}
	})
	if len(changed) == 0 {
		return result
	}
	merged := make([]acl.Rule, 0, len(rest)+len(changed))
	for _, rule := range slices.SortedFunc(maps.Keys(changed), acl.Compare) {
		at, _ := slices.BinarySearchFunc(rest, rule, acl.Compare)
		merged, rest = append(merged, rest[:at]...), rest[at:]
		if c.Remove {
			rest = rest[1:]
		} else {
			merged = append(merged, rule)
		}
	}
	t.next.acls, t.delta.ACLs = append(merged, rest...), true
	return result
}

// AppendCommand implements Command.
func (c AlterACLs) AppendCommand(dst []byte) []byte {
	return appendList(fields.AppendBool(append(dst, kindAlterACLs, commandVersion), c.Remove), c.Rules, appendRule)
}

func parseAlterACLs(r *reader) AlterACLs { return AlterACLs{r.Bool(), r.rules()} }

func appendRule(dst []byte, r acl.Rule) []byte {
	dst = fields.AppendText(fields.AppendText(fields.AppendText(dst, r.Principal), r.Host), r.Name)
	return append(dst, byte(r.Resource), byte(r.Pattern), byte(r.Operation), byte(r.Permission))
}

func (r *reader) rules() []acl.Rule {
	return readList(r, 7, func() acl.Rule {
		return acl.Rule{
			Principal: r.Text(), Host: r.Text(), Name: r.Text(),
			Resource: acl.Resource(r.Byte()), Pattern: acl.Pattern(r.Byte()),
			Operation: acl.Operation(r.Byte()), Permission: acl.Permission(r.Byte()),
		}
	})
}

func (r *reader) acls(i *Image) {
	i.acls = r.rules()
	for n, rule := range i.acls {
		if rule.Check() != nil || n > 0 && acl.Compare(i.acls[n-1], rule) >= 0 {
			r.Fail(fmt.Errorf("ACL %d is invalid or out of order", n))
			return
		}
	}
}
