package engine

import (
	"errors"
	"fmt"
)

// reclaimedBytesMin is the least space that a rewrite of a segment without its deleted records must free.
const reclaimedBytesMin = 64 << 10

// reclaim frees the space of the records below the log start without waiting for retention. A few records above the log start
// would keep a whole segment, so a first segment that is mostly deleted is rewritten. That is the usual case when the disks of all
// replicas are full, because each log then ends with appends that were never committed. It blocks.
func (sh *Shard) reclaim() error {
	if sh.partlyDeleted() == nil {
		return nil
	}
	if err := sh.retain(0 /* now */, false /* byAge */); err != nil {
		return err
	}

	s := sh.partlyDeleted()
	if s == nil || s.next.Load() <= sh.logStart.Load() {
		return nil
	}

	start := sh.logStart.Load()
	_, position, err := sh.reader.findAppend(new(Span), s, start)
	if errors.Is(err, ErrOffsetOutOfRange) { // the log has changed meanwhile
		return nil
	}
	if err != nil {
		return err
	}

	if position < max(reclaimedBytesMin, s.logBytes()/2) {
		return nil
	}
	return sh.dropHead(s, start, position)
}

// dropHead replaces the first segment by one that begins with the append at the log start, which is at the given position. It fails if
// the records to keep are damaged, or if there is no room for their copy. If the log changes or the store closes meanwhile, it returns
// nil without having freed anything.
func (sh *Shard) dropHead(s *segment, start, position int64) error {
	store := sh.store
	freed := int64(float64(position) / float64(s.logBytes()) * float64(s.diskBytes()))
	w := rewrite{old: s, from: start, bytesMax: s.diskBytes() - freed, replace: refuseDamage}
	if d, damaged := sh.DamageFrom(start); damaged && d.segment == s {
		return refuseDamage(d)
	}

	// The copy may borrow most of the reserve, since it frees more than it takes.
	free, err := store.fs.Free(store.opts.Dir)
	room := free - min(free/2, store.opts.ReserveBytes/4)
	if err == nil && w.bytesMax > room {
		err = fmt.Errorf("segment %s keeps %d bytes, and there is room to copy %d: delete its records below offset %d, or add space",
			s.path, w.bytesMax, room, s.next.Load())
	}
	if err == nil {
		err = w.run()
	}

	if errors.Is(err, errLogChanged) || errors.Is(err, errCompactionStopped) || errors.Is(err, ErrClosed) {
		return nil
	}
	if err != nil {
		return err
	}
	store.log.Info("segment rewritten without its deleted records", "segment", s.path, "log_start_offset", start, "freed_bytes", freed)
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
