//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// The seeds compare records after a truncation. This also asks for all that a log derives from them, at each place of a cut.

const (
	cutPartitions = 8 // A segment holds three records. Partition p has p%4+1 in common, and from 4 on the successor adds two.
	strayRecords  = 5
	strayLead     = 1000 // The timestamps of stray records are so much later than all others.
)

type divergence struct {
	*exact
	topic     bt.Topic
	began     int64
	lostPower bool
}

func (d divergence) batch(offset, lead int64) *bt.Batch {
	value := fmt.Sprintf("%-300d", offset+lead)
	return bt.NewBatch(bt.Values(d.began+offset+lead, value)...).Idempotent(7, 0, int32(offset))
}

func (d divergence) write(c *bt.Conn, acks int16, p int32, from, to, lead int64) {
	for offset := from; offset < to; offset++ {
		got := c.ProduceParts(12, acks, d.topic, bt.Part{Partition: p, Records: d.batch(offset, lead).Encode()})[0]
		d.sees("the code and the offset", fmt.Sprint(0, offset), got.ErrorCode, got.BaseOffset)
	}
}

func common(p int32) int64    { return int64(p%4 + 1) }
func cutLogEnd(p int32) int64 { return common(p) + int64(p/4*2) }

// diverge lets the first node store stray records, and returns once it has truncated them.
func (e *exact) diverge(beforeHealing func()) divergence {
	e.troubled = true
	e.begin()
	d := divergence{exact: e, topic: e.newTopic(cutPartitions, smallSegments), began: bt.Now()}
	for p := range int32(cutPartitions) {
		d.write(e.conn, -1, p, 0, common(p), 0)
	}
	heal := isolate(e.node, e.Others(e.node)...)
	for p := range int32(cutPartitions) {
		d.write(e.conn, 1, p, common(p), common(p)+strayRecords, strayLead)
	}
	for p := range int32(cutPartitions) {
		state := e.Nodes[1].AwaitPartition(e.T, d.topic, p, func(s bt.Partition) bool { return s.Leader > 1 })
		d.write(e.dial(e.Node(state.Leader)), -1, p, common(p), cutLogEnd(p), 0)
	}
	beforeHealing()
	e.counted("the return", e.node, counts{"replication_truncations_total": cutPartitions, "replication_resets_total": 0}, func() {
		heal()
		e.Await("the first node is in sync", func() bool { return e.inSyncAt(e.node, d.topic.Name) == cutPartitions && e.UpToDate(e.node) })
		e.awaitInSync()
	})
	e.wantLogged(e.node, `INFO msg="replica truncates to match the leader"`)
	e.wantAtRest()
	return d
}

func (e *exact) leadAgain(topic bt.Topic, partitions int32) {
	for p := range partitions {
		e.Await("the first node leads again", func() bool {
			e.node.Request(e.T, kmsg.NewPtrElectLeadersRequest(), 2)
			return e.conn.ListOffset(topic, p, -1).ErrorCode == 0
		})
	}
}

func (d divergence) verify() {
	const maxTimestamp = -3
	d.leadAgain(d.topic, cutPartitions)
	for p := range int32(cutPartitions) {
		end, what := cutLogEnd(p), fmt.Sprint("partition ", p)
		for offset := range end {
			d.between(what+": the records of a Fetch", float64(d.numberedIn(d.conn.Fetch(d.topic, p, offset), offset)), 1, float64(end-offset))
			d.sees(what+": a lookup by time", fmt.Sprint(offset), d.conn.ListOffset(d.topic, p, d.began+offset).Offset)
		}
		latest := d.conn.ListOffset(d.topic, p, maxTimestamp)
		d.sees(what+": the end, the latest record and the first stray one", fmt.Sprint(end, end-1, end-1, -1),
			d.conn.LogEnd(d.topic, p), latest.Offset, latest.Timestamp-d.began, d.conn.ListOffset(d.topic, p, d.began+strayLead).Offset)
		epoch := d.conn.Request(bt.EpochRequest(d.topic, p, -1, 0), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
		d.sees(what+": the end of the first epoch", fmt.Sprint(common(p)), epoch.EndOffset)
		d.write(d.conn, -1, p, end-1, end+1, 0) // The first is a retry, and the second has the sequence of a stray record.
		d.sees(what+": the new record", "1", d.numberedIn(d.conn.Fetch(d.topic, p, end), end))
	}
	for _, line := range complaintLine.FindAllString(d.node.Log(), -1) {
		about := strings.Contains(line, d.topic.Name) || strings.Contains(line, fmt.Sprintf("%x", d.topic.ID))
		if about && !(d.lostPower && strings.Contains(line, "set aside")) { // A removal is not fsynced.
			d.T.Errorf("the first node complains: %s", line)
		}
	}
}

// wantNoStraySegment checks the files, since a start without the index store would take such a segment for part of the log.
func (d divergence) wantNoStraySegment() {
	for _, path := range segmentsOfTopic(d.node, d.topic.ID) {
		if content := string(d.contentOf(d.node, path)); strings.Count(content, " 100") > 2 {
			d.T.Errorf("%s has only stray records, and is still there", path)
		}
	}
}

func TestTruncationRewindsAllThatALogDerives(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		d := e.diverge(func() {})
		d.wantNoStraySegment()
		d.verify()
	})
}

func TestTruncationOfCheckpointedRecordsSurvivesAKill(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		d := e.diverge(func() { time.Sleep(time.Minute) }) // A checkpoint covers the stray records.
		e.kill(e.node)
		e.begin()
		d.verify()
		e.sees("the truncations since the start", "0", e.sumOf(e.node, "replication_truncations_total", ""))
	})
}

func TestTruncationSurvivesAPowerCut(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		d := e.diverge(func() { time.Sleep(time.Minute) }) // A checkpoint makes the stray records durable.
		e.node.CutPower(disktest.CrashDrop)
		d.lostPower = true
		e.begin()
		d.wantNoStraySegment()
		d.verify()
		e.sees("the truncations since the start", "0", e.sumOf(e.node, "replication_truncations_total", ""))
	})
}

func TestTruncationThatFailsIsTriedAgain(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1)
		e.fill(topic, 0, 2, 10)
		heal := isolate(p.leader, e.Others(p.leader)...)
		produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("stray")))
		p.follower.AwaitPartition(e.T, topic, 0, func(s bt.Partition) bool { return s.Leader == p.follower.ID })
		e.dial(p.follower).MustProduce(topic, 0, numbered(2, 10))
		p.leader.Disk().Inject(disktest.Fault{Kind: disktest.KindCreate, Path: ".msg", Times: 2, Err: syscall.EMFILE})
		heal()
		e.awaitInSync()
		e.complains("replica cannot follow its leader")
		e.kill(p.leader)
		e.begin()
		e.leadAgain(topic, 1)
		e.sees("the records, and how often it has started over", "3 0", len(e.conn.Records(topic, 0, 0)), strings.Count(p.leader.Log(), "starts over"))
		e.numberedIn(e.conn.Fetch(topic, 0, 2), 2)
	})
}

func TestTruncationFindsItsPlaceBesideADamagedHeader(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair("millrace.cache.bytes=0")
		topic, began := p.newTopic(3), bt.Now()
		write := func(acks int16, offset, lead int64) {
			produce(e.conn, toAll(topic, 3, acks, bt.NewBatch(bt.Values(began+offset+lead, fmt.Sprint(offset+lead))...)))
		}
		for offset := range int64(3) {
			write(-1, offset, 0)
		}
		heal := isolate(p.leader, e.Others(p.leader)...)
		write(1, 3, strayLead)
		write(1, 4, strayLead)
		time.Sleep(time.Minute) // The follower takes over, and a checkpoint makes the records old.
		for partition, offset := range []int{1, 2, 3} {
			a := appendsOf(p.leader, model.ShardID{Topic: topic.ID, Partition: int32(partition)})[offset]
			e.flipBitAt(p.leader, a.path, a.From+inHeader)
		}
		heal()
		e.awaitInSync()
		e.sees("its truncations, and the bytes that it has copied again", "3 0",
			e.sumOf(p.leader, "replication_truncations_total", ""), e.sumOf(p.leader, "replication_received_bytes_total", ""))
		e.Await("the damage is repaired", func() bool { return e.sumOf(p.leader, "damage_ranges", "") == 0 })
		e.wantAtRest()
		e.leadAgain(topic, 3)
		for partition := range int32(3) {
			e.sees("the records, and the first stray one", "3 -1",
				e.numberedIn(e.conn.Fetch(topic, partition, 0), 0), e.conn.ListOffset(topic, partition, began+strayLead).Offset)
		}
	})
}

// Compaction has removed the records that a truncation would have to bring back.
func TestFormerLeaderThatHasCompactedPastTheCutStartsOver(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("log.cleaner.backoff.ms=500")
		topic := p.newTopic(1, "cleanup.policy=compact", "segment.ms=500", "min.cleanable.dirty.ratio=0", "unclean.leader.election.enable=true")
		put := func(key, value string) {
			e.conn.MustProduce(topic, 0, bt.NewBatch(keyed(key, []byte(value))))
			time.Sleep(2 * time.Second) // The segment is rolled and compacted.
		}
		put("k", "common")
		p.leaveBehind(0, 0)
		put("k", "stray")
		put("other", "stray")
		heal := isolate(p.leader, e.Others(p.leader)...)
		p.follower.Restart(e.T)
		p.follower.AwaitPartition(e.T, topic, 0, func(s bt.Partition) bool { return s.Leader == p.follower.ID })
		heal()
		e.awaitInSync()
		e.wantAtRest()
		records := e.recordsAt(p.leader, topic)
		e.sees("its records, and whether it has started over", "1 1", len(records), e.sumOf(p.leader, "replication_resets_total", ""))
	})
}

// A power cut brings back the files that a truncation has removed. Only the segment that it has begun shows the index store that they are
// dead, and recovery forgets that segment once another supersedes it.
func TestTruncatedSegmentsThatReappearAreNoLossOfTheIndexStore(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1, smallSegments)
		e.fill(topic, 0, 3, 300)
		heal := isolate(p.leader, e.Others(p.leader)...)
		for range 4 {
			produce(e.conn, toAll(topic, 1, 1, numbered(strayLead, 300)))
		}
		time.Sleep(time.Minute) // The follower takes over, and a checkpoint makes the stray records durable.
		heal()
		e.awaitInSync()
		p.leader.CutPower(disktest.CrashDrop)
		files := segmentsOfTopic(p.leader, topic.ID)
		e.sees("the segments after the power cut", "4", len(files))
		file, err := p.leader.Disk().Open(files[3])
		e.Check(err)
		_, err = file.WriteAt([]byte(strings.Repeat("a torn write ", 20)), ondisk.SegmentHeaderSize)
		e.Check(errors.Join(err, file.Close()))
		e.begin()
		e.awaitInSync()
		e.dial(p.follower).MustProduce(topic, 0, numbered(3, 300))
		for range 2 {
			e.kill(p.leader)
			e.begin()
		}
		e.awaitInSync()
		e.wantAtRest()
		e.sees("its records, and whether it blames the index store", "4 false",
			len(e.recordsAt(p.leader, topic)), strings.Contains(p.leader.Log(), "index store lost"))
	})
}

// A power cut can bring back a removed segment, whose header may have rotted meanwhile.
func TestOldFileWithADamagedHeaderGoesWithoutAnotherStart(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		p := e.beginPair()
		topic := p.newTopic(1, smallSegments)
		e.fill(topic, 0, 5, 300)
		p.leader.Stop(e.T)
		first := segmentsOfTopic(p.leader, topic.ID)[0]
		old, content := filepath.Join(filepath.Dir(first), ondisk.SegmentName(0)), slices.Clone(e.contentOf(p.leader, first))
		content[ondisk.SegmentHeaderSize/2] ^= 1
		e.Check(ondisk.ReplaceFile(p.leader.Disk(), old, content, true /* sync */))
		e.begin()
		e.complains("its header is damaged")
		e.Await("the file is removed", func() bool { return strings.Contains(p.leader.Log(), "set aside is removed") })
	})
}
