//go:build sim

package scenario

import (
	"math/rand/v2"
	"regexp"
	"strings"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/sim/complaint"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// formFault changes the forms that the workloads' topics give their records, on arrival or at rest. The change stays.
func (s *simulation) formFault() fault {
	return fault{"change of compression", 0, func(n *bt.Node) func() {
		for _, w := range s.ownTopics() {
			name, value := "compression.type", bt.Pick("producer", "producer", "producer", "uncompressed", "snappy", "lz4", "gzip", "zstd")
			if rand.IntN(3) == 0 {
				name, value = compressAfter, bt.Pick("-1", "0", "1000")
			}
			s.ask(n, bt.AlterTopicRequest(w.Topic.Name, bt.Change(name, 0, &value)))
		}
		return func() {}
	}}
}

// formEvents are what a shard should undergo while its copies differ in their form, each with the message that tells of it.
var formEvents = [][2]string{
	{"repair", "damaged records are mended"},
	{"truncation", "replica truncates to match the leader"},
	{"compaction", "shard compacted"},
	{"move", "shard moved"},
}

// noteFormEvent counts the seeds in which a line of a broker's log tells of such an event.
func (s *simulation) noteFormEvent(line string) {
	for _, event := range formEvents {
		if strings.Contains(line, event[1]) {
			if id, ok := s.shardOf(line); ok {
				kernel.Intervene(func() { s.countMix(event[0], id) })
			}
		}
	}
}

var partitionInLine = regexp.MustCompile(`topic=(\S+) partition=(\d)\b`)

// shardOf returns the shard that a line names, by its directory or as a partition of a workload.
func (s *simulation) shardOf(line string) (model.ShardID, bool) {
	if named := partitionInLine.FindStringSubmatch(line); named != nil {
		for _, w := range s.topics() {
			if w.Topic.Name == named[1] {
				return model.ShardID{Topic: w.Topic.ID, Partition: int32(named[2][0] - '0')}, true
			}
		}
	}
	return ondisk.ParseShardName(complaint.ShardIn(line))
}

// countMix counts a seed once for each event that finds a shard's forms mixed between replicas, and once for the store.
func (s *simulation) countMix(event string, id model.ShardID) {
	seeds := "seeds with a " + event
	ofReplicas, ofStore := seeds+" of replicas in mixed forms", seeds+" beside a store in another form"
	s.run.Counts[seeds] = 1
	if s.run.Counts[ofReplicas] > 0 && (s.bucket == nil || s.run.Counts[ofStore] > 0) {
		return
	}

	mix := s.census.Mix(id)
	if mix.Replicas {
		s.run.Counts[ofReplicas] = 1
	}
	if mix.Store {
		s.run.Counts[ofStore] = 1
	}
}

// compareForms fails the seed if a packed append and its unpacked copy have other records.
func (s *simulation) compareForms() {
	compared, err := s.census.CompareForms()
	s.Check(err)
	s.run.Counts["appends compared with their other form"] += compared
}
