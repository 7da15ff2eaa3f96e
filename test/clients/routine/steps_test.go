package routine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// All producers share these topics, which have one partition each.
const (
	compacted = "compacted"
	retained  = "retained"
	tiered    = "tiered"
	recreated = "recreated"
)

// These are the partitions of each producer's own topic.
var (
	busy  = partition{number: 0}
	quiet = partition{number: 1}
	added = partition{number: 2}
)

// Each library has two groups. One runs all the time, and the other only at the start and at the end.
const (
	steadyGroup     = "steady"
	occasionalGroup = "occasional"
)

// These steps move leaders under writes.
const (
	elections      = "elections"
	rollingRestart = "rolling-restart"
)

const (
	messageBytesMax = 50_000

	// kafkaGoMetadataAge is a little more than the time for which kafka-go may remember that a topic is missing, and fail its sends.
	kafkaGoMetadataAge = 8 * time.Second
)

// step is something that happens in any week. After each, the records of all clients are checked.
type step struct {
	name        string
	do          func(*routine)
	leadersMove bool // or have moved since the producers last learnt those of its partitions
}

func steps() []step {
	return []step{
		{"start", (*routine).start, false},
		{"refused-neighbour", (*routine).returnAfterRefusal, false},
		{"new-members", (*routine).replaceMembers, false},
		{elections, (*routine).moveLeaders, true},
		{"expired-producers", (*routine).returnAfterExpiry, false},
		{rollingRestart, (*routine).growAndRestart, true},
		{"retention", (*routine).outrunConsumers, false},
		{"added-partitions", (*routine).useAddedPartitions, true},
		{"compaction", (*routine).compact, true},
		{"eviction", (*routine).evict, false},
		{"recreated-topic", (*routine).recreate, true}, // The new topic may have another leader.
		{"expired-offsets", (*routine).readAgain, false},
	}
}

// shared leaves out the compacted topic, which has a step of its own. Producers that were restarted after writing to it would leave
// empty batches in a row on Kafka too.
func shared() []partition { return []partition{{retained, 0}, {tiered, 0}, {recreated, 0}} }

func (r *routine) ownTopics() (topics []string) {
	for _, p := range r.producers {
		topics = append(topics, p.name)
	}
	return topics
}

// own returns a partition of each producer's topic.
func (r *routine) own(which partition) (partitions []partition) {
	for _, topic := range r.ownTopics() {
		partitions = append(partitions, partition{topic, which.number})
	}
	return partitions
}

func (r *routine) nextElection() {
	r.turn++
	r.elect(r.turn)
}

func (r *routine) forget(topic string) {
	for _, p := range r.producers {
		p.forget(topic)
	}
}

func (r *routine) start() {
	for _, l := range r.libraries {
		r.producers = append(r.producers, &producer{library: l, name: l.name, guarantee: l.byDefault})
		if l.hasOption {
			r.producers = append(r.producers, &producer{library: l, name: l.name + "-idempotent", guarantee: idempotent})
		}
	}

	r.create(2, map[string]*string{"max.message.bytes": new(fmt.Sprint(messageBytesMax))}, r.ownTopics()...)
	r.create(1, nil, recreated)
	r.create(1, map[string]*string{"segment.ms": new("1000")}, retained)
	r.create(1, map[string]*string{"segment.ms": new("1000"), "remote.storage.enable": new(fmt.Sprint(r.tiers))}, tiered)
	r.create(1, map[string]*string{"segment.ms": new("1000"), "cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0"),
		"min.compaction.lag.ms": new("3600000")}, compacted)
	r.nextElection()
	r.partitions = slices.Concat(r.own(busy), r.own(quiet), shared())

	for _, p := range r.producers {
		r.startProducer(p)
	}
	r.send(append(shared(), busy, quiet)...)

	r.consumers = r.newConsumers(occasionalGroup)
	r.join(r.consumers)
	r.judge(false)
	each(r.consumers, (*consumer).leave)
	r.consumers = r.newConsumers(steadyGroup, retained, recreated)
	r.join(r.consumers)
}

// expireProducers waits until the quiet partitions have forgotten their producers. The expiry is short only for that time, since a
// producer that expired before its retry would rightly be stored twice.
func (r *routine) expireProducers() {
	var partitions kadm.TopicsSet
	for _, p := range r.own(quiet) {
		partitions.Add(p.topic, p.number)
	}

	r.configureBrokers("producer.id.expiration.ms", "3000")
	eventually(r.t, "the producers expire", func() error {
		described, err := r.admin.DescribeProducers(r.t.Context(), partitions)
		described.EachPartition(func(p kadm.DescribedProducersPartition) {
			if p.Err != nil || len(p.ActiveProducers) > 0 {
				err = fmt.Errorf("%+v", p)
			}
		})
		return err
	})
	r.configureBrokers("producer.id.expiration.ms", "86400000")
}

// returnAfterRefusal has the producers return to partitions that have forgotten them, and have just refused another's batch.
func (r *routine) returnAfterRefusal() {
	r.sendDuring(func() {
		r.expireProducers()
		neighbour := r.connect()
		defer neighbour.Close()
		for _, p := range r.own(quiet) {
			oversize := &kgo.Record{Topic: p.topic, Partition: p.number, Value: make([]byte, 2*messageBytesMax)}
			if err := neighbour.ProduceSync(r.t.Context(), oversize).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
				r.t.Fatalf("an oversize batch for %v got %v", p, err)
			}
		}
	}, busy)
	r.send(busy, quiet)
}

// replaceMembers adds a member to each group, and takes the old one away once the two have shared the partitions.
func (r *routine) replaceMembers() {
	r.sendDuring(func() {
		r.join(r.consumers)
		each(r.consumers, func(c *consumer) {
			if !c.broken && !inTime(func() bool {
				groups, err := r.admin.DescribeGroups(r.t.Context(), c.group)
				return err == nil && groups[c.group].State == "Stable" && len(groups[c.group].Members) == 2
			}) {
				r.found.noteFaults("consumer", c.name, map[string]string{"stalls": c.members[1].logEnd()})
			}
			c.leave()
		})
	}, busy)
}

func (r *routine) moveLeaders() {
	for range 2 {
		r.sendDuring(r.nextElection, append(shared(), busy, quiet)...)
	}
}

// returnAfterExpiry has the producers return to partitions that have forgotten them, soon after an election.
func (r *routine) returnAfterExpiry() {
	r.send(busy, quiet)
	r.sendDuring(r.expireProducers, busy)
	r.send(busy, quiet)
}

// growAndRestart adds partitions and restarts each node. That makes every producer fetch the metadata that has them.
func (r *routine) growAndRestart() {
	r.sendDuring(func() {
		r.grow(int(added.number)+1, r.ownTopics()...)
		for _, node := range r.nodes {
			r.restart(node)
		}
		r.nextElection()
	}, busy, quiet)
	r.send(append(shared(), busy, quiet)...) // No client is left with an old leader.
}

// useAddedPartitions writes to the new partitions. It follows a restart of the consumers, since some would notice those only minutes later.
func (r *routine) useAddedPartitions() {
	r.partitions = append(r.partitions, r.own(added)...)
	r.send(busy, added)
}

// compact leaves each producer its last record. One more producer updates a key ten times in a row, whose batches become empty.
func (r *routine) compact() {
	where := partition{compacted, 0}
	r.partitions = append(r.partitions, where)
	r.send(busy, where)
	neighbour := r.connect()
	defer neighbour.Close()
	for i := range 10 {
		check(r.t, neighbour.ProduceSync(r.t.Context(), &kgo.Record{Topic: compacted, Key: []byte("neighbour"), Value: fmt.Append(nil, i)}).FirstErr())
	}
	r.judge(true)

	latest := map[string]stored{}
	for _, record := range r.read([]partition{where})[where] {
		latest[record.key] = record
	}
	r.forget(compacted)
	r.configureTopic(compacted, "min.compaction.lag.ms", "0")
	eventually(r.t, "only the last record of each key is left", func() error {
		// The marks of read make Kafka roll its segment.
		left := slices.DeleteFunc(r.read([]partition{where})[where], func(s stored) bool { return latest[s.key].key == "" })
		if len(left) != len(latest) || slices.ContainsFunc(left, func(s stored) bool { return s != latest[s.key] }) {
			return fmt.Errorf("%d records of %d keys", len(left), len(latest))
		}
		return nil
	})
	r.configureTopic(compacted, "min.compaction.lag.ms", "3600000") // A further pass might remove the empty batches.
}

// evict leaves the records of the tiered topic in the object store only. On Kafka they stay local, so eviction may cause no error at all.
func (r *routine) evict() {
	r.sendDuring(func() {
		if !r.tiers {
			return
		}
		r.configureTopic(tiered, "local.retention.ms", "1")
		eventually(r.t, "records are evicted", func() error {
			starts, err := r.admin.ListLocalLogStartOffsets(r.t.Context(), tiered)
			return errors.Join(err, reached(starts, tiered, 1))
		})
	}, busy, partition{tiered, 0})
}

func reached(listed kadm.ListedOffsets, topic string, offset int64) error {
	if got, _ := listed.Lookup(topic, 0); got.Offset < offset {
		return fmt.Errorf("%+v is below %d", got, offset)
	}
	return nil
}

// outrunConsumers deletes all records of a topic while its consumers are away, among them some that they have not read.
func (r *routine) outrunConsumers() {
	where := partition{retained, 0}
	away := r.consumers
	r.consumers = nil
	each(away, (*consumer).leave)
	r.send(busy, where)
	r.judge(false)

	log := r.read([]partition{where})[where]
	r.forget(retained)
	r.configureTopic(retained, "retention.ms", "1000")
	eventually(r.t, "retention deletes the records", func() error {
		starts, err := r.admin.ListStartOffsets(r.t.Context(), retained)
		return errors.Join(err, reached(starts, retained, log[len(log)-1].offset+1))
	})
	r.configureTopic(retained, "retention.ms", "-1")

	r.consumers = away
	r.join(r.consumers)
	r.send(busy, where)
}

// recreate deletes a topic under its producers and consumers, and creates it again. The consumers must go on with their other topics.
// Where they continue in this one is not defined.
func (r *routine) recreate() {
	r.forget(recreated)
	r.sendDuring(func() { r.delete(recreated) }, busy)
	r.create(1, nil, recreated)
	time.Sleep(kafkaGoMetadataAge)
	r.send(busy, partition{recreated, 0})

	for _, c := range r.consumers {
		c.topics = slices.DeleteFunc(c.topics, func(topic string) bool { return topic == recreated })
	}
}

// readAgain brings back the occasional groups once their offsets have expired. They must read every topic from its start.
func (r *routine) readAgain() {
	each(r.consumers, (*consumer).leave)
	r.consumers = r.newConsumers(occasionalGroup, compacted, retained, tiered, recreated)
	for _, c := range r.consumers {
		eventually(r.t, "the offsets of "+c.group+" expire", func() error {
			offsets, err := r.admin.FetchOffsets(r.t.Context(), c.group)
			if len(offsets) > 0 {
				return errors.New("it has some for " + strings.Join(offsets.Partitions().Topics(), ", "))
			}
			if errors.Is(err, kerr.GroupIDNotFound) {
				return nil
			}
			return err
		})
	}
	r.join(r.consumers)
}
