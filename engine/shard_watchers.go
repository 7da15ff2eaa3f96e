package engine

import (
	"math/bits"
	"sync/atomic"
)

// watchers is the set of loops that watch a shard: a bit for each, in a chain of words that grows on demand.
type watchers struct {
	word atomic.Uint64
	next atomic.Pointer[watchers]
}

// find returns the word and the bit of a loop.
func (w *watchers) find(loop int) (*atomic.Uint64, uint64) {
	for ; loop >= 64; loop -= 64 {
		if w.next.Load() == nil {
			w.next.CompareAndSwap(nil, new(watchers))
		}
		w = w.next.Load()
	}
	return &w.word, 1 << loop
}

// all yields the loops in the set.
func (w *watchers) all(yield func(loop int) bool) {
	for first := 0; w != nil; first += 64 {
		for word := w.word.Load(); word != 0; word &= word - 1 {
			if !yield(first + bits.TrailingZeros64(word)) {
				return
			}
		}
		w = w.next.Load()
	}
}

// Watch registers the loop's Sink for a notification whenever the shard's high watermark, log start, epoch or existence
// changes.
func (sh *Shard) Watch(loop int) {
	word, bit := sh.watchers.find(loop)
	word.Or(bit)
}

// Unwatch cancels Watch.
func (sh *Shard) Unwatch(loop int) {
	word, bit := sh.watchers.find(loop)
	word.And(^bit)
}

// Wake notifies the watchers even though the shard is unchanged, because something else that they wait for is ready. It does
// not block.
func (sh *Shard) Wake() {
	d := deliverer{store: sh.store}
	d.advanced(sh)
	d.flush()
}
