//go:build sim

package scenario

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// Real clients never break the rules of sequences, and no seed lasts until a producer expires.

// modelProducer is what Kafka's rules let a partition remember of a producer.
type modelProducer struct {
	epoch   int16
	offsets []int64 // by sequence
	seen    time.Time
}

// answer applies a batch of one record to the model, and returns the code and the offset that are due.
func (p *modelProducer) answer(epoch int16, sequence int32, end int64) (int16, int64) {
	next := int32(len(p.offsets))
	switch {
	case epoch < p.epoch:
		return bt.ErrInvalidProducerEpoch, -1
	case epoch > p.epoch && sequence == 0:
		p.epoch, p.offsets = epoch, nil
	case epoch == p.epoch && sequence < next && sequence >= next-5:
		return 0, p.offsets[sequence]
	case epoch > p.epoch || sequence != next:
		return bt.ErrOutOfOrderSequence, -1
	}
	p.offsets, p.seen = append(p.offsets, end), time.Now()
	return 0, end
}

// producersOf describes the producers of partition 0 as id/epoch/last sequence/start of the open transaction.
func (e *exact) producersOf(topic bt.Topic) (all []string) {
	req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}}
	for _, p := range e.conn.Request(req, 0).(*kmsg.DescribeProducersResponse).Topics[0].Partitions[0].ActiveProducers {
		all = append(all, fmt.Sprintf("%d/%d/%d/%d", p.ProducerID, p.ProducerEpoch, p.LastSequence, p.CurrentTxnStartOffset))
	}
	return slices.Sorted(slices.Values(all))
}

func TestProducersFollowKafkasRulesThroughRestartsAndExpiry(t *testing.T) {
	const expiration = 100 * time.Second
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("producer.id.expiration.ms=100000", "log.retention.check.interval.ms=1000")
		topic, model, end := e.newTopic(1), map[int64]*modelProducer{}, int64(0)
		step := func(id int64) {
			p, epoch, sequence := model[id], int16(1), int32(0)
			if p == nil {
				p = &modelProducer{epoch: epoch}
				model[id] = p
			} else {
				next := int32(len(p.offsets))
				epoch, sequence = p.epoch+bt.Pick[int16](0, 0, 0, 0, 0, 0, 0, 0, 1, -1), bt.Pick(next, next, next, 0, next+1, max(next-1-rand.Int32N(7), 0))
			}
			got := produce(e.conn, toAll(topic, 1, -1, bt.BatchOf("v").Idempotent(id, epoch, sequence)))[0]
			code, offset := p.answer(epoch, sequence, end)
			e.sees(fmt.Sprintf("producer %d, epoch %d, sequence %d", id, epoch, sequence), fmt.Sprint(code, offset), got.ErrorCode, got.BaseOffset)
			e.sees("whether the answer has the time of an original", fmt.Sprint(code == 0 && offset < end), got.LogAppendTime != -1)
			end = max(end, offset+1)
		}
		for round, producers := range []int64{100, 40, 10, 10, 3, 60, 5, 5} {
			for range 200 {
				step(rand.Int64N(producers) * (100 / producers))
			}
			time.Sleep(65 * time.Second) // A checkpoint is made, and those that were idle in this round expire.
			maps.DeleteFunc(model, func(_ int64, p *modelProducer) bool { return time.Since(p.seen) > expiration })
			if e.wantAtRest(); round%3 == 1 {
				e.kill(e.node)
				e.begin()
			}
			var want []string
			for _, id := range slices.Sorted(maps.Keys(model)) {
				want = append(want, fmt.Sprintf("%d/%d/%d/-1", id, model[id].epoch, len(model[id].offsets)-1))
			}
			slices.Sort(want)
			e.sees(fmt.Sprint("the producers after round ", round), fmt.Sprint(want, len(want)), e.producersOf(topic), e.sumOf(e.node, "producer_states ", ""))
		}
		e.node.Stop(e.T)
		e.begin("producer.id.expiration.ms=86400000")
		e.sees("the producers under a longer expiration", fmt.Sprint(len(model)), len(e.producersOf(topic)))
	})
}

func TestMarkerFencesAnEpochAndAnOpenTransactionKeepsItsProducer(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("producer.id.expiration.ms=5000", "log.retention.check.interval.ms=1000")
		topic := e.newTopic(1)
		x := e.conn.NewTransactor(topic)
		e.sees("two batches of a transaction", "0 0", x.Produce(12, "a"), x.Produce(12, "b"))
		e.conn.MustProduce(topic, 0, bt.BatchOf("v").Idempotent(1<<20, 0, 0))
		time.Sleep(10 * time.Second) // Both producers are idle for longer than their expiration.
		e.sees("the producers", fmt.Sprintf("[%d/0/1/0]", x.ProducerID), e.producersOf(topic))
		e.sees("the commit", "0", x.End(5, true))
		x.AwaitState("CompleteCommit")
		for range 2 {
			zombie := produce(e.conn, toAll(topic, 1, -1, bt.BatchOf("v").Idempotent(x.ProducerID, 0, 2)))[0]
			e.sees("a batch in the epoch before the marker", fmt.Sprint(bt.ErrInvalidProducerEpoch), zombie.ErrorCode)
			e.node.Stop(e.T)
			e.begin()
		}
		time.Sleep(10 * time.Second) // Now it expires too.
		e.sees("the producers in the end", "[]", e.producersOf(topic))
	})
}

func TestRetryKeepsAProducerFromEviction(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("millrace.producers.bytes.max=65536", "millrace.producers.idle.min.ms=10000")
		topic := e.newTopic(1)
		first := func(id int64) kmsg.ProduceResponseTopicPartition {
			return produce(e.conn, toAll(topic, 1, -1, bt.BatchOf("v").Idempotent(id, 0, 0)))[0]
		}
		flood := func(from int64) (accepted int) {
			for id := from; id < from+600 && first(id).ErrorCode == 0; id++ {
				accepted++
			}
			return accepted
		}
		first(7)
		fitting := flood(1000)
		time.Sleep(8 * time.Second) // The producer still waits for its answer.
		first(7)
		time.Sleep(4 * time.Second) // The others become idle.
		e.between("the new producers that replace them", float64(flood(2000)), 0.8*float64(fitting), float64(fitting))
		e.sees("the offset of another retry", "0", first(7).BaseOffset)
	})
}

func TestTransactionAgesFromItsFirstBatch(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		x := e.conn.NewTransactor(e.newTopic(1))
		ageAfter := func(seconds time.Duration) int {
			e.sees("a batch", "0", x.Produce(12, "v"))
			time.Sleep(seconds * time.Second) // The transaction ages.
			return int(e.sumOf(e.node, "transactions_held_oldest_seconds", ""))
		}
		e.sees("the ages after two batches, the commit, and the age of the next", "5 8 0 2", ageAfter(5), ageAfter(3), x.End(5, true), ageAfter(2))
		e.node.Stop(e.T)
		e.begin()
		x.Conn = e.conn
		e.sees("its age after a restart", "6", ageAfter(4))
	})
}

func TestMarkerWhoseWriteFailsIsWrittenOnceMore(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		x := e.conn.NewTransactor(topic)
		for transactions := range 2 {
			e.sees("a batch", "0", x.Produce(12, "v"))
			e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: folderOf(topic, 0), Err: syscall.ENOSPC})
			e.sees("the commit", "0", x.End(5, true))
			x.AwaitState("CompleteCommit")
			part := e.conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{}))[0]
			e.sees("the last stable offset and the end", fmt.Sprint(2*transactions+2, 2*transactions+2), part.LastStableOffset, part.HighWatermark)
		}
	})
}

// The checkpoint is taken again, and must still have the producers that had changed for the first attempt.
func TestCheckpointThatDeleteRecordsOvertakesLosesNoProducer(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		for sequence := range int32(2) {
			e.conn.MustProduce(topic, 0, bt.BatchOf("v").Idempotent(7, 0, sequence))
		}
		release := e.hold(disktest.KindSync, ".msg")
		for e.operations(disktest.KindSync, ".msg", sleeping(100*time.Millisecond)) == 0 { // The checkpoint falls due.
		}
		time.AfterFunc(100*time.Millisecond, release)
		e.conn.Request(bt.DeleteRecordsRequest(topic, 0, 1), 2)
		time.Sleep(2 * time.Minute) // The next checkpoint is made.
		e.kill(e.node)
		e.begin()
		e.sees("the producers, and the scanned bytes", "[7/0/1/-1] 0", e.producersOf(topic), e.sumOf(e.node, "engine_recovered_bytes", ""))
	})
}

// Its new batches have the sequences of its old ones, and are no retries of those.
func TestFollowerForgetsTheBatchesOfAProducerThatItsLeaderHasExpired(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.node.Settings["producer.id.expiration.ms"] = "5000"
		e.begin("log.retention.check.interval.ms=1000")
		topic := e.newTopic(1)
		write := func(sequence int32) int64 {
			return e.conn.MustProduce(topic, 0, bt.BatchOf("v").Idempotent(7, 0, sequence))
		}
		e.sees("the first offsets", "0 1 2", write(0), write(1), write(2))
		time.Sleep(10 * time.Second) // It expires at the leader.
		e.sees("the offset of a new start", "3", write(0))
		e.node.Stop(e.T)
		e.conn = e.dial(e.Nodes[1])
		e.sees("that of the next batch at the successor", "4", write(1))
		e.begin()
	})
}

func TestFollowerWithLessMemoryEvictsTheProducersThatItsLeaderKeeps(t *testing.T) {
	const producers = 2000
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		small := e.Nodes[1]
		small.Settings["millrace.producers.bytes.max"] = "65536"
		e.begin()
		topic := e.newTopic(1)
		var parts []bt.Part
		for id := range int64(producers) {
			parts = append(parts, bt.Part{Records: bt.BatchOf("v").Idempotent(id, 0, 0).Encode()})
		}
		e.conn.ProduceParts(12, -1, topic, parts...)
		e.between("its producers", e.sumOf(small, "producer_states ", ""), 100, producers/2)
	})
}

func TestOnlyABatchWithBothItsSequencesIsARetry(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		part := func(epoch int16, sequence int32, values ...string) bt.Part {
			return bt.Part{Records: bt.BatchOf(values...).Idempotent(7, epoch, sequence).Encode()}
		}
		time.AfterFunc(atOnce, e.hold(disktest.KindWrite, ".msg")) // The retry lies between two appends of one write.
		var answers []string
		req := bt.ProduceRequest(12, -1, topic, part(0, 0, "0", "1"), part(0, 2, "2"), part(0, 0, "0", "1"), part(0, 3, "3"),
			part(0, 0, "0"), part(0, 1, "1"), part(1, 4, "4"))
		for _, p := range produce(e.conn, req) {
			answers = append(answers, fmt.Sprint(p.ErrorCode, "/", p.BaseOffset, "/", p.ErrorMessage != nil))
		}
		e.sees("code/offset/whether there is a message",
			fmt.Sprintf("[0/0/false 0/2/false 0/0/false 0/3/false %[1]d/-1/true %[1]d/-1/true %[1]d/-1/true]", bt.ErrOutOfOrderSequence),
			answers)
		e.sees("the records", "4", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
	})
}
