package engine

import (
	"errors"

	"millrace/engine/cutplan"
	"millrace/engine/rewrite"
)

var errNoRoomForCopy = errors.New("there is no room to copy the rest of its first segment")

// reclaim frees the space of the records below the log start without waiting for retention. A few records above the log start
// would keep a whole segment, so a first segment that is mostly deleted is rewritten. That is the usual case when the disks of all
// replicas are full, because each log then ends with appends that were never committed. It blocks.
func (sh *Shard) reclaim() error {
	if sh.partlyDeleted() == nil {
		return nil
	}
	if err := sh.deleteBelowStart(); err != nil {
		return err
	}

	s := sh.partlyDeleted()
	start := sh.logStart.Load()
	if s == nil || s.next.Load() <= start {
		return nil
	}

	_, kept, err := s.tailFrom(start)
	if errors.Is(err, ErrOffsetOutOfRange) { // the log has changed meanwhile
		return nil
	}
	if err != nil || kept > s.describeForCut().KeptBytesMax(sh.trimLimit()) {
		return err
	}
	if room, _ := sh.store.room(true /* frees */); kept > room {
		return errNoRoomForCopy
	}
	return sh.dropHead(s, start, kept)
}

// FreeingStart returns the lowest log start that frees any space of a scarce disk, or 0 if that is not known. limit is the
// retention.bytes to which the log is trimmed, or 0. It blocks.
func (sh *Shard) FreeingStart(limit int64) int64 {
	segments := sh.list.Load().segments
	if len(segments) == 0 {
		return 0
	}
	room, _ := sh.store.room(true /* frees */)
	if spare, err := sh.store.Spare(); err == nil && !sh.store.Full() { // A copy that borrows the reserve stops writes meanwhile.
		room = min(room, max(spare*9/10, sh.store.opts.ReserveBytes/2))
	}
	first := segments[0].describeForCut()
	start, _ := first.FirstTailWithin(min(first.KeptBytesMax(limit), room))
	return start
}

// describeForCut describes the segment as it is now. The methods of the result block.
func (s *segment) describeForCut() cutplan.Segment {
	return cutplan.Segment{Base: s.base, End: s.next.Load(), DiskBytes: s.diskBytes(), TailFrom: s.tailFrom}
}

// tailFrom is the TailFrom of a cutplan.Segment. It blocks.
func (s *segment) tailFrom(offset int64) (base, diskBytes int64, err error) {
	if !s.compressed {
		base, position, err := s.shard.reader.findAppend(new(Span), s, offset)
		return base, s.diskBytes() - position, err
	}

	h, err := s.shard.store.handles.openSegment(s)
	if err != nil {
		return 0, 0, err
	}
	defer h.release()
	chunks, err := s.chunksFrom(h.log.Chunks(), offset)
	if err != nil {
		return 0, 0, err
	}
	return chunks[0].Base, s.diskBytes() - chunks[0].Position, nil
}

// dropHead replaces the first segment by one of about kept bytes that begins with the append at the log start. It fails if those records
// are damaged. If the log changes or the store closes meanwhile, it returns nil without having freed anything.
func (sh *Shard) dropHead(s *segment, start, kept int64) error {
	if d, damaged := sh.DamageFrom(start); damaged && d.segment == s {
		return rewrite.Unpatched(&d.Extent)
	}

	err := s.rewriteFrom(start, kept, nil /* patch */)
	if errors.Is(err, errLogChanged) || errors.Is(err, errCompactionStopped) || errors.Is(err, ErrClosed) {
		return nil
	}
	if err != nil {
		return err
	}
	sh.store.log.Info("segment rewritten without its deleted records", "segment", s.path, "log_start_offset", start,
		"freed_bytes", s.diskBytes()-kept)
	return nil
}

// partlyDeleted returns the first segment if it begins below the log start, or else nil.
func (sh *Shard) partlyDeleted() *segment {
	segments := sh.list.Load().segments
	if len(segments) == 0 || segments[0].base >= sh.logStart.Load() || sh.unusable() != nil {
		return nil
	}
	return segments[0]
}
