package adminapi

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// AlterClientQuotas (49), versions 0 to 1 (KIP-546).

// AlterClientQuotas answers the entities in request order. The operations on one entity are atomic.
func (s *Service) AlterClientQuotas(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
	resp.Entries = []kmsg.AlterClientQuotasResponseEntry{}
	var command cluster.AlterQuotas
	var at []int
	var entities call.Seen[cluster.QuotaEntity]
	for i := range req.Entries {
		in := &req.Entries[i]
		out := kmsg.NewAlterClientQuotasResponseEntry()
		for _, part := range in.Entity {
			same := kmsg.NewAlterClientQuotasResponseEntryEntity()
			same.Type, same.Name = part.Type, part.Name
			out.Entity = append(out.Entity, same)
		}
		change, err := quotaChange(in)
		if err == nil && entities.Again(change.Entity) {
			err = fmt.Errorf("the entity appears in the request more than once")
		}
		if err != nil {
			out.ErrorCode, out.ErrorMessage = errcode.InvalidRequest, call.TextOrNull(err.Error())
		} else if s.removesMirroredQuota(r.Ctx, change) {
			out.ErrorCode, out.ErrorMessage = errcode.PolicyViolation, call.TextOrNull(mirroredQuota)
		} else {
			command.Changes = append(command.Changes, change)
			at = append(at, i)
		}
		resp.Entries = append(resp.Entries, out)
	}
	outcomes, err := s.alterQuotas(r.Ctx, command, req.ValidateOnly)
	for i, index := range at {
		out := &resp.Entries[index]
		out.ErrorCode, out.ErrorMessage = outcomeAt(outcomes, i, err)
	}
	return resp
}

func (s *Service) alterQuotas(ctx context.Context, command cluster.AlterQuotas, validateOnly bool) ([]cluster.Outcome, error) {
	if validateOnly || len(command.Changes) == 0 {
		return s.node.Image().CheckAlterQuotas(command), nil
	}
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	return s.node.Controller.AlterQuotas(ctx, command)
}

// quotaChange converts one entry of a request. The cluster state runs the checks that need the whole change.
func quotaChange(in *kmsg.AlterClientQuotasRequestEntry) (c cluster.QuotaChange, err error) {
	for _, part := range in.Entity {
		kind := quotaPartOf(part.Type)
		switch {
		case kind < 0:
			return c, fmt.Errorf("entity type %q is unknown", part.Type)
		case c.Entity[kind].Match != cluster.QuotaAny:
			return c, fmt.Errorf("the entity has more than one %s", part.Type)
		case part.Name == nil:
			c.Entity[kind].Match = cluster.QuotaDefault
		default:
			c.Entity[kind] = cluster.QuotaPart{Match: cluster.QuotaNamed, Name: *part.Name}
		}
	}
	var keys call.Seen[string]
	for _, op := range in.Ops {
		key := quotaKeyOf(op.Key)
		switch {
		case keys.Again(op.Key):
			return c, fmt.Errorf("quota %s appears in the entry more than once", op.Key)
		case key < 0 && op.Remove:
			continue // An unknown quota cannot be set, so there is nothing to remove.
		case key < 0:
			return c, fmt.Errorf("quota %q is unknown", op.Key)
		case op.Remove:
			op.Value = 0
		case op.Value == 0:
			return c, fmt.Errorf("%s must be greater than 0", op.Key)
		}
		c.Set = append(c.Set, cluster.QuotaSetting{Key: cluster.QuotaKey(key), Value: op.Value})
	}
	return c, nil
}

// quotaKeyOf returns the key of the named quota, or -1 if it is unknown.
func quotaKeyOf(name string) int {
	for key := range (cluster.Quotas{}) {
		if cluster.QuotaKey(key).String() == name {
			return key
		}
	}
	return -1
}
