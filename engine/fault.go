package engine

import (
	"errors"
	"fmt"
	"math"

	"millrace/diskio"
)

// verifyBytes is the number of bytes that Verify checks. It exceeds the size of one follower pull.
const verifyBytes = 16 << 20

var errGaps = fmt.Errorf("%w: a repair replaced lost segments by empty ones", ErrCorrupt)

// damage is an unreadable part of the log. It no longer matters once the log start reaches end.
type damage struct {
	end int64
	err error
}

// Fault returns the reason why this replica should leave the ISR, or nil. The error wraps ErrCorrupt if Reset would help: the
// shard is quarantined, a read found corrupt data, or the shard is a follower that lacks records after a repair. Otherwise the
// directory has failed or is full. Fault does not block.
func (sh *Shard) Fault() error {
	sh = sh.Current()
	if err := sh.store.Failed(); err != nil {
		if errors.Is(err, ErrCorrupt) { // the index store is corrupt, which Reset does not repair
			return fmt.Errorf("%w: %v", ErrStorage, err)
		}
		return err
	}
	if err := sh.damaged(); err != nil {
		return err
	}
	return sh.store.shortage()
}

func (sh *Shard) damaged() error {
	if q := sh.quarantine.Load(); q != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, q.err)
	}
	start := sh.logStart.Load()
	if d := sh.damage.Load(); d != nil && d.end > start {
		return d.err
	}
	if sh.following.Load() && sh.gapsEnd.Load() > start {
		return errGaps
	}
	return nil
}

// noteDamage records a failed read of offsets below end, unless the cause was a temporary resource shortage. It blocks.
func (sh *Shard) noteDamage(end int64, err error) {
	if diskio.Short(err) || !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrStorage) {
		return
	}
	if !errors.Is(err, ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if d := sh.damage.Load(); d == nil || d.end < end {
		sh.damage.Store(&damage{end, err})
		sh.store.witness.lose(sh.id)
		sh.store.witness.saveIfOpen()
	}
}

// Verify checks the stored bytes from offset on, after a reader found them bad, so that Fault reports real damage. It blocks.
func (r *Reader) Verify(offset int64) { r.verify(offset, verifyBytes) }

func (r *Reader) verify(offset int64, bytes int) {
	v := verification{identity: r.shard.identity}
	defer v.Release()
	for ; bytes > 0 && r.shard.damaged() == nil; offset, bytes = v.Next(), bytes-v.Len() {
		if r.ReadStored(&v.Stored, offset, math.MaxInt64, bytes) != nil || v.Len() == 0 {
			return
		}
		if err, s := Guard(&v), v.span.handle.segment; err != nil && !s.removed.Load() {
			r.shard.noteDamage(v.Next(), fmt.Errorf("%w: %s or after: %w", ErrCorrupt, v.span.Place(), err))
		}
	}
}

type verification struct {
	Stored
	identity uint32
}

// RunGuarded implements diskio.Guarded.
func (v *verification) RunGuarded() error {
	_, err := verifyStored(v.Bytes(), v.identity)
	return err
}
