package adminapi

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/config"
)

// IncrementalAlterConfigs (44), versions 0 to 1 (KIP-339): sets, deletes, appends to and subtracts from
// single configs. All operations of a resource take effect, or none.

// IncrementalAlterConfigs answers the resources in request order.
func (s *Service) IncrementalAlterConfigs(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.IncrementalAlterConfigsRequest)
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	list := make([]*alteration, len(req.Resources))
	for i := range req.Resources {
		list[i] = increment(&req.Resources[i])
	}
	s.alterConfigsOf(r, list, req.ValidateOnly)
	for _, a := range list {
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = a.kind, a.name
		out.ErrorCode, out.ErrorMessage = a.code, call.TextOrNull(a.message)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func increment(in *kmsg.IncrementalAlterConfigsRequestResource) *alteration {
	a := &alteration{kind: in.ResourceType, name: in.ResourceName}
	ops := make([]config.Op, 0, len(in.Configs))
	var names call.Seen[string]
	for _, c := range in.Configs {
		if names.Again(c.Name) {
			a.refuse(errcode.InvalidRequest, "config %s appears in the request more than once", c.Name)
			return a
		}
		op := config.Op{Name: c.Name, Null: c.Value == nil}
		if c.Value != nil {
			op.Value = *c.Value
		}
		switch c.Op {
		case kmsg.IncrementalAlterConfigOpSet:
			op.Kind = config.Set
		case kmsg.IncrementalAlterConfigOpDelete:
			op.Kind = config.Delete
		case kmsg.IncrementalAlterConfigOpAppend:
			op.Kind = config.Append
		case kmsg.IncrementalAlterConfigOpSubtract:
			op.Kind = config.Subtract
		default:
			a.refuse(errcode.InvalidRequest, "operation %d on %s is unknown", c.Op, c.Name)
			return a
		}
		if op.Null && op.Kind != config.Delete {
			a.refuse(errcode.InvalidRequest, "the value of %s must not be null", c.Name)
			return a
		}
		ops = append(ops, op)
	}
	a.ops = ops
	a.compute = func(scope config.Scope, current map[string]string) (map[string]string, error) {
		due := slices.DeleteFunc(slices.Clone(ops), func(op config.Op) bool {
			_, set := current[op.Name]
			return op.Kind == config.Delete && !set // nothing to do, whether the name is known or not
		})
		return config.Alter(scope, current, due)
	}
	return a
}
