//go:build sim

package scenario

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	bt "millrace/test/brokertest"
)

// In the seeds the scrubber or another replica nearly always makes up for what a Fetch cannot read.

func TestFetchNamesDamageAndServesTheRecordsAroundIt(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		for _, where := range []int64{inRecords, inHeader} {
			topic := e.newTopic(1)
			e.fill(topic, 0, 5, 100)
			time.Sleep(time.Minute) // A checkpoint makes the records old.
			a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[2]
			e.flipBitAt(e.node, a.path, a.From+where)
			e.sees("the records behind the damage", "2", e.numberedIn(e.conn.Fetch(topic, 0, 3), 3))
			e.between("those before it", float64(e.numberedIn(e.conn.Fetch(topic, 0, 0), 0)), 1, 2)
			e.counted("the damaged record", e.node, counts{"topic_failed_reads_total": 1}, func() {
				bt.WantOneOf(e.T, "its code", e.conn.Fetch(topic, 0, 2).ErrorCode, bt.ErrCorruptMessage, bt.ErrKafkaStorage)
			})
			e.Await("the damage is listed", func() bool { return e.sumOf(e.node, "damage_ranges", "") == 1 })
			if e.wantLogged(e.node, a.path); where == inRecords {
				e.wantLogged(e.node, fmt.Sprintf("segment=%s position=", a.path))
			}
			e.weigh()
		}
	})
}

func TestFileThatCannotBeOpenedOrMappedFailsOneFetch(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1, smallSegments)
		e.fill(topic, 0, 6, 300)
		for _, kind := range []disktest.Kind{disktest.KindOpen, disktest.KindMap} {
			e.node.Stop(e.T)
			e.begin()
			e.node.Disk().Inject(disktest.Fault{Kind: kind, Path: ".msg", Times: -1, Err: syscall.ENOMEM})
			e.sees("the code", fmt.Sprint(bt.ErrKafkaStorage), e.conn.Fetch(topic, 0, 0).ErrorCode)
			e.node.Disk().ClearFaults()
			e.sees("the records afterwards", "3", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		}
	})
}

func TestBadSectorIsListedByTheFetchThatMeetsIt(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 5, 20_000)
		time.Sleep(time.Minute) // A checkpoint makes the records old.
		e.evict()
		e.Check(e.node.Disk().BreakSector(segmentsOf(e.node)[0], 50_000))
		e.between("the records before it", float64(e.numberedIn(e.conn.Fetch(topic, 0, 0), 0)), 1, 2)
		bt.WantOneOf(e.T, "the code at it", e.conn.Fetch(topic, 0, 2).ErrorCode, bt.ErrCorruptMessage, bt.ErrKafkaStorage)
		e.Await("the damage is listed", func() bool { return e.sumOf(e.node, "damage_ranges", "") == 1 })
		e.sees("the records behind it", "2", e.numberedIn(e.conn.Fetch(topic, 0, 3), 3))
	})
}

func TestDamagedRecordIsServedFromTheObjectStore(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		const latestTiered = -5
		e.troubled = true
		e.addBucket()
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1, "remote.storage.enable=true", "local.retention.ms=3600000")
		e.fill(topic, 0, 3, 100)
		time.Sleep(time.Minute) // The records are uploaded, and a checkpoint makes them old.
		e.sees("the last uploaded offset", "2", e.conn.ListOffset(topic, 0, latestTiered).Offset)
		a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[0]
		e.flipBitAt(e.node, a.path, a.From+inRecords)
		e.Await("the record is served", func() bool { return e.numberedIn(e.conn.Fetch(topic, 0, 0), 0) > 0 })
	})
}
