package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeCluster (60), versions 0 to 2 (KIP-700; v1 endpoint types, KIP-919; v2 fenced brokers, KIP-1073).
// Brokers are the only endpoints.

const (
	endpointBrokers     = 1
	endpointControllers = 2
)

// TagUnprotected is a private tagged field of the response, numbered far above Kafka's own. It holds node.Node.Unprotected as
// JSON, and is sent only if that is not empty and the client may describe the cluster.
const TagUnprotected = 10_000

// These private tags of a request ask for a report by node id, which the response then holds as JSON under the same tag.
const (
	TagFindings    = 10_001 // health.Monitor.AllFindings
	TagUnserved    = 10_002 // node.Node.AllUnserved
	TagRooms       = 10_003 // node.Node.Rooms
	TagMaintenance = 10_004 // node.Node.AllMaintenance
	TagHealing     = 10_005 // healing.Service.Status, under the id of the controller
	TagPins        = 10_006 // the pinned partitions by topic, under the id of the node that answers
	TagBacklogs    = 10_007 // node.Node.AllBacklogs
)

// TagAdminEndpoint is a private tag of a request that asks for node.Options.AdminURL. The response holds it as JSON under the same
// tag, by the id of the node that answers. It needs no permission, since the endpoint serves every user and checks the ACLs itself.
const TagAdminEndpoint = 10_020

// DescribeCluster lists the brokers with their addresses for the listener that the client connected to.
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
	resp.ControllerID = s.node.ControllerID()
	for _, e := range s.node.Endpoints(image, r.Listener) {
		b := kmsg.NewDescribeClusterResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.Node, e.Host, e.Port, call.TextOrNull(e.Rack)
		resp.Brokers = append(resp.Brokers, b)
	}
	if req.IncludeFencedBrokers {
		resp.Brokers = withFenced(resp.Brokers, image, r.Listener)
	}
	if gaps := s.node.Unprotected(); len(gaps) > 0 && r.Session.Rights().Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		text, _ := json.Marshal(gaps) // Numbers and strings always marshal.
		resp.UnknownTags.Set(TagUnprotected, text)
	}
	req.UnknownTags.Each(func(tag uint32, _ []byte) {
		if report := s.clusterReport(tag); report != nil && r.Session.Rights().Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
			text, _ := json.Marshal(report())
			resp.UnknownTags.Set(tag, text)
		}
		if tag == TagSpace || tag == TagTopicSpace {
			resp.UnknownTags.Set(tag, s.spaceReport(r, tag))
		}
		if tag == TagAdminEndpoint {
			text, _ := json.Marshal(map[int32]string{s.node.ID: s.node.AdminURL})
			resp.UnknownTags.Set(tag, text)
		}
	})
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = call.Operations(r.Session.Rights(), acl.Cluster, acl.ClusterName)
	}
	return resp
}

// clusterReport returns the source of the report that a tag asks for, or nil. Each has a timeout of its own.
func (s *Service) clusterReport(tag uint32) func() any {
	switch tag {
	case TagFindings:
		return func() any { return s.node.Health.AllFindings() }
	case TagUnserved:
		return func() any { return s.node.AllUnserved(context.Background()) }
	case TagBacklogs:
		return func() any { return s.node.AllBacklogs(context.Background()) }
	case TagRooms:
		return func() any { return s.node.Rooms(context.Background()) }
	case TagMaintenance:
		return func() any { return s.node.AllMaintenance(context.Background()) }
	case TagHealing:
		id := s.node.ControllerID()
		return func() any { return map[int32]any{id: s.node.Healing.Status(context.Background(), id)} }
	case TagPins:
		return func() any { return map[int32]any{s.node.ID: pins(s.node.Image())} }
	}
	return nil
}

func withFenced(list []kmsg.DescribeClusterResponseBroker, image *cluster.Image, listener string) []kmsg.DescribeClusterResponseBroker {
	for _, b := range image.Brokers() {
		if e, ok := b.Endpoint(listener); ok && b.Fenced {
			at, listed := slices.BinarySearchFunc(list, b.NodeID, func(l kmsg.DescribeClusterResponseBroker, id int32) int {
				return cmp.Compare(l.NodeID, id)
			})
			if !listed { // The local broker is in the list already, even while it is fenced.
				fenced := kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: e.Host, Port: e.Port, Rack: call.TextOrNull(b.Rack)}
				list = slices.Insert(list, at, fenced)
			}
			list[at].IsFenced = true
		}
	}
	return list
}
