//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestSegmentRollsAtItsAgeAndNotBefore(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		w := lab.WireClient{T: s.T, Node: n, Topic: n.NewTopic(s.T, 1, map[string]string{"segment.ms": "20000"})}
		segmentsAfter := func(seconds time.Duration) int {
			time.Sleep(seconds * time.Second) // The segment ages on virtual time.
			w.Commit()
			return len(segmentsOf(n))
		}
		bt.Require(s.T, "the segments after the first record", segmentsAfter(30), 1)
		bt.Require(s.T, "the segments 18 s after the first record", segmentsAfter(18), 1)
		bt.Require(s.T, "the segments 21 s after the first record", segmentsAfter(3), 2)
		n.Stop(s.T)
		n.Restart(s.T)
		bt.Require(s.T, "the segments 1 s after a restart", segmentsAfter(1), 2)
		bt.Require(s.T, "the segments 22 s after a restart", segmentsAfter(21), 3)
	})
}

// In the seeds the scrubber is nearly always there first.
func TestReaderFindsABadSectorWithoutTheScrubber(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.scrub.period.ms", "0")
		s.Set("millrace.cache.bytes", "0")
		s.StartAll()
		leader, large := s.Nodes[0], strings.Repeat("v", 20_000)
		p := s.NewPartition(leader)
		p.Write(leader, large)
		p.Write(leader, "last")
		s.Check(leader.Disk().BreakSector(segmentsOf(leader)[0], 10_000))
		fetch := func(offset int64) (code int16, records int) {
			part := lab.FetchedPart(leader.Request(s.T, bt.FetchRequest(12, 0, p.Topic, bt.FetchFrom{Offset: offset}), 12))
			delivered, _, err := bt.Delivered(part, offset)
			s.Check(err)
			return part.ErrorCode, len(delivered)
		}
		code, records := fetch(0)
		bt.RequireCode(s.T, "the Fetch before the bad sector", code, bt.ErrNone)
		bt.Require(s.T, "the records before the bad sector", records, 1)
		s.Await("the record on the bad sector is served", func() bool { _, records := fetch(1); return records > 0 })
		p.AwaitEverywhere("first " + large + " last")
		s.wantLogged(leader, "damaged records are mended")
	})
}

func TestSegmentIsFilledToItsSizeAndNoFurther(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		sample := e.newTopic(1)
		e.fill(sample, 0, 3, 500)
		full := e.sizeOf(segmentsOf(e.node)[0])
		topic := e.newTopic(1, fmt.Sprint("internal.segment.bytes=", full))
		segmentsAfter := func(records int) int {
			e.fill(topic, 0, records, 500)
			return len(segmentsOfTopic(e.node, topic.ID))
		}
		e.sees("the segments after 3, 4, 6 and 7 appends", "1 2 2 3", segmentsAfter(3), segmentsAfter(1), segmentsAfter(2), segmentsAfter(1))
		e.sees("the files created for a segment", "1", e.operations(disktest.KindCreate, folderOf(topic, 0), func() { segmentsAfter(3) }))
	})
}

func TestJitterAndCompactionLagShortenASegment(t *testing.T) {
	const partitions = 12
	exactly(t, 1, func(e *exact) {
		e.begin("log.cleaner.enable=false")
		jittered := e.newTopic(partitions, "segment.ms=20000", "segment.jitter.ms=10000")
		compacted := e.newTopic(1, "max.compaction.lag.ms=5000", "cleanup.policy=compact")
		plain := e.newTopic(1, "max.compaction.lag.ms=5000")
		var rolled []int
		for second := range 21 {
			produce(e.conn, toAll(jittered, partitions, -1, bt.BatchOf("v")))
			for _, topic := range []bt.Topic{compacted, plain} {
				e.conn.MustProduce(topic, 0, bt.NewBatch(keyed("k", nil)))
			}
			rolled = append(rolled, len(segmentsOfTopic(e.node, jittered.ID))-partitions)
			e.sees(fmt.Sprint("the segments in second ", second), fmt.Sprint(1+second/5, 1),
				len(segmentsOfTopic(e.node, compacted.ID)), len(segmentsOfTopic(e.node, plain.ID)))
			time.Sleep(time.Second) // The segments age.
		}
		e.sees("the rolls by seconds 9 and 20", "0 12", rolled[9], rolled[20])
		e.between("the seconds in which segments have rolled", float64(len(slices.Compact(rolled))-1), 4, 11)
	})
}

// A segment that retention has made waits for its first record, and records without a timestamp count from their write.
func TestSegmentAgesFromItsFirstWriteAndExpiresFromItsLast(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("log.retention.check.interval.ms=500")
		topic := e.newTopic(1, "retention.ms=10000", "segment.ms=20000")
		after := func(seconds time.Duration, writes bool) string {
			time.Sleep(seconds * time.Second) // The segment ages.
			if writes {
				e.conn.MustProduce(topic, 0, bt.NewBatch(bt.Values(-1, "v")...))
			}
			return fmt.Sprint(e.conn.LogStart(topic, 0), "/", len(segmentsOf(e.node)))
		}
		e.sees("the log start and the segments", "0/1 0/1 0/1 2/1", after(0, true), after(8, true), after(8, false), after(4, false))
		e.sees("those with new records", "2/1 2/1 2/1 2/2", after(30, true), after(8, true), after(8, true), after(5, true))
	})
}

func TestGrowingSegmentIsPreallocatedPaddedAndWrittenBack(t *testing.T) {
	const appends, bytes = 100, 100_000
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, fsynced := e.newTopic(1), e.newTopic(1, "flush.messages=1")
		e.between("the steps of preallocation", float64(e.operations(disktest.KindPreallocate, ".msg", func() { e.fill(topic, 0, appends, bytes) })), 5, 20)
		time.Sleep(time.Second) // Writeback catches up.
		writtenBack := e.sumOf(e.node, "engine_writeback_bytes_total", "")
		e.between("the bytes written back", writtenBack, appends*bytes/2, appends*bytes*1.01)
		e.sees("the bytes of the last folio that are not padded", "0", e.sizeOf(segmentsOf(e.node)[0])%ondisk.PaddingBytes)
		e.counted("appends that are fsynced", e.node, counts{"engine_writeback_bytes_total": 0}, func() { e.fill(fsynced, 0, appends, bytes) })
	})
}
