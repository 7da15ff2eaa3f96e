//go:build sim

package scenario

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// At the defaults, acks=all survives any one failure: it has two copies, or else an fsync.

// atTheDefaults is exactly, with the fsync of a lone replica.
func atTheDefaults(t *testing.T, size int, script func(e *exact)) {
	exactly(t, size, func(e *exact) {
		for _, n := range e.Nodes {
			delete(n.Settings, bt.AcksFsync)
		}
		script(e)
	})
}

func TestSingleBrokerAtItsDefaultsKeepsAcksAllThroughPowerCuts(t *testing.T) {
	const partitions = 4 // The journal needs three.
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("log.flush.interval.messages=" + never) // Settings files and tools spell out the default.
		topic := e.newTopic(partitions, "internal.segment.bytes=200000", bt.Pick("flush.ms="+never, "flush.ms=5", "flush.messages=4"))
		end := int64(0)
		for _, mode := range disktest.CrashModes() {
			// Every third record is sent with acks=1, and must not leave a gap before the next.
			for i := range 20 {
				acks := []int16{-1, -1, 1}[i%3]
				produce(e.conn, toAll(topic, partitions, acks, numbered(end, bt.Pick(10, 10, 1000, 70_000))))
				end++
			}
			e.node.CutPower(mode)
			e.begin()
			for p := range int32(partitions) {
				e.sees("the log end after a power cut", fmt.Sprint(end), e.conn.LogEnd(topic, p))
			}
			e.sees("the records after a power cut", fmt.Sprint(end), len(e.recordsAt(e.node, topic)))
		}
	})
}

func TestLoneReplicaFsyncsOnlyForAcksAllWhateverTheFlushConfigs(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		fsyncs := func(acks int16, configs ...string) int {
			topic := e.newTopic(1, configs...)
			return e.operations(disktest.KindSync, ".msg", func() { produce(e.conn, toAll(topic, 1, acks, numbered(0, 10))) })
		}
		e.begin()
		e.sees("the fsyncs for acks=all and acks=1", "1 0", fsyncs(-1), fsyncs(1))
		e.sees("those with flush configs", "1 1 1", fsyncs(-1, "flush.ms=60000"), fsyncs(-1, "flush.messages="+never), fsyncs(-1, fsyncEach))
		e.sees("those without "+bt.AcksFsync, "0 1", fsyncs(-1, neverFsync), fsyncs(-1, neverFsync, fsyncEach))

		e.node.Stop(e.T)
		e.begin("millrace.transactions.flush=false")
		x := e.conn.NewTransactor(e.newTopic(1))
		e.sees("those of a transaction without millrace.transactions.flush", "0", e.operations(disktest.KindSync, ".msg", func() {
			x.Produce(12, "v")
			x.End(5, true)
			x.AwaitState("CompleteCommit")
		}))

		e.node.Stop(e.T)
		e.begin("millrace.meta.fsync=false")
		e.sees("those of a throwaway broker", "0", fsyncs(-1))
	})
}

func TestLogNamesAcksFsyncToThoseWhoSetAFlushConfig(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		told := func(setOn string) int {
			return len(regexp.MustCompile(setOn+`.*`+bt.AcksFsync+`=false`).FindAllString(e.node.Log(), -1))
		}
		e.begin()
		e.newTopic(1)
		e.newTopic(1, fsyncEach)
		e.newTopic(1, "flush.ms=1000", neverFsync)
		e.sees("the lines without a reason", "0", told(""))

		topic := e.newTopic(1, "flush.ms=1000")
		e.sees("those about a topic", "1", told(topic.Name))

		e.node.Stop(e.T)
		e.begin("log.flush.interval.ms=1000")
		e.newTopic(1)
		e.sees("those about the broker", "1", told("the broker"))
	})
}

func TestAcksOneOvertakesAnFsyncThatConsumersWaitFor(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		release := e.hold(disktest.KindSync, ".msg")
		answer := e.awaiting(topic, 1) // Kafka's timeout is for followers, so it is no reason to fail.
		e.takes("acks=1 behind it", 0, atOnce, func() {
			e.sees("its offset", "2", produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v")))[0].BaseOffset)
		})
		poll := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(12, 5000, topic, bt.FetchFrom{Offset: 1}))
		time.Sleep(300 * time.Millisecond) // The fsync is slow.
		e.sees("the high watermark during the fsync", "1", e.conn.LogEnd(topic, 0))
		e.takes("the answers after it", 0, atOnce, func() {
			release()
			e.sees("those to acks=all and to the poll", "0/1 3", answer(), poll().Topics[0].Partitions[0].HighWatermark)
		})
	})
}

func TestLoneReplicaWhoseFsyncFailsAcknowledgesAndServesNothing(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: ".msg"})
		e.sees("the code", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(1, 10)))[0].ErrorCode)
		e.sees("the records that are served", "1", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		e.kill(e.node)
		e.begin()
	})
}

func TestRetryOfABatchWhoseFsyncAKillPreventedSurvivesAPowerCut(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic, batch := e.newTopic(1), numbered(0, 10).Idempotent(7, 0, 0)
		e.hold(disktest.KindSync, ".msg")
		e.conn.Send(toAll(topic, 1, -1, batch), 12)
		time.Sleep(atOnce) // The record is written, and waits for its fsync.
		e.kill(e.node)
		e.node.Disk().ClearFaults()
		e.begin()

		e.sees("the offset of the retry", "0", e.conn.MustProduce(topic, 0, batch))
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the records after a power cut", "1", e.conn.LogEnd(topic, 0))
	})
}

// leaderOfTwo returns a topic with a record, which the first node leads and the second follows.
func (e *exact) leaderOfTwo(configs ...string) bt.Topic {
	e.troubled = true
	e.begin("replica.lag.time.max.ms=2000")
	topic := e.NewTopic(e.T, pairs(configs), []int32{e.node.ID, e.Nodes[1].ID})
	time.Sleep(20 * time.Millisecond) // The follower begins to pull.
	e.sees("the fsyncs for two copies", "0", e.operations(disktest.KindSync, ".msg", func() { e.fill(topic, 0, 1, 10) }))
	return topic
}

// recordsAfterPowerCut returns how many records the first node serves once it leads again.
func (e *exact) recordsAfterPowerCut(topic bt.Topic) int {
	e.node.CutPower(disktest.CrashDrop)
	e.node.Disk().ClearFaults()
	e.node.Spawn(e.T)
	e.node.AwaitReady(e.T)
	e.node.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader == e.node.ID })
	time.Sleep(atOnce) // It raises its high watermark.
	return len(e.recordsAt(e.node, topic))
}

func TestAppendThatLosesItsLastFollowerWaitsForAnFsync(t *testing.T) {
	atTheDefaults(t, 3, func(e *exact) {
		topic := e.leaderOfTwo()
		thaw := hang(e.Nodes[1], ".msg")
		release := e.hold(disktest.KindSync, ".msg")
		answer := e.awaiting(topic, 60_000)
		e.node.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 1 })
		time.Sleep(atOnce) // The leader acts on it.
		e.sees("the high watermark during the fsync", "1", e.conn.LogEnd(topic, 0))
		release()
		e.sees("the answer", "0/1", answer())
		e.sees("the records after a power cut", "2", e.recordsAfterPowerCut(topic))
		thaw()
		e.awaitInSync()
	})
}

func TestRecordsOfTwoCopiesAreFsyncedWhenOneStops(t *testing.T) {
	atTheDefaults(t, 3, func(e *exact) {
		topic := e.leaderOfTwo("flush.ms=10000") // Its timer is running, and must not delay the fsync.
		e.Nodes[1].Stop(e.T)
		e.node.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return len(p.ISR) == 1 })
		time.Sleep(atOnce) // The leader acts on it.
		e.sees("the records after a power cut", "1", e.recordsAfterPowerCut(topic))
		e.begin()
		e.awaitInSync()
		time.Sleep(10 * time.Second) // The timer lets go of the shard.
	})
}

func TestThreeReplicasAtTheirDefaultsRefuseAcksAllWithOneCopy(t *testing.T) {
	atTheDefaults(t, 3, func(e *exact) {
		e.troubled = true
		e.begin("replica.lag.time.max.ms=2000")
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		thaws := []func(){hang(e.Nodes[1], ".msg"), hang(e.Nodes[2], ".msg")}
		e.sees("the answer while the followers leave", fmt.Sprintf("%d/1", bt.ErrNotEnoughAfterAppend), e.awaiting(topic, 60_000)())
		e.sees("the next", fmt.Sprintf("%d/-1", bt.ErrNotEnoughReplicas), e.awaiting(topic, 60_000)())
		for _, thaw := range thaws {
			thaw()
		}
		e.awaitInSync()
	})
}

func TestPubackOfASingleBrokerSurvivesAPowerCutAndQoS0CostsNoFsync(t *testing.T) {
	atTheDefaults(t, 1, func(e *exact) {
		e.troubled = true
		checker.ServeMQTT(e.Lab)
		e.begin("num.partitions=1")
		client := e.connectMQTT(e.node)
		publish := func(qos byte) {
			client.Publish(packet.Publish{Name: []byte("a"), Payload: []byte("v"), QoS: qos, ID: uint16(qos)})
		}
		publish(1)
		topic := bt.Topic{Name: "mqtt", ID: e.describe("mqtt").TopicID}
		fsyncs := func(qos byte) int {
			return e.operations(disktest.KindSync, strings.TrimSuffix(folderOf(topic, 0), "/"), func() { publish(qos) })
		}
		e.sees("the fsyncs for QoS 0, 1 and 2", "0 1 1", fsyncs(0), fsyncs(1), fsyncs(2))
		e.node.CutPower(disktest.CrashDrop)
		e.begin()
		e.sees("the messages after a power cut", "4", e.conn.LogEnd(topic, 0))
	})
}
