package groupapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/errcode"
)

// StreamsGroupTopologyDescriptionUpdate (93), version 0 (KIP-1331).

// StreamsGroupTopologyDescriptionUpdate refuses, as Apache Kafka does without a plug-in that stores descriptions. Members send
// it only when a heartbeat asks them to.
func (s *Service) StreamsGroupTopologyDescriptionUpdate(*call.Request) kmsg.Response {
	resp := kmsg.NewPtrStreamsGroupTopologyDescriptionUpdateResponse()
	resp.ErrorCode, resp.ErrorMessage = errcode.UnsupportedVersion, call.TextOrNull("this broker does not store descriptions of topologies")
	return resp
}
