package adminapi

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// DescribeClientQuotas (48), versions 0 to 1 (KIP-546).

// DescribeClientQuotas lists the quotas of the entities that match all components of the filter. With a strict filter, an
// entity must have no other components.
func (s *Service) DescribeClientQuotas(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClientQuotasResponse)
	filter := quotaFilter{strict: req.Strict}
	for i := range req.Components {
		if code, message := filter.add(&req.Components[i]); code != errcode.None {
			resp.ErrorCode, resp.ErrorMessage = code, call.TextOrNull(message)
			return resp
		}
	}
	image := s.node.Image()
	entities := image.QuotaEntities()
	if !r.Reserve(len(entities)) {
		return nil
	}
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	for _, e := range entities {
		if filter.matches(e) {
			resp.Entries = append(resp.Entries, describedQuotas(e, image.Quotas(e)))
		}
	}
	return resp
}

func describedQuotas(e cluster.QuotaEntity, quotas cluster.Quotas) kmsg.DescribeClientQuotasResponseEntry {
	out := kmsg.NewDescribeClientQuotasResponseEntry()
	for kind := range e {
		part := kmsg.NewDescribeClientQuotasResponseEntryEntity()
		part.Type = cluster.QuotaPartName(kind)
		switch e[kind].Match {
		case cluster.QuotaAny:
			continue
		case cluster.QuotaNamed:
			part.Name = &e[kind].Name
		}
		out.Entity = append(out.Entity, part)
	}
	for key, value := range quotas {
		if value != 0 {
			v := kmsg.NewDescribeClientQuotasResponseEntryValue()
			v.Key, v.Value = cluster.QuotaKey(key).String(), value
			out.Values = append(out.Values, v)
		}
	}
	return out
}

// quotaFilter says which entities are asked for.
type quotaFilter struct {
	strict bool
	asked  [len(cluster.QuotaEntity{})]bool
	want   cluster.QuotaEntity // The wanted value of each asked component; QuotaAny matches any name and the default.
}

// add adds one component of a request to the filter, or returns why it is invalid.
func (f *quotaFilter) add(c *kmsg.DescribeClientQuotasRequestComponent) (code int16, message string) {
	kind := quotaPartOf(c.EntityType)
	switch {
	case c.EntityType == "":
		return errcode.InvalidRequest, "a filter component has no entity type"
	case kind < 0:
		return errcode.UnsupportedVersion, fmt.Sprintf("entity type %q is not supported", c.EntityType)
	case f.asked[kind]:
		return errcode.InvalidRequest, fmt.Sprintf("entity type %s appears in the filter more than once", c.EntityType)
	case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
		return errcode.InvalidRequest, "an exact match needs a name, and other match types must not have one"
	}
	f.asked[kind] = true
	switch c.MatchType {
	case kmsg.QuotasMatchTypeExact:
		f.want[kind] = cluster.QuotaPart{Match: cluster.QuotaNamed, Name: *c.Match}
	case kmsg.QuotasMatchTypeDefault:
		f.want[kind].Match = cluster.QuotaDefault
	case kmsg.QuotasMatchTypeAny:
	default:
		return errcode.InvalidRequest, fmt.Sprintf("match type %d is unknown", c.MatchType)
	}
	if f.asked[cluster.QuotaIP] && (f.asked[cluster.QuotaUser] || f.asked[cluster.QuotaClientID]) {
		return errcode.InvalidRequest, "a filter cannot combine an IP address with a user or client id"
	}
	return errcode.None, ""
}

func (f *quotaFilter) matches(e cluster.QuotaEntity) bool {
	for kind, part := range e {
		switch {
		case !f.asked[kind]:
			if f.strict && part.Match != cluster.QuotaAny {
				return false
			}
		case part.Match == cluster.QuotaAny, f.want[kind].Match != cluster.QuotaAny && f.want[kind] != part:
			return false
		}
	}
	return true
}

// quotaPartOf returns the index in cluster.QuotaEntity of the named entity type, or -1 if it is unknown.
func quotaPartOf(name string) int {
	for kind := range (cluster.QuotaEntity{}) {
		if cluster.QuotaPartName(kind) == name {
			return kind
		}
	}
	return -1
}
