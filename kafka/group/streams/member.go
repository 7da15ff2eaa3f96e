package streams

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/reconcile"
)

// Role is what a member does with a task. Its values are stored and must not change.
type Role uint8

// The roles.
const (
	Active  Role = iota // processes its input
	Standby             // keeps a copy of its state
)

// Task is one partition of a subtopology.
type Task struct {
	Subtopology string
	Partition   int32
}

// Key groups the partition numbers in an assignment.
type Key struct {
	Subtopology string
	Role        Role
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Role, b.Role), strings.Compare(a.Subtopology, b.Subtopology))
}

// Assignment is the tasks of one member, each list ascending and not empty.
type Assignment = map[Key][]int32

// Progress is a member's progress towards its target assignment.
type Progress = reconcile.Progress[Key]

type (
	owned    = reconcile.Owned[Key]
	reported = reconcile.Reported[Key]
)

// taskIDs returns the tasks of one role in wire form. The result is never nil, because null on the wire means unchanged.
func taskIDs(a Assignment, role Role) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, key := range slices.SortedFunc(maps.Keys(a), compareKeys) {
		if key.Role == role {
			list = append(list, kmsg.TaskIDs{SubtopologyID: key.Subtopology, Partitions: a[key]})
		}
	}
	return list
}

func equalAssignments(a, b Assignment) bool { return maps.EqualFunc(a, b, slices.Equal) }

// Endpoint is where a process answers interactive queries. The zero value means that it has none.
type Endpoint struct {
	Host string
	Port uint16
}

// Tag is a client tag.
type Tag struct{ Key, Value string }

// Metadata holds the fields that a member sets through its requests.
type Metadata struct {
	MemberID         string
	InstanceID       string // Empty unless the member is static.
	RackID           string
	ClientID         string
	ClientHost       string
	ProcessID        string
	RebalanceTimeout time.Duration // whole milliseconds
	Endpoint         Endpoint
	Tags             []Tag
}

// rack returns the member's values of these tags. A tag that it lacks is empty.
func (m *Metadata) rack(keys []string) rack {
	values := make(rack, len(keys))
	for _, t := range m.Tags {
		if i := slices.Index(keys, t.Key); i >= 0 {
			values[i] = t.Value
		}
	}
	return values
}

// lacks returns the keys for which the member has no value.
func (m *Metadata) lacks(keys []string) (missing []string) {
	for i, value := range m.rack(keys) {
		if value == "" {
			missing = append(missing, keys[i])
		}
	}
	return missing
}

// Member is one member of the group. A Member that State returns is immutable: the next change replaces it.
type Member struct {
	Metadata
	Progress
}

// isAway reports whether m is a static member that has left temporarily and keeps its assignment.
func (m *Member) isAway() bool { return m.Epoch == reconcile.EpochLeaveStatic }

// process returns the ID of the member's process, whose threads share a state directory. A member without a process ID counts
// as a process of its own.
func (m *Member) process() string { return cmp.Or(m.ProcessID, m.MemberID) }
