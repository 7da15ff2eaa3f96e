package streams

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// endpoints is the routing table that tells members where to send interactive queries. When a member changes, only its
// endpoint's entry is rebuilt, because a group that is forming changes with almost every heartbeat.
type endpoints struct {
	tasks map[Endpoint]map[string]owned // The assigned tasks at each endpoint, by member ID.
	stale map[Endpoint]bool             // Endpoints whose entries must be rebuilt.

	// list has each endpoint once, ordered by address. Replies share it, so it is replaced and never written to.
	list      []endpointEntry
	checksums []uint32 // One for each entry of list.
	// epoch is a checksum of the list, or 0 if it is empty. Members only echo it back. Unlike a counter, a checksum stays valid
	// under the next coordinator.
	epoch int32
}

type endpointEntry = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint

func newEndpoints(members map[string]*Member) *endpoints {
	e := &endpoints{tasks: map[Endpoint]map[string]owned{}, stale: map[Endpoint]bool{}, list: []endpointEntry{}}
	for _, m := range members {
		e.replace(nil, m)
	}
	return e
}

// replace records a change of a member. before is nil for a new member, and after is nil for a removed one.
func (e *endpoints) replace(before, after *Member) {
	if before != nil && after != nil && before.Endpoint == after.Endpoint && before.Assigned.Same(after.Assigned) {
		return
	}
	if before != nil && before.Endpoint != (Endpoint{}) {
		delete(e.tasks[before.Endpoint], before.MemberID)
		if len(e.tasks[before.Endpoint]) == 0 {
			delete(e.tasks, before.Endpoint)
		}
		e.stale[before.Endpoint] = true
	}
	if after != nil && after.Endpoint != (Endpoint{}) {
		if e.tasks[after.Endpoint] == nil {
			e.tasks[after.Endpoint] = map[string]owned{}
		}
		e.tasks[after.Endpoint][after.MemberID] = after.Assigned
		e.stale[after.Endpoint] = true
	}
}

// currentEndpoints brings the list and its epoch up to date.
func (g *Group) currentEndpoints() *endpoints {
	if g.endpoints == nil {
		g.endpoints = newEndpoints(g.state.members)
	}
	e := g.endpoints
	if len(e.stale) == 0 {
		return e
	}
	e.list = append(make([]endpointEntry, 0, len(e.list)+len(e.stale)), e.list...)
	// Sorting makes every insertion into a new list an append.
	for _, at := range slices.SortedFunc(maps.Keys(e.stale), compareEndpoints) {
		i, listed := slices.BinarySearchFunc(e.list, at, func(entry endpointEntry, at Endpoint) int {
			return compareEndpoints(Endpoint{entry.UserEndpoint.Host, entry.UserEndpoint.Port}, at)
		})
		switch members := e.tasks[at]; {
		case members != nil && listed:
			e.list[i], e.checksums[i] = g.entryOf(at, members)
		case members != nil:
			entry, checksum := g.entryOf(at, members)
			e.list, e.checksums = slices.Insert(e.list, i, entry), slices.Insert(e.checksums, i, checksum)
		case listed:
			e.list, e.checksums = slices.Delete(e.list, i, i+1), slices.Delete(e.checksums, i, i+1)
		}
	}
	e.stale, e.epoch = map[Endpoint]bool{}, epochOf(e.checksums)
	return e
}

func compareEndpoints(a, b Endpoint) int {
	return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
}

func epochOf(checksums []uint32) int32 {
	if len(checksums) == 0 {
		return 0
	}
	all := make([]byte, 0, 4*len(checksums))
	for _, checksum := range checksums {
		all = binary.BigEndian.AppendUint32(all, checksum)
	}
	return int32(crc32.ChecksumIEEE(all)%math.MaxInt32) + 1
}

// entryOf lists the partitions of all members at an endpoint.
func (g *Group) entryOf(at Endpoint, members map[string]owned) (entry endpointEntry, checksum uint32) {
	tasks := owned{}
	for _, assigned := range members {
		assigned.All(tasks.Put)
	}
	lists := tasks.Lists()
	active, standby := g.InputsOf(taskIDs(lists, Active)), g.InputsOf(taskIDs(lists, Standby))
	entry.UserEndpoint = kmsg.Endpoint{Host: at.Host, Port: at.Port}
	for _, in := range active {
		entry.ActivePartitions = append(entry.ActivePartitions,
			kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: in.Topic, Partitions: in.Partitions})
	}
	for _, in := range standby {
		entry.StandbyPartitions = append(entry.StandbyPartitions,
			kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: in.Topic, Partitions: in.Partitions})
	}
	return entry, crc32.ChecksumIEEE(fmt.Append(nil, at, active, standby))
}

// Input lists partitions of one input topic.
type Input struct {
	Topic      string
	Partitions []int32
}

// InputsOf returns the partitions that the given tasks read; their partition lists must be ascending. A topic with fewer
// partitions than its subtopology has tasks contributes nothing to the last tasks.
func (g *Group) InputsOf(tasks []kmsg.TaskIDs) (inputs []Input) {
	for _, t := range tasks {
		for _, topic := range g.state.topology.subtopology(t.SubtopologyID).Inputs() {
			if n, _ := slices.BinarySearch(t.Partitions, g.layout().partitions[topic]); n > 0 {
				inputs = append(inputs, Input{topic, t.Partitions[:n]})
			}
		}
	}
	return inputs
}
