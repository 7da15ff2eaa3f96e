package engine

import (
	"errors"
	"sort"

	"millrace/engine/topicconfig"
)

// reclaimedBytesMin is the least space that a rewrite of a segment without its deleted records must free.
const reclaimedBytesMin = 64 << 10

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
	if err != nil || kept > s.rewrittenBytesMax(sh.trimLimit()) {
		return err
	}
	if kept > sh.store.roomForCopy() {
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
	room := sh.store.roomForCopy()
	if spare, err := sh.store.Spare(); err == nil && !sh.store.Full() { // A copy that reaches into the reserve stops writes meanwhile.
		room = min(room, max(spare*9/10, sh.store.opts.ReserveBytes/2))
	}
	start, _ := segments[0].firstTailWithin(min(segments[0].rewrittenBytesMax(limit), room))
	return start
}

// rewrittenBytesMax returns the most that a rewrite of the segment may keep, and still pay.
func (s *segment) rewrittenBytesMax(limit int64) int64 {
	freed := s.diskBytes() / 2
	if limit > 0 {
		freed = min(freed, topicconfig.SlackBytes(limit))
	}
	return s.diskBytes() - max(freed, reclaimedBytesMin)
}

// roomForCopy returns the bytes that a rewrite may take. It borrows most of the reserve, since the original then goes. It blocks.
func (s *Store) roomForCopy() int64 {
	free, _ := s.fs.Free(s.opts.Dir) // An error leaves no room.
	return free - min(free/2, s.opts.ReserveBytes/4)
}

// tailFrom returns the base offset of the append or chunk that holds an offset, and the disk bytes from there to the segment's end.
// It blocks.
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

// firstTailWithin returns the lowest offset whose tail takes at most diskBytes, which may be the segment's end. It blocks.
func (s *segment) firstTailWithin(diskBytes int64) (offset int64, err error) {
	skipped := sort.Search(int(s.next.Load()-s.base), func(i int) bool {
		var tail int64
		if err == nil {
			_, tail, err = s.tailFrom(s.base + int64(i))
		}
		return tail <= diskBytes
	})
	if err != nil {
		return 0, err
	}
	return s.base + int64(skipped), nil
}

// dropHead replaces the first segment by one of about kept bytes that begins with the append at the log start. It fails if those records
// are damaged. If the log changes or the store closes meanwhile, it returns nil without having freed anything.
func (sh *Shard) dropHead(s *segment, start, kept int64) error {
	if d, damaged := sh.DamageFrom(start); damaged && d.segment == s {
		return refuseDamage(d)
	}

	w := segmentRewrite{old: s, from: start, bytesMax: kept, replace: refuseDamage}
	err := w.run()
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
