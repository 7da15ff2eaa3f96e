//go:build sim

package scenario

import (
	"testing"
	"time"

	"millrace/engine/model"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// No checkpoint covers the records, and the wrong bit makes their first block longer than its append.
func TestV134WrongLengthAfterAKillDoesNotPassForAnInterruptedWrite(t *testing.T) {
	const inBlockLength = model.HeaderSize + 5
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		damaged, intact := e.Nodes[0], e.Nodes[1]
		topic := e.NewTopic(e.T, lab.WithMinISR(2), []int32{damaged.ID, intact.ID})
		e.fill(topic, 0, 3, 10)
		e.kill(damaged) // It stays eligible, since the ISR becomes too small.
		intact.AwaitPartition(e.T, topic, 0, func(p bt.Partition) bool { return p.Leader == intact.ID })
		e.kill(intact)

		a := appendsOf(damaged, model.ShardID{Topic: topic.ID})[0]
		e.flipBitAt(damaged, a.path, a.From+inBlockLength)
		damaged.Spawn(e.T)
		time.Sleep(time.Minute) // It has its chance to lead.
		e.begin()
		e.awaitInSync()
		for _, n := range []*bt.Node{damaged, intact} {
			e.Await("the replica serves all records", func() bool { return len(e.recordsAt(n, topic)) == 3 })
		}
	})
}
