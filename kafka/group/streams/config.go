package streams

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/consumer"
)

// Config holds the broker and group settings that apply to one group.
type Config struct {
	SessionTimeout     time.Duration
	HeartbeatInterval  time.Duration
	AssignmentInterval time.Duration // The minimum time between two computations of the target assignment.
	InitialDelay       time.Duration // how long an empty group waits for more members before it assigns tasks
	Standbys           int           // The number of standbys for each stateful task.
	MembersMax         int
	// RackTags are the keys of the client tags in whose values the copies of a task should differ.
	RackTags []string
	// TaskOffsetInterval and AcceptableRecoveryLag tell members when to report the offsets of their state.
	TaskOffsetInterval    time.Duration
	AcceptableRecoveryLag int64
}

// Limits on a group. A request that exceeds one gets the error or status named beside it.
const (
	stringBytesMax        = 4096    // Bytes in an ID, host or tag: INVALID_REQUEST.
	tagsMax               = 64      // Tags of a member: INVALID_REQUEST.
	subtopologyIDBytesMax = 64      // Small because every assignment repeats the ID: STREAMS_INVALID_TOPOLOGY.
	topologyBytesMax      = 1 << 20 // Encoded size of the topology: STREAMS_INVALID_TOPOLOGY.
	tasksMax              = 100_000 // Tasks in a group: INCORRECTLY_PARTITIONED_TOPICS; in a request: INVALID_REQUEST.
)

// waitingInterval caps the heartbeat interval while a member waits for an assignment, because a task is not processed between
// its revocation and the next heartbeat of its new owner.
const waitingInterval = 500 * time.Millisecond

func refuse(code *kerr.Error, format string, args ...any) error {
	return &consumer.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}
