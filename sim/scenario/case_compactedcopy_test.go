//go:build sim

package scenario

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// The node sets its copy aside before it learns the topic's configs, so only the stored progress says why records are missing.
func TestCopyThatWasCompactedJustBeforeAKillRepairsItsSuccessors(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		leader, leaving, joining := e.Nodes[0], e.Nodes[1], e.Nodes[2]
		leader.Settings["log.cleaner.enable"] = "false"
		e.begin("log.cleaner.backoff.ms=500", "millrace.cache.bytes=0")
		configs := pairs([]string{"cleanup.policy=compact", "segment.ms=2000", "min.cleanable.dirty.ratio=0"})
		topic := e.NewTopic(e.T, configs, []int32{leader.ID, leaving.ID})
		value := make([]byte, 100)
		e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("superseded", value), keyed("kept", value)))
		e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("superseded", value)))
		time.Sleep(time.Minute) // The segment grows old enough to be rolled, and a checkpoint covers it.
		e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("last", value)))
		e.Await("the follower has compacted", func() bool { return e.sumOf(leaving, "engine_cleanings_total", "") > 0 })
		e.kill(leaving)

		a := appendsOf(leader, model.ShardID{Topic: topic.ID})[0]
		e.flipBitAt(leader, a.path, a.From+inRecords)
		e.reassign(topic, 0, leader.ID, joining.ID)
		time.Sleep(10 * time.Second) // The new replica copies a placeholder.
		e.begin()
		e.awaitIntact(leader, joining)
		e.sees("the first key", "kept", string(e.recordsAt(leader, topic)[0].Key))
	})
}

// The start finds a compaction's output that the index store does not know, beside all of its inputs but one.
func TestSegmentThatIsLostAfterAKillInItsCompactionCostsOnlyAScan(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.complains("index store does not fit the segment files")
		e.hearComplaints()
		e.begin("log.cleaner.enable=false", "log.cleaner.backoff.ms=500")
		topic := e.newTopic(1, "cleanup.policy=compact", "segment.ms=2000", "min.cleanable.dirty.ratio=0")
		for _, key := range []string{"a", "b", "a", "c"} {
			e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(key, make([]byte, 100))))
			time.Sleep(3 * time.Second) // The next record begins a segment.
		}
		e.node.Stop(e.T)

		e.noteFault("kill", e.node.ID)
		e.Set("log.cleaner.enable", "true")
		e.node.BeforeDiskOperation = func(disktest.Kind, string) {
			renamed := func(name string) bool { return strings.HasSuffix(name, "-2"+ondisk.SegmentSuffix) }
			if slices.ContainsFunc(e.node.Disk().Names(filepath.Join(e.node.DataDir, folderOf(topic, 0))), renamed) {
				kernel.Intervene(func() { e.kill(e.node) })
			}
		}
		e.node.Spawn(e.T)
		e.Await("the node is killed", func() bool { return !e.node.Alive() })
		e.node.BeforeDiskOperation = nil

		e.removeSegment(e.node, segmentsOfTopic(e.node, topic.ID)[1])
		e.begin()
		var keys []string
		for _, r := range e.recordsAt(e.node, topic) {
			keys = append(keys, string(r.Key))
		}
		e.sees("the keys", "[b a c]", keys)
	})
}
