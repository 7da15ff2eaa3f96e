package applycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
)

// plan works out the changes, and asks the broker whether it would accept them, as far as the protocol allows: for topics and quotas.
func (r *applier) plan(ctx context.Context) (plan *strimzi.Plan, faults []strimzi.Note, _ error) {
	plan = strimzi.NewPlan(&r.files, r.cluster, strimzi.Options{
		Owner: r.owner, Paths: r.absolute, Prune: r.prune, Exact: r.exact, Login: r.client.User, Protected: r.protected,
	})
	var dropped []strimzi.Note
	declared := slices.DeleteFunc(slices.Clone(plan.Changes), func(c strimzi.Change) bool { return c.Declared == nil })
	for batch := range batches(declared, r.cluster) {
		for i, err := range r.change(ctx, batch, true) {
			if change := batch[i]; errors.As(err, new(*kerr.Error)) {
				faults = append(faults, blame(change, err))
				dropped = append(dropped, change.Declared.DropObsolete(err.Error())...)
			} else if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", change.ID, err)
			}
		}
	}
	if len(dropped) > 0 {
		r.warn(dropped)
		return r.plan(ctx)
	}
	return plan, faults, nil
}

// blame finds the line that a broker's refusal is about. For a config, only the message tells.
func blame(c strimzi.Change, err error) strimzi.Note {
	var item strimzi.Item
	switch {
	case errors.Is(err, kerr.InvalidPartitions):
		item.Type = strimzi.Partitions
	case errors.Is(err, kerr.InvalidReplicationFactor):
		item.Type = strimzi.Replicas
	default:
		for _, step := range c.Steps {
			if len(step.Item.Name) > len(item.Name) && strings.Contains(err.Error(), step.Item.Name) {
				item = step.Item
			}
		}
	}
	return strimzi.Note{Place: c.Declared.PlaceOf(item), Text: c.ID.String() + ": " + base.Brief(err)}
}

func describeFailure(c strimzi.Change, err error) string {
	if c.Declared == nil {
		return c.ID.String() + ": " + base.Brief(err)
	}
	return blame(c, err).String()
}

// change makes the changes of a batch, or only validates them, and returns the error of each.
func (r *applier) change(ctx context.Context, batch []strimzi.Change, validateOnly bool) []error {
	switch c := batch[0]; {
	case c.Action == strimzi.Keep:
		return make([]error, len(batch))
	case c.Kind == strimzi.User:
		return []error{r.changeUser(ctx, c, validateOnly)}
	case c.Action == strimzi.Add:
		return r.createTopics(ctx, batch, validateOnly)
	case c.Action == strimzi.Remove:
		return r.deleteTopics(ctx, batch)
	}
	return r.changeTopics(ctx, batch, validateOnly)
}

// stepsOf returns the steps that do one of the actions to items of a type.
func stepsOf(c strimzi.Change, t strimzi.ItemType, actions ...strimzi.Action) []strimzi.Step {
	return slices.DeleteFunc(slices.Clone(c.Steps), func(s strimzi.Step) bool {
		return s.Item.Type != t || !slices.Contains(actions, s.Action)
	})
}

// changeUser adds rules before it removes any, so that clients keep their access while one rule replaces another. A new password
// comes last, when the limits are in place.
func (r *applier) changeUser(ctx context.Context, c strimzi.Change, validateOnly bool) error {
	s := r.session
	if err := r.changeQuotas(ctx, c, validateOnly); err != nil || validateOnly {
		return err
	}
	// Of each pair, the rules that narrow access go first.
	for _, batch := range []struct {
		action     strimzi.Action
		permission acl.Permission
		send       func(context.Context, *remote.Session, []remote.ACLRule) ([]remote.ACLRule, error)
	}{
		{strimzi.Add, acl.Deny, remote.CreateACLs}, {strimzi.Add, acl.Allow, remote.CreateACLs},
		{strimzi.Remove, acl.Allow, remote.DeleteACLs}, {strimzi.Remove, acl.Deny, remote.DeleteACLs},
	} {
		var rules []remote.ACLRule
		for _, step := range stepsOf(c, strimzi.ACL, batch.action) {
			if step.Item.Rule.Permission == batch.permission {
				rules = append(rules, wireRule(step.Item.Rule))
			}
		}
		if len(rules) > 0 {
			if _, err := batch.send(ctx, s, rules); err != nil {
				return err
			}
		}
	}
	switch {
	case len(stepsOf(c, strimzi.Password, strimzi.Add, strimzi.Alter)) > 0:
		return s.StorePassword(ctx, c.Name, r.passwords[c.Name])
	case len(stepsOf(c, strimzi.Password, strimzi.Remove)) > 0:
		return s.DeleteUser(ctx, c.Name)
	}
	return nil
}

func (r *applier) changeQuotas(ctx context.Context, c strimzi.Change, validateOnly bool) error {
	var ops []kmsg.AlterClientQuotasRequestEntryOp
	for _, step := range stepsOf(c, strimzi.Quota, strimzi.Add, strimzi.Alter, strimzi.Remove) {
		value, _ := strconv.ParseFloat(step.New, 64) // A removal has no value.
		ops = append(ops, kmsg.AlterClientQuotasRequestEntryOp{Key: step.Item.Name, Value: value, Remove: step.Action == strimzi.Remove})
	}
	if len(ops) == 0 {
		return nil
	}
	entity := remote.QuotaEntity{"user": &c.Name}
	if c.Name == acl.Wildcard {
		entity["user"] = nil
	}
	return r.session.AlterQuotas(ctx, entity, ops, validateOnly)
}

func wireRule(r acl.Rule) remote.ACLRule {
	return remote.ACLRule{
		Principal:  r.Principal,
		Permission: kmsg.ACLPermissionType(r.Permission),
		Operation:  kmsg.ACLOperation(r.Operation),
		Resource:   kmsg.ACLResourceType(r.Resource),
		Pattern:    kmsg.ACLResourcePatternType(r.Pattern),
		Name:       r.Name,
		Host:       r.Host,
	}
}
