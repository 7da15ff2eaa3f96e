//go:build sim

package scenario

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio/disktest"
	"millrace/engine/inspect"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// spareOf returns a node that does not run, and has what a crash would leave of another's disk.
func spareOf(n *bt.Node, mode disktest.CrashMode) *bt.Node {
	spare := &bt.Node{Broker: &bt.Broker{Addr: "127.3.0.2:1", DataDir: n.DataDir}, Settings: n.Settings}
	spare.SetDisk(n.Disk().Crash(mode))
	return spare
}

// inspectCopy reads a snapshot of a node's disk as `millrace inspect` does, once a workload has been verified. Every stored record
// of its topic must be the one that clients have seen. Then it damages or removes a segment, which the inspection must report.
func (s *simulation) inspectCopy(w *checker.Workload) {
	n := s.Node(bt.Pick(w.Replicas[0]...))
	spare := spareOf(n, disktest.CrashKeep)
	var appends []storedAppend
	var damaged []string
	var logStart int64
	visitor := &inspect.Visitor{
		Shard: func(shard *inspect.ShardInfo) error {
			if shard.ID.Topic != w.Topic.ID {
				return inspect.ErrSkipShard
			}
			logStart = shard.LogStart
			return nil
		},
		Append: func(segment *inspect.SegmentInfo, _ int64, h *model.AppendHeader) error {
			if h.RecordCount > 0 && segment.Limit > h.LastOffset {
				a := intact.Append{Range: intact.Range{Base: h.BaseOffset, End: h.LastOffset + 1}}
				appends = append(appends, storedAppend{a, segment.Path})
			}
			return nil
		},
		Record: func(segment *inspect.SegmentInfo, h *model.AppendHeader, r *model.Record) error {
			if r.Offset >= logStart { // Below it may lie a truncated tail whose successor has been deleted first.
				w.ReadStored("an inspection", segment.Shard.Partition, storedRecord(h, r))
			}
			return nil
		},
		Damage: func(d *inspect.Corruption) error {
			bt.Note("inspection: %v", d)
			damaged = append(damaged, d.Path)
			return nil
		},
	}
	walk := func() {
		for _, dir := range dirsOf(n) {
			s.Check(bt.RunOn(spare.Host(), func() error { return inspect.Walk(dir, spare.Disk(), visitor) }))
		}
	}
	walk()
	w.FailOnAnomaly()
	if i := slices.IndexFunc(appends, func(a storedAppend) bool { return slices.Contains(damaged, a.path) }); i >= 0 {
		s.T.Errorf("the inspection finds damage in %s", appends[i].path)
	}
	w.Count("appends inspected", len(appends))
	if len(appends) == 0 {
		return
	}
	victim := bt.Pick(appends...)
	if rand.IntN(2) == 0 {
		unused := damaged // A file with a damaged header stays beside the log.
		isDamaged := func() bool {
			damaged = nil
			walk()
			return hasSibling(slices.DeleteFunc(damaged, func(path string) bool { return slices.Contains(unused, path) }), victim.path)
		}
		if s.repairLostSegment(spare, victim.path, isDamaged) {
			s.reopen(spare, w, victim, appends)
		}
		return
	}
	id, _ := ondisk.ParseShardName(filepath.Base(filepath.Dir(victim.path)))
	inFile := slices.DeleteFunc(appendsOf(spare, id), func(a storedAppend) bool { return a.path != victim.path })
	at := slices.IndexFunc(inFile, func(a storedAppend) bool { return a.Base == victim.Base })
	if at < 0 || inFile[at].From == inFile[len(inFile)-1].From {
		return // Only the journal has it, or it is the last append or chunk, whose damage may pass for a write in progress.
	}
	victim = inFile[at]
	s.flipBitAt(spare, victim.path, victim.From+rand.Int64N(victim.To-victim.From))
	before := len(appends)
	appends = nil
	walk()
	// The journal may still have the append, and all records are then read as before.
	if !slices.Contains(damaged, victim.path) && len(appends) != before {
		s.T.Errorf("the inspection has missed a wrong bit in %s, in the append at %d", victim.path, victim.From)
	}
	w.FailOnAnomaly()
}

// repairLostSegment removes a segment from a copy. The inspection must call that damage until it is repaired.
func (s *simulation) repairLostSegment(spare *bt.Node, path string, damaged func() bool) (repaired bool) {
	s.Check(spare.Disk().Remove(path))
	dir, recorded := filepath.Dir(filepath.Dir(path)), false
	repair := func(apply bool) {
		s.Check(bt.RunOn(spare.Host(), func() error {
			return inspect.Repair(dir, spare.Disk(), apply, func(line string) { recorded = recorded || strings.Contains(line, path) })
		}))
	}
	repair(false)
	if !recorded { // No checkpoint knows the segment yet.
		return false
	}
	before := damaged()
	repair(true)
	s.run.Counts["lost segments repaired"]++
	bt.Require(s.T, "whether there is damage before the repair of "+path, before, true)
	bt.Require(s.T, "whether there is damage after the repair of "+path, damaged(), false)
	return true
}

// reopen recovers a repaired copy, whose log must still have the appends that follow the lost segment.
func (s *simulation) reopen(spare *bt.Node, w *checker.Workload, lost storedAppend, appends []storedAppend) {
	shard := filepath.Dir(lost.path)
	id, _ := ondisk.ParseShardName(filepath.Base(shard))
	ends, a := make([]int64, len(w.Replicas)), &auditor{simulation: s, topic: w.Topic}
	s.Check(bt.RunOn(spare.Host(), func() error { return a.recoverEnds(spare.Disk(), filepath.Dir(shard), ends) }))
	for _, kept := range appends {
		if filepath.Dir(kept.path) == shard && kept.path > lost.path && kept.End > ends[id.Partition] {
			s.T.Fatalf("after the repair of %s the log ends at %d, and %s has had %d", lost.path, ends[id.Partition], kept.path, kept.End)
		}
	}
}

// hasSibling reports whether one of the paths is in the same shard as path.
func hasSibling(paths []string, path string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(p+"/", filepath.Dir(path)+"/") })
}

func storedRecord(h *model.AppendHeader, r *model.Record) bt.Record {
	record := bt.Record{Offset: r.Offset, Key: r.Key, Value: r.Value, Timestamp: h.BaseTimestamp + r.TimestampDelta}
	if h.Flags&model.FlagLogAppendTime != 0 {
		record.Timestamp = h.MaxTimestamp
	}
	var header model.Header
	for headers := model.ReadHeaders(r.Headers); headers.Next(&header); {
		record.Headers = append(record.Headers, bt.Header{Key: string(header.Name), Value: header.Value})
	}
	return record
}
