package streams

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/fields"
)

// Topology describes the topics that an application reads, writes and stores its state in. All lists are sorted, so equal
// topologies have equal encodings.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology
}

// Subtopology is a part of a topology. It has as many tasks as its largest input topic has partitions.
type Subtopology struct {
	ID           string
	Sources      []string
	Repartitions []kmsg.TopicInfo // The repartition topics that it reads.
	Sinks        []string         // the repartition topics that it writes
	Changelogs   []kmsg.TopicInfo
	Copartitions [][]string // inputs that must have the same number of partitions
}

// Inputs returns the topics that the subtopology reads.
func (s *Subtopology) Inputs() []string {
	return append(slices.Clone(s.Sources), namesOf(s.Repartitions)...)
}

func namesOf(topics []kmsg.TopicInfo) []string {
	names := make([]string, len(topics))
	for i := range topics {
		names[i] = topics[i].Topic
	}
	return names
}

func (t *Topology) subtopology(id string) *Subtopology {
	i, ok := slices.BinarySearchFunc(t.Subtopologies, id, func(s Subtopology, id string) int { return strings.Compare(s.ID, id) })
	if !ok {
		return nil
	}
	return &t.Subtopologies[i]
}

// Topics returns all topics that the topology names, in order.
func (t *Topology) Topics() []string {
	var names []string
	for _, s := range t.Subtopologies {
		names = append(names, slices.Concat(s.Inputs(), s.Sinks, namesOf(s.Changelogs))...)
	}
	return sorted(names)
}

func sorted(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }

func invalidTopology(format string, args ...any) error {
	return refuse(kerr.StreamsInvalidTopology, format, args...)
}

// newTopology runs the checks of a request's topology that do not depend on the existing topics. It returns a sorted copy and
// its encoding.
func newTopology(in *kmsg.StreamsGroupHeartbeatRequestTopology) (*Topology, []byte, error) {
	t := &Topology{Epoch: in.Epoch}
	room := topologyBytesMax
	for i := range in.Subtopologies {
		s, err := newSubtopology(&in.Subtopologies[i], &room)
		if err != nil {
			return nil, nil, err
		}
		t.Subtopologies = append(t.Subtopologies, s)
	}
	slices.SortFunc(t.Subtopologies, func(a, b Subtopology) int { return strings.Compare(a.ID, b.ID) })
	for i := 1; i < len(t.Subtopologies); i++ {
		if id := t.Subtopologies[i].ID; id == t.Subtopologies[i-1].ID {
			return nil, nil, invalidTopology("Subtopology %s is defined twice.", id)
		}
	}
	encoded := t.append(nil)
	if len(encoded) > topologyBytesMax {
		return nil, nil, invalidTopology("The topology has %d bytes, %d are allowed.", len(encoded), topologyBytesMax)
	}
	if err := t.checkInputs(); err != nil {
		return nil, nil, err
	}
	r := reader{fields.New(encoded)}
	return r.topology(), encoded, nil
}

// newSubtopology validates and converts a subtopology. It deducts the topic names in the copartition groups from the byte
// budget in room, because a two-byte index in the request can expand to hundreds of bytes.
func newSubtopology(in *kmsg.StreamsGroupHeartbeatRequestTopologySubtopology, room *int) (Subtopology, error) {
	s := Subtopology{ID: in.SubtopologyID, Sources: sorted(in.SourceTopics), Sinks: sorted(in.RepartitionSinkTopics),
		Repartitions: sortedTopics(in.RepartitionSourceTopics), Changelogs: sortedTopics(in.StateChangelogTopics)}
	switch {
	case s.ID == "" || len(s.ID) > subtopologyIDBytesMax:
		return s, invalidTopology("A subtopology id must have 1 to %d bytes.", subtopologyIDBytesMax)
	case len(in.SourceTopicRegex) > 0:
		return s, refuse(kerr.InvalidRequest,
			"Regular expressions for source topics are not supported by the streams protocol; use group.protocol=classic.")
	case len(s.Sources)+len(s.Repartitions) == 0:
		return s, invalidTopology("Subtopology %s has no source topic.", s.ID)
	}
	for _, t := range s.Changelogs {
		if t.NumPartitions != 0 {
			return s, invalidTopology("Changelog topic %s must have an undefined partition count, but it is set to %d.",
				t.Topic, t.NumPartitions)
		}
	}
	repartitions := namesOf(in.RepartitionSourceTopics)
	for _, group := range in.CopartitionGroups {
		sources, ok := pick(in.SourceTopics, group.SourceTopics)
		internal, internalOK := pick(repartitions, group.RepartitionSourceTopics)
		if !ok || !internalOK || len(group.SourceTopicRegex) > 0 {
			return s, invalidTopology("A copartition group of subtopology %s has an index that is out of range.", s.ID)
		}
		names := sorted(append(sources, internal...))
		for _, name := range names {
			*room -= len(name)
		}
		if *room < 0 {
			return s, invalidTopology("The topology has more than %d bytes.", topologyBytesMax)
		}
		s.Copartitions = append(s.Copartitions, names)
	}
	slices.SortFunc(s.Copartitions, slices.Compare)
	return s, nil
}

func pick(names []string, indexes []int16) (picked []string, ok bool) {
	for _, i := range indexes {
		if i < 0 || int(i) >= len(names) {
			return nil, false
		}
		picked = append(picked, names[i])
	}
	return picked, true
}

func sortedTopics(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
	topics = slices.Clone(topics)
	for i := range topics {
		byKey := func(a, b kmsg.TopicInfoConfig) int { return strings.Compare(a.Key, b.Key) }
		topics[i].Configs = slices.SortedStableFunc(slices.Values(topics[i].Configs), byKey)
	}
	slices.SortStableFunc(topics, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
	return topics
}

// checkInputs refuses a topology that reads a topic twice, which Kafka Streams does not allow either, or that has a repartition
// topic whose partition count cannot be derived from any source.
func (t *Topology) checkInputs() error {
	counts := map[string]int32{}
	for _, s := range t.Subtopologies {
		for _, name := range s.Inputs() {
			counts[name]++
			if counts[name] > 1 {
				return invalidTopology("Topic %s is read twice.", name)
			}
		}
	}
	t.countRepartitions(counts)
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		if counts[name] <= 0 {
			return invalidTopology("Repartition topic %s has no valid partition count, and no source topic leads to it.", name)
		}
	}
	return nil
}
