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

// Role is what a member does with a task. The numbers stand in the durable form.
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

// Key is what the partition numbers of an assignment are listed under.
type Key struct {
	Subtopology string
	Role        Role
}

func compareKeys(a, b Key) int {
	return cmp.Or(cmp.Compare(a.Role, b.Role), strings.Compare(a.Subtopology, b.Subtopology))
}

// Assignment is the tasks of one member, each list ascending and not empty.
type Assignment = map[Key][]int32

// Progress is how far a member is with its assignment.
type Progress = reconcile.Progress[Key]

type (
	owned    = reconcile.Owned[Key]
	reported = reconcile.Reported[Key]
)

// taskIDs lists the tasks of one role as they go out; never nil, which would say that they are unchanged.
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

// Endpoint is where a process answers interactive queries. The zero value is none.
type Endpoint struct {
	Host string
	Port uint16
}

// Tag is a client tag.
type Tag struct{ Key, Value string }

// Metadata is what a member said of itself.
type Metadata struct {
	MemberID         string
	InstanceID       string // empty: not static
	RackID           string
	ClientID         string
	ClientHost       string
	ProcessID        string
	RebalanceTimeout time.Duration // whole milliseconds
	Endpoint         Endpoint
	Tags             []Tag
}

// Member is one member. A Member that State hands out is not changed any more: the next change replaces it.
type Member struct {
	Metadata
	Progress
}

// isAway says whether it is a static member that has left and keeps its place.
func (m *Member) isAway() bool { return m.Epoch == reconcile.EpochLeaveStatic }

// process names those who share a state directory. A member that names no process is one by itself.
func (m *Member) process() string { return cmp.Or(m.ProcessID, m.MemberID) }
