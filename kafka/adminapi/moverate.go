package adminapi

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
)

// MoveRateTag is a private tagged field with a big-endian int64 of bytes per second. In AlterPartitionReassignments and
// AlterReplicaLogDirs it throttles the request's moves for as long as they last. ListPartitionReassignments returns it by partition.
const MoveRateTag = 0x4D56

// SetMoveRate adds the throttle of moves to tags, unless it is 0.
func SetMoveRate(tags *kmsg.Tags, rate int64) {
	if rate > 0 {
		tags.Set(MoveRateTag, binary.BigEndian.AppendUint64(nil, uint64(rate)))
	}
}

// MoveRate returns the throttle of moves in tags, or 0.
func MoveRate(tags *kmsg.Tags) int64 {
	field, _ := call.Tagged(tags, MoveRateTag)
	if len(field) != 8 {
		return 0
	}
	return max(int64(binary.BigEndian.Uint64(field)), 0)
}
