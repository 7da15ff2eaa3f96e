package remote

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// QuotaEntity maps user, client-id or ip to a name, or to nil for the default.
type QuotaEntity map[string]*string

func (e QuotaEntity) String() string {
	var parts []string
	for _, kind := range slices.Backward(slices.Sorted(maps.Keys(e))) {
		parts = append(parts, kind+"="+*cmp.Or(e[kind], kmsg.StringPtr("*")))
	}
	return strings.Join(parts, ",")
}

// AlterQuotas changes the quotas of an entity. With validate, the broker only checks the change.
func (s *Session) AlterQuotas(ctx context.Context, entity QuotaEntity, ops []kmsg.AlterClientQuotasRequestEntryOp, validate bool) error {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: ops}
	for kind, name := range entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	}
	req := kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}, ValidateOnly: validate}
	resp, err := req.RequestWith(ctx, s)
	for i := 0; err == nil && i < len(resp.Entries); i++ {
		err = Refusal(resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage)
	}
	return err
}

// QuotaRow is one quota of one entity.
type QuotaRow struct {
	Entity QuotaEntity `json:"entity"`
	Quota  string      `json:"quota"`
	Value  float64     `json:"value"`
}

// Quotas returns the quotas of an entity and, unless strict is set, those of more specific entities that include it.
func (s *Session) Quotas(ctx context.Context, entity QuotaEntity, strict bool) ([]QuotaRow, error) {
	req := &kmsg.DescribeClientQuotasRequest{Strict: strict}
	for kind, name := range entity {
		component := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, Match: name}
		if name == nil {
			component.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, component)
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	rows := []QuotaRow{}
	for _, entry := range resp.Entries {
		found := QuotaEntity{}
		for _, part := range entry.Entity {
			found[part.Type] = part.Name
		}
		for _, v := range entry.Values {
			rows = append(rows, QuotaRow{found, v.Key, v.Value})
		}
	}
	slices.SortFunc(rows, func(a, b QuotaRow) int {
		return cmp.Or(cmp.Compare(a.Entity.String(), b.Entity.String()), cmp.Compare(a.Quota, b.Quota))
	})
	return rows, Refusal(resp.ErrorCode, resp.ErrorMessage)
}
