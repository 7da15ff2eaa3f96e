package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"millrace/diskio"
)

// Failed returns the reason why the directory accepts no more writes, or nil. After a failed write or fsync it is unknown which
// bytes reached the disk. Reads continue.
func (s *Store) Failed() error {
	if p := s.failed.Load(); p != nil {
		return *p
	}
	return nil
}

// fail stops all writes permanently, and returns the error that later appends get.
func (s *Store) fail(err error) error {
	wrapped := fmt.Errorf("%w: writes to %s have stopped until a restart, even if its disk recovers first: %w",
		ErrStorage, s.opts.Dir, err)
	if s.failed.CompareAndSwap(nil, &wrapped) {
		s.log.Error("data directory takes no more writes: repair or mount its disk, and restart the broker",
			"dir", s.opts.Dir, "err", err)
		if !diskio.Short(err) {
			s.evidence.Revoke()
		}
	}
	return s.Failed()
}

// checkPlace stops all writes if the directory has vanished from its path or been replaced, as after an unmount. New files
// would otherwise be created where the next start does not find them.
func (s *Store) checkPlace() error {
	place, err := s.fs.Place(s.opts.Dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return s.fail(err)
	case err == nil && place != s.place:
		return s.fail(errors.New("it was replaced by another directory"))
	}
	return nil
}

// writeFailed handles a failed segment write. It fails the store, unless the cause is a temporary shortage such as a full disk.
func (s *Store) writeFailed(err error) {
	if !diskio.Short(err) {
		s.fail(err)
		return
	}

	refused := fmt.Errorf("%s: the last write was refused, and each append tries again: %w", s.opts.Dir, err)
	s.refused.Store(&refused) // not logged here: warnAppend logs the failed appends
	s.NoteRefusal(err)
}

// writeSucceeded records a successful segment write, which clears refused.
func (s *Store) writeSucceeded() {
	if s.refused.Load() != nil {
		s.refused.Store(nil)
	}
}

// Waiting returns the temporary shortage, such as a full disk, for which appends are refused or index store changes are
// stalled, or nil if there is none. It does not block.
func (s *Store) Waiting() error {
	if s.offline {
		return nil
	}

	var full error
	if s.metrics.SpaceLow.Load() != 0 {
		full = fmt.Errorf("%s: %w, and appends are refused until there is room", s.opts.Dir, errSpaceLow)
	}
	var refused error
	if p := s.refused.Load(); p != nil && full == nil {
		refused = *p
	}
	return errors.Join(full, refused, s.index.Fence.Waiting())
}

// refusal returns the reason why the store cannot accept appends now, or nil.
func (s *Store) refusal() error {
	if p := s.failed.Load(); p != nil {
		return *p
	}
	if s.closing.Load() {
		return ErrClosed
	}
	if err := s.blocked(); err != nil {
		return err
	}

	gatherMax := min(s.opts.GatherBytesMax, s.space.GatherMax())
	if s.metrics.GatheredBytes.Exceeds(gatherMax) {
		s.metrics.Backpressured.Add(1)
		return ErrBackpressure
	}
	return nil
}

// blocked returns the resource shortage that blocks appends, or nil. It clears by itself, without a write being attempted.
func (s *Store) blocked() error {
	if s.metrics.SpaceLow.Load() != 0 {
		return errSpaceLow
	}
	if err := s.index.Fence.Waiting(); err != nil {
		return fmt.Errorf("%w: the index store is stalled: %w", ErrStorage, err)
	}
	return nil
}

// logLimitInterval is the minimum time between two log lines of a kind that clients can cause at any rate.
const logLimitInterval = time.Second

// warnAppend logs a failed append. It is rate-limited because on a full disk every append fails.
func (s *Store) warnAppend(sh *Shard, err error) {
	suppressed, ok := s.appendWarnings.Allow(time.Now(), logLimitInterval)
	if !ok {
		return
	}

	sh.mu.Lock()
	topic := sh.topicName
	sh.mu.Unlock()
	s.log.Warn("append failed", "shard", sh.id.String(), "topic", topic, "err", err, "suppressed", suppressed)
}

// warnDamage logs damage that a read found in a segment. It is rate-limited because readers retry.
func (s *Store) warnDamage(message string, seg *segment, fields ...any) {
	if suppressed, ok := s.damageWarnings.Allow(time.Now(), logLimitInterval); ok {
		s.log.Error(message, append(fields, "segment", seg.path, "suppressed", suppressed)...)
	}
}
