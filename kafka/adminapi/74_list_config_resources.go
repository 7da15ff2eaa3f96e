package adminapi

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
)

// ListConfigResources (74), versions 0 to 1 (KIP-1000, KIP-1142). v0 lists only client metrics subscriptions, which this broker
// does not have.

const (
	resourceTopic         = 2
	resourceBroker        = 4
	resourceBrokerLogger  = 8
	resourceClientMetrics = 16
	resourceGroup         = 32
)

// ListConfigResources lists the resources that can have configs. A type that this broker does not support yields an empty list,
// and a type that is unknown to Kafka too is refused.
func (s *Service) ListConfigResources(r *call.Request) kmsg.Response {
	req := r.Body.(*kmsg.ListConfigResourcesRequest)
	resp := req.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	if r.Version == 0 {
		return resp
	}
	all := len(req.ResourceTypes) == 0
	topics, brokers, loggers, groups := all, all, all, all
	for _, t := range req.ResourceTypes {
		switch t {
		case resourceTopic:
			topics = true
		case resourceBroker:
			brokers = true
		case resourceGroup:
			groups = true
		case resourceBrokerLogger:
			loggers = true
		case resourceClientMetrics:
		default:
			resp.ErrorCode = errcode.UnsupportedVersion
			return resp
		}
	}
	add := func(name string, kind int8) {
		resource := kmsg.NewListConfigResourcesResponseConfigResource()
		resource.Name, resource.Type = name, kind
		resp.ConfigResources = append(resp.ConfigResources, resource)
	}
	image := s.node.Image()
	for _, b := range image.Brokers() {
		if brokers {
			add(strconv.Itoa(int(b.NodeID)), resourceBroker)
		}
		if loggers {
			add(strconv.Itoa(int(b.NodeID)), resourceBrokerLogger)
		}
	}
	if topics {
		image.Topics(func(t *cluster.Topic) bool {
			add(t.Name, resourceTopic)
			return true
		})
	}
	if groups {
		for _, name := range image.GroupsWithConfigs() {
			add(name, resourceGroup)
		}
	}
	return resp
}
