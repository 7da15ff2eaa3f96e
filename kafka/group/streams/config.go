package streams

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group/consumer"
)

// Config is what the settings of broker and group say about one group.
type Config struct {
	SessionTimeout     time.Duration
	HeartbeatInterval  time.Duration
	AssignmentInterval time.Duration // the least time between two computations of the target assignment
	InitialDelay       time.Duration // how long an empty group waits for more members before it assigns tasks
	Standbys           int           // of each stateful task
	MembersMax         int
}

// What a group may cost.
const (
	stringBytesMax        = 4096    // of an id, a host or a tag: INVALID_REQUEST
	tagsMax               = 64      // of one member: INVALID_REQUEST
	subtopologyIDBytesMax = 64      // it is repeated in every assignment: STREAMS_INVALID_TOPOLOGY
	topologyBytesMax      = 1 << 20 // in its durable form: STREAMS_INVALID_TOPOLOGY
	tasksMax              = 100_000 // of a group: status INCORRECTLY_PARTITIONED_TOPICS; in a list of a request: INVALID_REQUEST
)

// waitingInterval replaces a longer heartbeat interval while a member waits for an assignment: nobody processes a task between its
// revocation and the next heartbeat of its new member.
const waitingInterval = 500 * time.Millisecond

// What members are told about reporting their state, as by Apache Kafka.
const (
	taskOffsetInterval    = time.Minute
	acceptableRecoveryLag = 10_000
)

func refuse(code *kerr.Error, format string, args ...any) error {
	return &consumer.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}
