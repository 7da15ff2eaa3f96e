//go:build sim

package scenario

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// A client retries after most errors, so the seeds' checkers accept answers that are late or have the wrong code.

// smallBudget lets a request have 4,096 topics and partitions for Produce, and 1,638 partitions for Fetch.
var smallBudget = []string{"socket.request.max.bytes=1048576", "millrace.produce.decoded.bytes.max=1048576", "queued.max.request.bytes=2097152"}

// wantClosed sends a frame whose length has yet to be set, and expects no answer.
func (e *exact) wantClosed(what string, frame []byte) {
	e.T.Helper()
	conn := e.dial(e.node)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	conn.SendFrame(frame)
	_, err := conn.ReadFrame(time.Second)
	e.sees(what, bt.ErrClosed.Error(), err)
}

// withNullString returns a frame in which a string is null. Its version must not be a flexible one.
func withNullString(req kmsg.Request, version int16, text string) []byte {
	field := append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)
	return bytes.Replace(bt.FrameOf(req, version, 1, nil), field, []byte{0xff, 0xff}, 1)
}

func TestProduceThatIsMalformedAppendsNothing(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin(smallBudget...)
		topic := e.newTopic(2)
		req := toAll(topic, 2, -1, bt.BatchOf("v"))
		req.UnknownTags.Set(9, []byte("of the request"))
		req.Topics[0].UnknownTags.Set(9, []byte("of the topic"))
		req.Topics[0].Partitions[0].UnknownTags.Set(9, []byte("of the partition"))
		for _, version := range []int16{8, 12, 13} {
			frame := bt.FrameOf(req, version, 1, nil)
			for cut := 1; cut < 60; cut += 3 {
				e.wantClosed(fmt.Sprintf("v%d without its last %d bytes", version, cut), bytes.Clone(frame[:len(frame)-cut]))
			}
		}
		e.wantClosed("a null name", withNullString(req, 8, topic.Name))
		wide := bt.ProduceRequest(12, -1, topic, make([]bt.Part, 2047)...)
		wide.Topics = append(wide.Topics, wide.Topics[0])
		e.sees("the topics of the widest request", "2", len(send[*kmsg.ProduceResponse](e.conn, wide)().Topics))
		wide.Topics = append(wide.Topics, kmsg.ProduceRequestTopic{Topic: topic.Name})
		e.wantClosed("one topic more", bt.FrameOf(wide, 12, 1, nil))
		req.Version = 12
		e.sees("the offset of the whole request", "0", produce(e.conn, req)[1].BaseOffset)
	})
}

func TestProduceAnswersEachPartitionForItself(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		plain, stamped := e.newTopic(2), e.newTopic(1, "message.timestamp.type=LogAppendTime")
		e.fill(plain, 1, 3, 10)
		e.conn.Request(bt.DeleteRecordsRequest(plain, 1, 2), 2)
		req := toAll(plain, 3, -1, bt.BatchOf("v"))
		req.Topics[0].Partitions[0].Records[len(req.Topics[0].Partitions[0].Records)-1]++
		req.Topics = append(req.Topics, toAll(stamped, 1, -1, bt.BatchOf("v")).Topics...)
		describe := func() (all []string) {
			for _, topic := range send[*kmsg.ProduceResponse](e.conn, req)().Topics {
				for _, p := range topic.Partitions {
					all = append(all, fmt.Sprint(p.Partition, "/", p.ErrorCode, "/", p.BaseOffset, "/", p.LogStartOffset, "/", p.LogAppendTime > 0))
				}
			}
			return all
		}
		e.sees("partition/code/offset/log start/whether there is a time",
			fmt.Sprintf("[0/%d/-1/-1/false 1/0/3/2/false 2/%d/-1/-1/false 0/0/0/0/true]", bt.ErrCorruptMessage, bt.ErrUnknownTopicOrPartition),
			describe())
		req.Acks = 2
		e.sees("the same with acks=2",
			fmt.Sprintf("[0/%[1]d/-1/-1/false 1/%[1]d/-1/-1/false 2/%[1]d/-1/-1/false 0/%[1]d/-1/-1/false]", bt.ErrInvalidRequiredAcks), describe())
		e.wantClosed("a failure with acks=0", bt.FrameOf(toAll(bt.Topic{Name: "unknown"}, 1, 0, bt.BatchOf("v")), 12, 1, nil))
		e.conn.Send(toAll(stamped, 1, 0, bt.BatchOf("v")), 12)
		e.sees("the offset behind a success with acks=0", "2", e.conn.MustProduce(stamped, 0, bt.BatchOf("v")))
	})
}

func TestProducerOverItsQuotaIsThrottled(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.conn.SetQuota(e.T, "client-id", "t", "producer_byte_rate", 10_000)
		conn := e.dial(e.node)
		throttled := send[*kmsg.ProduceResponse](conn, toAll(topic, 1, -1, numbered(0, 150_000)))().ThrottleMillis
		e.between("the throttle time for 15 seconds' worth in a window of 10", float64(throttled), 4000, 5100)
		e.takes("the next request", time.Duration(throttled-1)*time.Millisecond, 100*time.Millisecond, conn.Alive)
	})
}

// awaiting sends one record with acks=all on a new connection, and returns a function that describes the answer.
func (e *exact) awaiting(topic bt.Topic, timeoutMillis int32) func() string {
	req := toAll(topic, 1, -1, bt.BatchOf("v"))
	req.TimeoutMillis = timeoutMillis
	receive := send[*kmsg.ProduceResponse](e.dial(e.node), req)
	time.Sleep(time.Millisecond) // The leader writes it.
	return func() string {
		p := receive().Topics[0].Partitions[0]
		return fmt.Sprint(p.ErrorCode, "/", p.BaseOffset)
	}
}

func TestProduceWaitsForFollowersUntilItsOwnTimeout(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		thaw := hang(e.Nodes[2], ".msg")
		patient, hasty := e.awaiting(topic, 5000), e.awaiting(topic, 350)
		e.takes("a Produce with acks=1", 0, atOnce, func() { produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v"))) })
		e.counted("a timeout", e.node, counts{
			"topic_refused_batches_total": 0, `kafka_request_errors_total{api="Produce",error="REQUEST_TIMED_OUT"`: 1,
		}, func() {
			e.takes("a timeout of 350 ms", 345*time.Millisecond, 20*time.Millisecond, func() {
				e.sees("its answer", fmt.Sprintf("%d/2", bt.ErrRequestTimedOut), hasty())
			})
		})
		e.sees("the committed records", "1", e.conn.LogEnd(topic, 0))
		thaw()
		e.takes("the other request", 0, 2*atOnce, func() { e.sees("its answer", "0/1", patient()) })
	})
}

func TestProduceFailsAndNothingIsCommittedBelowMinISR(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin("replica.lag.time.max.ms=2000")
		topic := e.newTopic(1, "min.insync.replicas=3")
		e.fill(topic, 0, 1, 10)
		thaw := hang(e.Nodes[2], ".msg")
		e.counted("a follower that lags", e.node, counts{"replication_isr_shrinks_total": 1}, func() {
			e.takes("the wait for it", 1500*time.Millisecond, 1100*time.Millisecond, func() {
				e.sees("the answer", fmt.Sprintf("%d/1", bt.ErrNotEnoughAfterAppend), e.awaiting(topic, 60_000)())
			})
		})
		e.wantLogged(e.node, `msg="ISR changed" topic=`+topic.Name)
		e.sees("the next answers, with acks=all and acks=1", fmt.Sprintf("%d/-1 2", bt.ErrNotEnoughReplicas), e.awaiting(topic, 60_000)(),
			produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))[0].BaseOffset)
		time.Sleep(time.Second) // The other follower has both records.
		e.sees("the committed records", "1", e.conn.LogEnd(topic, 0))
		e.counted("its return", e.node, counts{"replication_isr_expands_total": 1}, func() {
			thaw()
			e.takes("the commit", 0, 20*time.Millisecond, func() { fetch(e.conn, bt.FetchRequest(12, 5000, topic, bt.FetchFrom{Offset: 2})) })
		})
	})
}

func TestLeaderThatIsCutOffEndsItsWaitsAndNamesItsSuccessor(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 2, 10)
		heal := isolate(e.node, e.Others(e.node)...)
		poll := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(16, 60_000, topic, bt.FetchFrom{Offset: 2}))
		e.takes("the end of the lease", time.Second, 4*time.Second, func() {
			e.sees("the answers to a Produce and a long poll", fmt.Sprintf("%[1]d/-1 %[1]d", bt.ErrNotLeader),
				e.awaiting(topic, 60_000)(), poll().Topics[0].Partitions[0].ErrorCode)
		})
		successor := e.Node(e.Nodes[1].AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader > 1 }).Leader)
		e.dial(successor).MustProduce(topic, 0, numbered(2, 10))
		heal()
		e.awaitInSync()
		want := fmt.Sprint(successor.ID, 1, successor.ID)
		produced := send[*kmsg.ProduceResponse](e.conn, toAll(topic, 1, -1, bt.BatchOf("v")))()
		hint := produced.Topics[0].Partitions[0].CurrentLeader
		e.sees("the hint of Produce", want, hint.LeaderID, hint.LeaderEpoch, produced.Brokers[0].NodeID)
		e.wantEpochsChecked(successor, topic)
	})
}

// wantEpochsChecked asks the leader of epoch 1, which has two records of epoch 0 and one of its own.
func (e *exact) wantEpochsChecked(leader *bt.Node, topic bt.Topic) {
	ask := func(offset int64, current, lastFetched int32) string {
		req := bt.FetchRequest(16, 5000, topic, bt.FetchFrom{Offset: offset})
		req.Topics[0].Partitions[0].CurrentLeaderEpoch, req.Topics[0].Partitions[0].LastFetchedEpoch = current, lastFetched
		var resp *kmsg.FetchResponse
		e.takes("a Fetch", 0, atOnce, func() { resp = fetch(e.dial(leader), req) })
		p := resp.Topics[0].Partitions[0]
		return fmt.Sprint(p.ErrorCode, p.HighWatermark, len(p.RecordBatches) > 0, p.DivergingEpoch.Epoch, p.DivergingEpoch.EndOffset,
			p.CurrentLeader.LeaderEpoch, len(resp.Brokers))
	}
	const fields = ": code, high watermark, records, diverging epoch and offset, hinted epoch, hinted nodes"
	e.sees("a client that is in step"+fields, "0 3 true -1 -1 -1 0", ask(2, 1, 0))
	e.sees("one with a stray record"+fields, "0 3 false 0 2 -1 0", ask(3, 1, 0))
	e.sees("one with more stray records than the log has"+fields, "0 3 false 0 2 -1 0", ask(9, 1, 0))
	e.sees("one with records of the future"+fields, fmt.Sprintf("%d -1 false -1 -1 -1 0", bt.ErrOffsetOutOfRange), ask(2, 1, 5))
	e.sees("one that knows an old leader"+fields, fmt.Sprintf("%d -1 false -1 -1 1 1", bt.ErrFencedLeaderEpoch), ask(2, 0, -1))
	e.sees("one that knows a newer leader"+fields, fmt.Sprintf("%d -1 false -1 -1 -1 0", bt.ErrUnknownLeaderEpoch), ask(2, 2, -1))
}

// A record is checked while it is encoded, when the partition has begun a write for it.
func TestRecordThatIsRefusedLeavesItsPartitionIdle(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, "cleanup.policy=compact")
		valid, keyless := bt.NewBatch(keyed("k", nil)), bt.NewBatch(keyed("k", nil), bt.Record{Value: []byte("v")})
		code := func(b *bt.Batch) int16 { return produce(e.conn, toAll(topic, 1, -1, b))[0].ErrorCode }
		e.sees("the codes and the log end", fmt.Sprint(bt.ErrInvalidRecord, 0, bt.ErrInvalidRecord, 1),
			code(keyless), code(valid), code(keyless), e.conn.LogEnd(topic, 0))
		release := e.hold(disktest.KindWrite, folderOf(topic, 0))
		first := send[*kmsg.ProduceResponse](e.dial(e.node), toAll(topic, 1, -1, valid))
		time.Sleep(time.Millisecond) // Its write begins.
		second := send[*kmsg.ProduceResponse](e.dial(e.node), toAll(topic, 1, -1, valid))
		time.Sleep(time.Millisecond) // It is gathered.
		e.sees("the code behind a gathered batch", fmt.Sprint(bt.ErrInvalidRecord), code(keyless))
		release()
		e.sees("the offsets", "1 2", first().Topics[0].Partitions[0].BaseOffset, second().Topics[0].Partitions[0].BaseOffset)
		e.sees("the last code, and the leased bytes", fmt.Sprint(bt.ErrInvalidRecord, 0), code(keyless), e.sumOf(e.node, "pool_leased_bytes", ""))
		e.takes("a stop", 0, time.Second, func() { e.node.Stop(e.T) })
		e.begin()
	})
}

// A leader that stops holds new appends until it knows its successor, which gets none of them. A client with acks=1 does not expect its
// timeout to apply meanwhile.
func TestAppendDuringAHandoverIsAnsweredByTheOutcome(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair("millrace.cache.bytes=0")
		p.leader.StopTimeout = 5 * time.Second            // That leaves no time to wait for a backlog, so the handover begins at once.
		for _, bytes := range []int{10, 40_000, 70_000} { // The last two put the first held append near and at an entry of the index.
			topic := p.newTopic(1)
			e.fill(topic, 0, 1, bytes)
			time.AfterFunc(500*time.Millisecond, hang(p.follower, ".msg"))
			write := func(offset int64) func() *kmsg.ProduceResponse {
				req := toAll(topic, 1, 1, numbered(offset, bytes))
				req.TimeoutMillis = 1
				return send[*kmsg.ProduceResponse](e.conn, req)
			}
			for offset := range int64(4) {
				write(1 + offset)()
			}
			var stopping sync.WaitGroup
			stopping.Go(func() { p.leader.Stop(e.T) })
			time.Sleep(100 * time.Millisecond) // The leader waits for the follower.
			e.takes("the held appends", 390*time.Millisecond, 200*time.Millisecond, func() {
				for _, receive := range []func() *kmsg.ProduceResponse{write(5), write(6), write(7)} {
					e.sees("the code", fmt.Sprint(bt.ErrNotLeader), receive().Topics[0].Partitions[0].ErrorCode)
				}
			})
			stopping.Wait()
			e.sees("the log end of the successor", "5", e.dial(p.follower).LogEnd(topic, 0))
			e.begin()
		}
	})
}

// The first append ends while the request waits for the cluster state.
func TestProduceForAKnownAndANewTopicIsAnsweredOnce(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		late := e.Others(e.Controller(e.T, e.node))[0]
		known := e.NewTopic(e.T, nil, []int32{late.ID})
		late.Host().Delay, late.Host().Spared = 50*time.Millisecond, e.run.Clients
		req := toAll(known, 1, -1, numbered(0, 10))
		req.Topics = append(req.Topics, toAll(bt.Topic{Name: "unknown"}, 1, -1, numbered(0, 10)).Topics...)
		e.takes("the request", 100*time.Millisecond, 150*time.Millisecond, func() {
			topics := send[*kmsg.ProduceResponse](e.dial(late), req)().Topics
			e.sees("its codes", fmt.Sprint(0, bt.ErrUnknownTopicOrPartition), topics[0].Partitions[0].ErrorCode, topics[1].Partitions[0].ErrorCode)
		})
		late.Host().Delay = 0
	})
}

func TestBatchThatIsStoredAndTimesOutIsNotCountedAsRefused(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		resume := hang(p.follower, ".msg")
		e.counted("the first batch", p.leader, counts{"topic_refused_batches_total": 0}, func() {
			e.sees("its answer", fmt.Sprintf("%d/0", bt.ErrRequestTimedOut), e.awaiting(topic, 50)())
		})
		resume()
	})
}
