package adminapi

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
)

// ListPartitionReassignments (46), version 0 (KIP-455).

// ListPartitionReassignments answers that there are none: those that are possible are done at once.
func (s *Service) ListPartitionReassignments(r *call.Request) kmsg.Response {
	return r.Body.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
}
