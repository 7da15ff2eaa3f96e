package streams

import (
	"cmp"
	"fmt"
	"hash/crc32"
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
	statusMissingTags      int8 = 6
)

type status = kmsg.StreamsGroupHeartbeatResponseStatus

func newStatus(code int8, format string, args ...any) *status {
	return &status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// layout is the result of resolving a topology against the existing topics: partition counts, tasks and missing topics.
type layout struct {
	obstacle   *status          // Why no task can be assigned, or nil if the group is ready.
	partitions map[string]int32 // The actual or required partition count of each topic, where known.
	tasks      map[string]int32 // The number of tasks in each subtopology; empty unless ready.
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

// countRepartitions adds the repartition topics to partitions, which holds the counts of the source topics. It returns the
// flexible topics, those for which the topology sets no count. A flexible topic gets the count of the writing subtopology with
// the most partitions, or 0 if no source leads to it. The largest counts are propagated first, so each subtopology is visited
// once.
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

// copartition gives the flexible topics of a copartition group the partition count of its other topics. If all are flexible,
// they get the largest count among them.
func (l *layout) copartition(group []string, flexible map[string]bool) *status {
	count, by := widest(group, l.partitions), ""
	for _, name := range group {
		switch n := l.partitions[name]; {
		case flexible[name]:
		case by == "":
			count, by = n, name
		case n != count:
			return newStatus(statusWrongPartitions,
				"Topics %s and %s must be copartitioned, but have %d and %d partitions.", by, name, count, n)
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
			return newStatus(statusWrongPartitions, "Internal topic %s has %d partitions, but the topology needs %d.",
				name, topic.Partitions, want.NumPartitions)
		}
	}
	l.missing = missing
	if len(missing) > 0 {
		return newStatus(statusMissingInternals, "Internal topics %s are missing.", summarize(namesOf(missing)))
	}
	return nil
}

// summarize lists the first few names and counts the rest.
func summarize(names []string) string {
	const shown = 3
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// hash covers every input of the target assignment except the members.
func (l *layout) hash(c *Config) uint64 {
	sum := l.tasksHash + uint64(c.Standbys)
	for _, key := range c.RackTags {
		sum += uint64(crc32.ChecksumIEEE([]byte(key)))
	}
	return sum
}
