package streams

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

// The statuses of a heartbeat's reply.
const (
	statusMissingSources   int8 = 1
	statusWrongPartitions  int8 = 2
	statusMissingInternals int8 = 3
	statusShutdown         int8 = 4
	statusDelayed          int8 = 5
)

type status = kmsg.StreamsGroupHeartbeatResponseStatus

func newStatus(code int8, format string, args ...any) *status {
	return &status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// layout is what a topology comes to with the topics that exist.
type layout struct {
	obstacle   *status          // why no task can be assigned; nil: the group is ready
	partitions map[string]int32 // that each topic has or should have, as far as that is known
	tasks      map[string]int32 // by subtopology; empty unless ready
	tasksHash  uint64
	missing    []kmsg.TopicInfo // the internal topics to create, with their partition counts
}

// layout derives the partition counts as Kafka Streams does under the classic protocol, so an application that changes its
// protocol keeps its internal topics.
func (t *Topology) layout(topics consumer.Topics) *layout {
	l := &layout{partitions: map[string]int32{}}
	l.obstacle = l.countSources(t, topics)
	if l.obstacle != nil {
		return l
	}
	sources := maps.Clone(l.partitions)
	flexible := t.countRepartitions(l.partitions)
	tasks, total := map[string]int32{}, 0
	for _, s := range t.Subtopologies {
		for _, group := range s.Copartitions {
			l.obstacle = l.copartition(group, flexible)
			if l.obstacle != nil {
				return l
			}
		}
		tasks[s.ID] = widest(s.Inputs(), l.partitions)
		total += int(tasks[s.ID])
	}
	if total > tasksMax {
		l.obstacle = newStatus(statusWrongPartitions, "The topology has %d tasks, %d are allowed.", total, tasksMax)
		return l
	}
	internal := map[string]kmsg.TopicInfo{}
	for _, s := range t.Subtopologies {
		for _, r := range s.Repartitions {
			internal[r.Topic] = r
		}
		for _, c := range s.Changelogs {
			if sources[c.Topic] == 0 { // a table may use its source topic as its changelog
				internal[c.Topic], l.partitions[c.Topic] = c, max(l.partitions[c.Topic], tasks[s.ID])
			}
		}
	}
	l.obstacle = l.findInternal(internal, topics)
	if l.obstacle == nil {
		h := fnv.New64a()
		fmt.Fprint(h, tasks) // prints maps in the order of their keys
		l.tasks, l.tasksHash = tasks, h.Sum64()
	}
	return l
}

func (l *layout) countSources(t *Topology, topics consumer.Topics) *status {
	var missing []string
	for _, s := range t.Subtopologies {
		for _, name := range s.Sources {
			if topic, ok := topics.Topic(name); ok {
				l.partitions[name] = topic.Partitions
			} else {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) > 0 {
		return newStatus(statusMissingSources, "Source topics %s are missing.", summarize(sorted(missing)))
	}
	return nil
}

func widest(names []string, partitions map[string]int32) (n int32) {
	for _, name := range names {
		n = max(n, partitions[name])
	}
	return n
}

// countRepartitions adds the repartition topics to the partition counts of the sources, and returns those that have no count of
// their own. Such a topic gets that of its widest writer, or none if no source leads to it. The widest subtopologies pass their
// counts on first, so each is visited once.
func (t *Topology) countRepartitions(partitions map[string]int32) (flexible map[string]bool) {
	flexible = map[string]bool{}
	readers, widths := map[string]*Subtopology{}, map[*Subtopology]int32{}
	order := make([]*Subtopology, len(t.Subtopologies))
	for i := range t.Subtopologies {
		s := &t.Subtopologies[i]
		for _, r := range s.Repartitions {
			partitions[r.Topic], flexible[r.Topic], readers[r.Topic] = r.NumPartitions, r.NumPartitions == 0, s
		}
		order[i], widths[s] = s, widest(s.Inputs(), partitions)
	}
	slices.SortFunc(order, func(a, b *Subtopology) int { return cmp.Compare(widths[b], widths[a]) })
	visited := map[*Subtopology]bool{}
	for _, first := range order {
		for queue := []*Subtopology{first}; len(queue) > 0; queue = queue[1:] {
			if visited[queue[0]] {
				continue
			}
			visited[queue[0]] = true
			for _, sink := range queue[0].Sinks {
				if flexible[sink] && partitions[sink] == 0 {
					partitions[sink] = widths[first]
					queue = append(queue, readers[sink])
				}
			}
		}
	}
	return flexible
}

// copartition gives the flexible topics of a group the partition count of the others, or without others that of the widest.
func (l *layout) copartition(group []string, flexible map[string]bool) *status {
	count, by := widest(group, l.partitions), ""
	for _, name := range group {
		switch n := l.partitions[name]; {
		case flexible[name]:
		case by == "":
			count, by = n, name
		case n != count:
			return newStatus(statusWrongPartitions, "Topics %s and %s must be copartitioned, but have %d and %d partitions.", by, name, count, n)
		}
	}
	for _, name := range group {
		l.partitions[name] = count
	}
	return nil
}

func (l *layout) findInternal(internal map[string]kmsg.TopicInfo, topics consumer.Topics) *status {
	var missing []kmsg.TopicInfo
	for _, name := range slices.Sorted(maps.Keys(internal)) {
		want := internal[name]
		want.NumPartitions = l.partitions[name]
		if topic, ok := topics.Topic(name); !ok {
			missing = append(missing, want)
		} else if topic.Partitions != want.NumPartitions {
			return newStatus(statusWrongPartitions, "Internal topic %s has %d partitions, but the topology needs %d.", name, topic.Partitions, want.NumPartitions)
		}
	}
	l.missing = missing
	if len(missing) > 0 {
		return newStatus(statusMissingInternals, "Internal topics %s are missing.", summarize(namesOf(missing)))
	}
	return nil
}

// summarize names the first few.
func summarize(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// hash changes with everything but the members that the target assignment depends on.
func (l *layout) hash(standbys int) uint64 {
	return l.tasksHash + uint64(standbys)
}
