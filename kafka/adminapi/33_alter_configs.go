package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/config"
)

// AlterConfigs (33), versions 0 to 2 (KIP-133): the legacy API, which replaces all configs of a resource.

// AlterConfigs answers the resources in request order.
func (s *Service) AlterConfigs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.AlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	list := make([]*alteration, len(req.Resources))
	for i := range req.Resources {
		list[i] = replacement(&req.Resources[i])
	}
	s.alterConfigsOf(r, list, req.ValidateOnly)
	for _, a := range list {
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = a.kind, a.name
		out.ErrorCode, out.ErrorMessage = a.code, call.TextOrNull(a.message)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func replacement(in *kmsg.AlterConfigsRequestResource) *alteration {
	a := &alteration{kind: in.ResourceType, name: in.ResourceName}
	configs := make(map[string]string, len(in.Configs))
	for _, c := range in.Configs {
		if c.Value == nil {
			a.refuse(errcode.InvalidRequest, "the value of %s must not be null", c.Name)
			return a
		}
		configs[c.Name] = *c.Value
	}
	if len(configs) != len(in.Configs) {
		a.refuse(errcode.InvalidRequest, "a config appears in the request more than once")
		return a
	}
	a.compute = func(scope config.Scope, current map[string]string) (map[string]string, error) {
		return config.Replace(scope, current, configs)
	}
	return a
}
