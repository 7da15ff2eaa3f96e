package streams

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// endpoints tells members where to send interactive queries.
type endpoints struct {
	list []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint
	// epoch is a checksum of the list, and 0 for an empty one. Members only send it back, and unlike a counter it means the
	// same to the next coordinator.
	epoch int32
}

// collectEndpoints lists each endpoint once, with the tasks of all its members.
func (g *Group) collectEndpoints() *endpoints {
	tasks := map[Endpoint]owned{}
	for _, m := range g.state.members {
		if m.Endpoint != (Endpoint{}) {
			if tasks[m.Endpoint] == nil {
				tasks[m.Endpoint] = owned{}
			}
			m.Assigned.All(tasks[m.Endpoint].Put)
		}
	}
	e := &endpoints{list: []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{}}
	sum := crc32.NewIEEE()
	byAddress := func(a, b Endpoint) int { return cmp.Or(strings.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port)) }
	for _, at := range slices.SortedFunc(maps.Keys(tasks), byAddress) {
		out := kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{UserEndpoint: kmsg.Endpoint{Host: at.Host, Port: at.Port}}
		lists := tasks[at].Lists()
		active, standby := g.InputsOf(taskIDs(lists, Active)), g.InputsOf(taskIDs(lists, Standby))
		for _, in := range active {
			out.ActivePartitions = append(out.ActivePartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition{Topic: in.Topic, Partitions: in.Partitions})
		}
		for _, in := range standby {
			out.StandbyPartitions = append(out.StandbyPartitions,
				kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition{Topic: in.Topic, Partitions: in.Partitions})
		}
		fmt.Fprint(sum, at, active, standby)
		e.list, e.epoch = append(e.list, out), int32(sum.Sum32()%math.MaxInt32)+1
	}
	return e
}

// Input is partitions of one topic.
type Input struct {
	Topic      string
	Partitions []int32
}

// InputsOf returns the partitions that tasks of this group read, whose lists are ascending. A topic that is narrower than its
// subtopology has none for the last tasks.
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
