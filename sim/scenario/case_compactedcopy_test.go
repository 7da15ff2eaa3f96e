//go:build sim

package scenario

import (
	"testing"
	"time"

	"millrace/engine/model"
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
