package adminapi

import (
	"fmt"

	"millrace/kafka/call"
	"millrace/kafka/errcode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeCluster (60), versions 0 to 2 (KIP-700; v1 endpoint types, KIP-919; v2 fenced brokers, KIP-1073).
// Brokers are the only endpoints; none is ever listed as fenced.

const (
	endpointBrokers     = 1
	endpointControllers = 2
)

// DescribeCluster lists the brokers with the addresses of the listener that the client came in by.
func (s *Service) DescribeCluster(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.DescribeClusterRequest)
	resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
	resp.ControllerID = -1
	resp.EndpointType = endpointBrokers
	if r.Version >= 1 && req.EndpointType != endpointBrokers {
		resp.ErrorCode = errcode.UnsupportedEndpointType
		resp.ErrorMessage = call.TextOrNull(fmt.Sprintf("endpoint type %d is not supported", req.EndpointType))
		if req.EndpointType == endpointControllers {
			resp.ErrorCode = errcode.MismatchedEndpointType
			resp.ErrorMessage = call.TextOrNull("this is an endpoint of type broker, not controller")
		}
		return resp
	}
	image := s.node.Image()
	resp.ClusterID = image.ClusterID
	resp.ControllerID = s.node.ID
	for _, e := range s.node.Endpoints(image, r.Listener) {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.Node, e.Host, e.Port, call.TextOrNull(e.Rack)
		resp.Brokers = append(resp.Brokers, b)
	}
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = call.OperationsOfCluster
	}
	return resp
}
