//go:build sim

package scenario

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	bt "millrace/test/brokertest"
)

// With one CPU all partitions share a writer. There are more rounds than threads that may be stuck at once.
func TestWriteThatHangsDelaysOtherPartitionsBriefly(t *testing.T) {
	const rounds, relieved = 150, 12 * time.Millisecond
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.newTopic(3)
		produce(e.conn, toAll(topic, 3, -1, bt.BatchOf("v")))
		conns := []*bt.Conn{e.conn, e.dial(e.node), e.dial(e.node)}
		write := func(p int32) func() {
			receive := send[*kmsg.ProduceResponse](conns[p], bt.ProduceRequest(12, -1, topic, bt.Part{Partition: p, Records: bt.BatchOf("v").Encode()}))
			time.Sleep(100 * time.Microsecond) // The requests arrive in this order.
			return func() { e.sees("the error code", "0", receive().Topics[0].Partitions[0].ErrorCode) }
		}
		e.counted("writes that hang", e.node, counts{"engine_stalled_writes_total": 2 * rounds}, func() {
			for range rounds {
				release, hung := e.hold(disktest.KindWrite, folderOf(topic, 0)), write(0)
				e.takes("a write behind one that hangs", 0, relieved, write(1))
				release()
				e.takes("the write that hung", 0, atOnce, hung)

				// A write that is slow, but not stalled, lets two others queue. The first of them is acknowledged with the second.
				releaseSlow, release := e.hold(disktest.KindWrite, folderOf(topic, 2)), e.hold(disktest.KindWrite, folderOf(topic, 0))
				slow, early, hung := write(2), write(1), write(0)
				releaseSlow()
				e.takes("the writes before one that hangs", 0, relieved, func() { slow(); early() })
				release()
				e.takes("the write that hung", 0, atOnce, hung)
			}
		})
		e.counted("a write that hangs and holds nobody up", e.node, counts{"engine_stalled_writes_total": 0}, func() {
			release, hung := e.hold(disktest.KindWrite, folderOf(topic, 0)), write(0)
			time.Sleep(3 * relieved) // It would have been relieved by now.
			release()
			hung()
		})
	})
}

// What arrives during a write goes into the next one together.
func TestAppendsBehindAWriteShareTheNext(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.counted("a pipeline", e.node, counts{"engine_appends_total": 20, "engine_writes_total": 2}, func() {
			release := e.hold(disktest.KindWrite, folderOf(topic, 0))
			for offset := range int64(20) {
				defer send[*kmsg.ProduceResponse](e.dial(e.node), toAll(topic, 1, -1, numbered(offset+1, 10_000)))()
				time.Sleep(100 * time.Microsecond) // The requests arrive in this order.
			}
			e.between("the leased bytes", e.sumOf(e.node, "pool_leased_bytes", ""), 19*10_000, 800_000)
			release()
		})
		for offset := range int64(21) {
			e.sees("the records", "1", e.numberedIn(e.conn.FetchParts(bt.FetchRequest(9, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: 1}))[0], offset))
		}
	})
}

func TestWritersShareABacklog(t *testing.T) {
	const partitions, write = 100, time.Millisecond
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 4
		e.begin()
		topic := e.newTopic(partitions)
		burst := func() { produce(e.conn, toAll(topic, partitions, -1, numbered(0, 10))) }
		burst()
		e.node.BeforeDiskOperation = func(k disktest.Kind, _ string) {
			if k == disktest.KindWrite {
				time.Sleep(write) // This is the time that the copy takes.
			}
		}
		e.counted("writes that are slow", e.node, counts{"engine_stalled_writes_total": 0}, func() {
			e.takes("a request for many partitions", partitions/4*write, partitions/3*write, burst)
		})
	})
}

// A client with acks=1 does not expect a short timeout to apply.
func TestSlowWriteTimesOutOnlyForAcksAll(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		for acks, want := range map[int16]string{1: "0", -1: fmt.Sprint(bt.ErrRequestTimedOut)} {
			time.AfterFunc(2*time.Second, e.hold(disktest.KindWrite, folderOf(topic, 0)))
			req := toAll(topic, 1, acks, bt.BatchOf("v"))
			req.TimeoutMillis = 100
			e.sees(fmt.Sprint("the code with acks=", acks), want, produce(e.conn, req)[0].ErrorCode)
			time.Sleep(2 * time.Second) // The write ends.
		}
	})
}

func TestStopWaitsForAWriteInProgress(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		time.AfterFunc(time.Second, e.hold(disktest.KindWrite, folderOf(topic, 0)))
		for offset := range int64(2) { // With acks=0 no request keeps the broker waiting.
			e.conn.Send(toAll(topic, 1, 0, numbered(offset+1, 10)), 12)
			time.Sleep(time.Millisecond) // The first write begins, and the second append is gathered.
		}
		e.conn.NetConn.Close()
		e.takes("a stop", 900*time.Millisecond, time.Second, func() { e.node.Stop(e.T) })
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records and the scanned bytes", "3 0", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0), e.sumOf(e.node, "engine_recovered_bytes", ""))
	})
}

func TestFirstRecordOfAPartitionOvertakesARequestForManyNewOnes(t *testing.T) {
	const partitions, create = 200, time.Millisecond
	exactly(t, 1, func(e *exact) {
		e.begin()
		many, one := e.newTopic(partitions), e.newTopic(1)
		e.node.BeforeDiskOperation = func(k disktest.Kind, _ string) {
			if k == disktest.KindCreate {
				time.Sleep(create) // This is the latency of the disk.
			}
		}
		defer send[*kmsg.ProduceResponse](e.dial(e.node), toAll(many, partitions, -1, numbered(0, 10)))()
		time.Sleep(atOnce) // Its partitions queue.
		e.takes("the single partition", 0, 10*create, func() { e.fill(one, 0, 1, 10) })
	})
}

func TestDiskThatHangsRefusesFurtherAppendsAtOnce(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.NewTopic(e.T, nil, []int32{e.node.ID})
		e.fill(topic, 0, 1, 10)
		defer hang(e.node, ".msg")()
		e.conn.Send(toAll(topic, 1, 0, numbered(1, 10)), 12)
		time.Sleep(time.Minute) // The disk counts as stalled.
		e.counted("a further append", e.node, counts{"engine_gathered_bytes": 0}, func() {
			e.takes("its answer", 0, atOnce, func() {
				e.sees("its code", fmt.Sprint(bt.ErrNotLeader), produce(e.dial(e.node), toAll(topic, 1, -1, numbered(2, 10)))[0].ErrorCode)
			})
		})
	})
}

// What a round has written is delivered to consumers, to followers and to the leader although its next write hangs.
func TestRequestWhoseSecondWriteHangsHasItsFirstCommitted(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Host().CPUs, n.Host().YieldOneIn = 1, 0
		}
		p := e.beginPair()
		alone, replicated := e.NewTopic(e.T, nil, []int32{p.leader.ID}, []int32{p.leader.ID}), p.newTopic(2)
		for _, c := range []struct {
			topic bt.Topic
			hangs *bt.Node
		}{{alone, p.leader}, {replicated, p.leader}, {replicated, p.follower}} {
			for hung := range int32(2) {
				offset := produce(e.conn, toAll(c.topic, 2, -1, bt.BatchOf("v")))[0].BaseOffset + 1
				time.Sleep(time.Second) // The follower is on the live lane, and no timer of a writer runs.
				poll := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 900, c.topic, bt.FetchFrom{Partition: 1 - hung, Offset: offset}))
				time.Sleep(time.Millisecond) // It begins to wait.
				thaw := hang(c.hangs, folderOf(c.topic, hung))
				written := send[*kmsg.ProduceResponse](e.conn, toAll(c.topic, 2, -1, bt.BatchOf("v")))
				e.takes("the other partition", 0, 15*time.Millisecond, func() { poll() })
				thaw()
				written()
			}
		}
	})
}

func TestAppendsThatKeepArrivingDoNotPutOffTheReliefOfAWriter(t *testing.T) {
	const partitions = 40
	exactly(t, 1, func(e *exact) {
		e.node.Host().CPUs = 1
		e.begin()
		topic := e.newTopic(partitions)
		produce(e.conn, toAll(topic, partitions, -1, bt.BatchOf("v")))
		defer hang(e.node, folderOf(topic, 0))()
		conn := e.dial(e.node)
		for p := range int32(partitions) {
			conn.Send(bt.ProduceRequest(12, 0, topic, bt.Part{Partition: p, Records: bt.BatchOf("v").Encode()}), 12)
			time.Sleep(time.Millisecond) // This is the pace of the producer.
		}
		e.sees("the log end of the first behind the write that hangs", "2", e.conn.LogEnd(topic, 1))
	})
}

func TestStopOfAFollowerWaitsForAWriteInProgress(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 1, 10)
		time.AfterFunc(time.Second, hang(p.follower, folderOf(topic, 0)))
		produce(e.conn, toAll(topic, 1, 1, numbered(1, 10)))
		time.Sleep(atOnce) // The write begins.
		e.takes("its stop", 900*time.Millisecond, time.Second, func() { p.follower.Stop(e.T) })
		p.follower.CutPower(disktest.CrashDrop)
		e.sees("its appends", "2", len(appendsOf(p.follower, model.ShardID{Topic: topic.ID})))
		e.begin()
	})
}
