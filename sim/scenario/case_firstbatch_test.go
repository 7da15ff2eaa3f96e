//go:build sim

package scenario

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// franz-go sends no second batch before its first is acknowledged, so the seeds do not meet these races. Java and librdkafka do.

// beyondRetryWindow is longer than producers.RetryWindowMillis.
const beyondRetryWindow = 11 * time.Minute

// sendSequence sends a batch of one record on a connection of its own, and returns the code.
func sendSequence(s *simulation, n *bt.Node, topic bt.Topic, producer int64, sequence int32) int16 {
	return lab.WireClient{T: s.T, Node: n, Topic: topic}.Produce(-1, lab.OneRecord().Idempotent(producer, 0, sequence)).ErrorCode
}

// sendSequenceV7 is sendSequence in the version of kafkajs and sarama 1.45.
func sendSequenceV7(s *simulation, n *bt.Node, topic bt.Topic, producer int64, sequence int32) int16 {
	req := bt.ProduceRequest(7, -1, topic, bt.Part{Records: lab.OneRecord().Idempotent(producer, 0, sequence).Encode()})
	return lab.ProducedPart(n.Request(s.T, req, 7)).ErrorCode
}

func TestD26SecondBatchReachesTheNewLeaderBeforeTheFirst(t *testing.T) {
	const fresh, expired, idle = 7, 8, 9
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(30 * time.Minute)
		s.Set("producer.id.expiration.ms", "60000")
		s.Set("log.retention.check.interval.ms", "10000")
		s.StartAll()
		old := s.Nodes[0]
		p := s.NewPartition(old)
		send := func(n *bt.Node, producer int64, sequence int32) int16 {
			return sendSequence(s, n, p.Topic, producer, sequence)
		}
		bt.RequireCode(s.T, "the batch of the producer that will expire", send(old, expired, 0), bt.ErrNone)
		bt.RequireCode(s.T, "the batch of the producer that will be idle", send(old, idle, 0), bt.ErrNone)
		p.DeleteCommitted()
		time.Sleep(beyondRetryWindow)
		bt.RequireCode(s.T, "an expired producer long after the election", send(old, idle, 1), bt.ErrNone)

		old.Stop(s.T)
		heir := p.AwaitSuccessor(old)
		s.Await("the heir leads", func() bool { return p.Produce(heir, -1, "v") == nil })
		bystander := s.Others(heir)[1]

		race := func(what string, producer int64, first int32) {
			bt.RequireCode(s.T, what+": the first batch at a follower", send(bystander, producer, first), bt.ErrNotLeader)
			bt.RequireCode(s.T, what+": the second batch at the leader", send(heir, producer, first+1), bt.ErrNotEnoughReplicas)
			bt.RequireCode(s.T, what+": the third batch at the leader", send(heir, producer, first+2), bt.ErrNotEnoughReplicas)
			bt.RequireCode(s.T, what+": the retry of the first batch", send(heir, producer, first), bt.ErrNone)
			bt.RequireCode(s.T, what+": the retry of the second batch", send(heir, producer, first+1), bt.ErrNone)
			bt.RequireCode(s.T, what+": the retry of the third batch", send(heir, producer, first+2), bt.ErrNone)
		}
		race("a new producer", fresh, 0)
		race("an expired producer", expired, 1)
		bt.RequireCode(s.T, "an unknown producer without an earlier batch", send(heir, 10, 57), bt.ErrNotEnoughReplicas)
		bt.RequireCode(s.T, "the retry of the unknown producer", send(heir, 10, 57), bt.ErrNone)
		bt.RequireCode(s.T, "an unknown producer with Produce v7", sendSequenceV7(s, heir, p.Topic, 11, 57), bt.ErrNone)
	})
}

func TestD27SecondBatchFollowsOneThatTheLeaderHasRefused(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		f := func(what string, refuseFirst func(bt.Topic)) {
			topic := e.newTopic(1, "max.message.bytes=1000")
			send := func(producer int64, sequence int32) int16 {
				return sendSequence(e.simulation, e.node, topic, producer, sequence)
			}
			e.sees("an unknown producer before any refusal", "0", send(8, 57))
			refuseFirst(topic)
			routine := counts{"topic_refused_batches_total": 0, "kafka_request_errors_total": 0}
			e.counted("the second batch after "+what, e.node, routine, func() {
				e.sees("the second batch after "+what, fmt.Sprint(bt.ErrNotEnoughReplicas), send(7, 1))
			})
			e.Await("the first batch is stored", func() bool { return send(7, 0) == 0 })
			e.sees("the second batch again, and the log end", "0 3", send(7, 1), e.conn.LogEnd(topic, 0))
		}
		f("one that is too large", func(topic bt.Topic) {
			large := bt.BatchOf(strings.Repeat("v", 2000)).Idempotent(7, 0, 0)
			e.sees("the first batch", fmt.Sprint(bt.ErrMessageTooLarge), produce(e.conn, toAll(topic, 1, -1, large))[0].ErrorCode)
		})
		f("a failed write", func(topic bt.Topic) {
			e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: folderOf(topic, 0), Err: syscall.ENOSPC})
			e.sees("the first batch", fmt.Sprint(bt.ErrKafkaStorage), sendSequence(e.simulation, e.node, topic, 7, 0))
		})
	})
}

// wantOrderKept plays producer 7, whose first batch was refused for a cause that is ending. Two more batches were on their way.
func (e *exact) wantOrderKept(what string, topic bt.Topic) {
	send := func(sequence int32) int16 { return sendSequence(e.simulation, e.node, topic, 7, sequence) }
	plain := lab.WireClient{T: e.T, Node: e.node, Topic: topic}
	e.Await("the leader takes records", func() bool { return plain.Produce(-1, lab.OneRecord()).ErrorCode == bt.ErrNone })
	e.sees("the later batches after "+what, fmt.Sprint(bt.ErrNotEnoughReplicas, bt.ErrNotEnoughReplicas), send(1), send(2))
	e.sees("the retries after "+what, "0 0 0", send(0), send(1), send(2))
}

// The retry window of the last election has ended, so only the note of the refusal keeps the order. No seed lasts that long.
func TestD27SecondBatchFollowsOneThatALongStandingLeaderHasRefused(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.runFor(time.Hour)
		e.begin()
		f := func(what string, code int16, minISR string, refuse func(bt.Topic) (end func())) {
			topic := e.newTopic(1, "min.insync.replicas="+minISR)
			time.Sleep(beyondRetryWindow)
			end := refuse(topic)
			bt.RequireCode(e.T, what, sendSequence(e.simulation, e.node, topic, 7, 0), code)
			end()
			e.wantOrderKept(what, topic)
		}
		f("a small ISR", bt.ErrNotEnoughReplicas, "3", func(topic bt.Topic) func() {
			e.Nodes[1].Stop(e.T)
			e.node.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 2 })
			return e.start
		})
		f("a lost lease", bt.ErrNotLeader, "2", func(bt.Topic) func() {
			heal, healOthers := isolate(e.node, e.Others(e.node)...), isolate(e.Nodes[1], e.Nodes[2]) // Nobody can elect another.
			e.Await("the lease ends", func() bool { return strings.Contains(e.node.Log(), "no contact with a controller") })
			return func() { heal(); healOthers() }
		})
	})
}

func TestD27SecondBatchFollowsItsPartitionToAnotherDirectory(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("log.dirs=" + e.node.DataDir + "," + e.node.DataDir + "-b")
		topic := e.newTopic(1, "max.message.bytes=1000")
		e.fill(topic, 0, 1, 10)
		large := bt.BatchOf(strings.Repeat("v", 2000)).Idempotent(7, 0, 0)
		e.sees("the first batch", fmt.Sprint(bt.ErrMessageTooLarge), produce(e.conn, toAll(topic, 1, -1, large))[0].ErrorCode)

		holds := func(dir string) bool { return len(e.node.Disk().Names(filepath.Join(dir, folderOf(topic, 0)))) > 0 }
		from, to := dirsOf(e.node)[0], dirsOf(e.node)[1]
		if holds(to) {
			from, to = to, from
		}
		e.ask(e.node, &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: to, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic.Name, Partitions: []int32{0}}}},
		}})
		e.Await("the partition has moved", func() bool { return holds(to) && !holds(from) })
		e.wantOrderKept("a move", topic)
	})
}

// An event loop cannot look the producer up then.
func TestD27StoreNotesARefusalWhileAWorkerOccupiesTheShard(t *testing.T) {
	onStore(t, func(b *bare) {
		sh, long := b.newShard(), batchOf(1)
		long.encoding = func() { sh.NoteRefusal(7, 0) }
		sh.append(long)

		second := batchBy(7, 0, 1)
		second.Refusable, second.RetriesInOrder = true, true
		b.wantError("the second batch", sh.submit(second)(), engine.ErrUnknownProducer)
	})
}

func TestD27RefusalConcernsOnlyItsProducer(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, "max.message.bytes=1000")
		large := bt.BatchOf(strings.Repeat("v", 2000)).Idempotent(7, 0, 0)
		e.sees("the neighbour's batch", fmt.Sprint(bt.ErrMessageTooLarge), produce(e.conn, toAll(topic, 1, -1, large))[0].ErrorCode)
		e.sees("an unknown producer", "0", sendSequence(e.simulation, e.node, topic, 8, 57))
	})
}

func TestD28OlderClientsAreNeverAskedToRetryForOrder(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		send := func(producer int64, sequence int32) int16 {
			return sendSequenceV7(e.simulation, e.node, topic, producer, sequence)
		}
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: folderOf(topic, 0), Err: syscall.ENOSPC})
		e.sees("a failed write", fmt.Sprint(bt.ErrKafkaStorage), send(7, 0))
		e.Await("the disk takes records", func() bool { return send(6, 0) == 0 })
		e.sees("that producer's next batch, and an unknown producer's", "0 0", send(7, 1), send(8, 57))
	})
}

func TestD27SecondBatchOfAProducerThatIsKnownOnlyByAMarker(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		x := e.conn.NewTransactor(e.newTopic(1, "max.message.bytes=1000"))
		e.sees("an empty transaction", "0 0", x.Add(0), x.End(3, false))
		x.AwaitState("CompleteAbort")
		e.sees("the next one and its first batch", fmt.Sprint(0, bt.ErrMessageTooLarge), x.Add(0), x.Produce(9, strings.Repeat("v", 2000)))

		x.Sequences[0] = 1
		second := x.ProduceRequest("b")
		e.sees("the second batch", fmt.Sprint(bt.ErrNotEnoughReplicas), lab.ProducedPart(e.conn.Request(second, 9)).ErrorCode)
		x.Sequences[0] = 0
		e.sees("both batches and the commit", "0 0 0", x.Produce(9, "a"), x.Produce(9, "b"), x.End(3, true))
	})
}
