package engine

import (
	"errors"
	"math"
	"slices"
	"sync"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

const (
	// verifyBytes is the number of bytes that Verify checks. It exceeds the size of one follower pull.
	verifyBytes = 16 << 20
	// suspicionsMax limits the queued suspicions of one shard. Further ones widen the last.
	suspicionsMax = 16
)

// damageLocator is the goroutine that locates the damage which others have met, and holds the list of damaged shards.
type damageLocator struct {
	wake, stop chan struct{}
	found      chan struct{} // see Store.DamageFound
	changed    chan struct{} // the known damage should be saved

	mu       sync.Mutex // a leaf, also below damageList.mu
	suspects []*Shard
	damaged  []*Shard
}

// suspicion is a part of a log that may be damaged: the offsets [from, end), and at least so many bytes.
type suspicion struct{ from, end, bytes int64 }

func newDamageLocator() *damageLocator {
	return &damageLocator{
		wake:    make(chan struct{}, 1),
		stop:    make(chan struct{}),
		found:   make(chan struct{}, 1),
		changed: make(chan struct{}, 1),
	}
}

// Suspect queues an offset for verification by the damageLocator, unless it lies in known damage. It does not block.
func (sh *Shard) Suspect(offset int64) {
	if _, known := sh.DamageAt(offset); !known {
		sh.suspect(suspicion{from: offset, end: offset + 1, bytes: verifyBytes})
	}
}

// suspectRange queues the offsets [from, end) for verification by the damageLocator. Recovery may call it. It does not block.
func (sh *Shard) suspectRange(from, end int64) { sh.suspect(suspicion{from: from, end: end}) }

func suggestsDamage(err error) bool {
	return !diskio.Short(err) && (errors.Is(err, ErrCorrupt) || errors.Is(err, ErrStorage))
}

// suspect queues a suspicion for the damageLocator, whose mutex guards sh.suspicions.
func (sh *Shard) suspect(at suspicion) {
	v := sh.store.locator
	v.mu.Lock()
	defer v.mu.Unlock()

	switch n := len(sh.suspicions); {
	case slices.Contains(sh.suspicions, at):
	case n == suspicionsMax:
		last := &sh.suspicions[n-1]
		last.from = min(last.from, at.from)
		last.end = max(last.end, at.end)
		last.bytes = max(last.bytes, at.bytes)
	default:
		if n == 0 {
			v.suspects = append(v.suspects, sh)
		}
		sh.suspicions = append(sh.suspicions, at)
	}
	signal(v.wake)
}

// noteFound announces new damage in a shard. first says that the shard is not listed as damaged yet.
func (v *damageLocator) noteFound(sh *Shard, first bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if first {
		v.damaged = append(v.damaged, sh)
	}
	signal(v.found)
	signal(v.changed)
}

// run scans the suspected ranges, which adds what is really damaged to each shard's list.
func (v *damageLocator) run() {
	for {
		select {
		case <-v.wake:
		case <-v.stop:
			return
		}

		for sh, all := v.take(); sh != nil; sh, all = v.take() {
			for _, at := range all {
				_ = sh.Current().locate(at) // After a shortage, the next reader or the scrubber finds the damage.
			}
		}
	}
}

// take dequeues the next shard with all its suspicions, or returns nil.
func (v *damageLocator) take() (sh *Shard, all []suspicion) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.suspects) == 0 {
		return nil, nil
	}

	sh = v.suspects[0]
	v.suspects = v.suspects[1:]
	all = sh.suspicions
	sh.suspicions = nil
	return sh, all
}

// Verify checks the stored bytes from offset on, after a reader found them bad, so that Shard.Damage lists real damage. It blocks.
func (r *Reader) Verify(offset int64) { r.verify(offset, verifyBytes) }

func (r *Reader) verify(offset, bytes int64) {
	if _, known := r.shard.DamageAt(offset); !known {
		_ = r.shard.locate(suspicion{from: offset, end: offset + 1, bytes: bytes}) // The reader has an error to report already.
	}
}

// VerifyAll checks the whole log, so that Shard.Damage is complete. It blocks.
func (r *Reader) VerifyAll() error { return r.shard.locate(suspicion{end: math.MaxInt64}) }

// locate scans a part of the log. The scan itself records the damage that it meets.
func (sh *Shard) locate(at suspicion) error {
	return sh.scan(at.from, func(_ *segment, e *ondisk.Extent, _ []byte) bool {
		if e.End > at.from {
			at.bytes -= e.To - e.From
		}
		return e.End < at.end || at.bytes > 0
	})
}
