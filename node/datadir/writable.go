package datadir

import (
	"cmp"
	"context"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/internal/sleep"
)

// probeWait is how long Unwritable waits for its writes. A disk that refuses one does so at once.
const probeWait = 300 * time.Millisecond

// Unwritable returns for each directory why it takes no writes now, or nil. It writes a byte to each, since an idle disk turns read-only
// unnoticed. A disk that is full or slow does not count, and one that hangs only once its store knows.
func (d *Set) Unwritable(ctx context.Context) []error {
	var mu sync.Mutex
	refusals := make([]error, len(d.list))
	var probes sync.WaitGroup
	for i, at := range d.list {
		if at.store.Unwritable() != nil || at.store.Full() || !at.probing.CompareAndSwap(false, true) {
			continue
		}
		probes.Go(func() {
			defer at.probing.Store(false)
			err := at.store.Probe()
			if diskio.Short(err) {
				at.store.NoteRefusal(err)
			}

			mu.Lock()
			defer mu.Unlock()
			refusals[i] = err
		})
	}

	ctx, done := context.WithCancel(ctx)
	go func() {
		probes.Wait()
		done()
	}()
	sleep.For(ctx, probeWait)

	mu.Lock()
	defer mu.Unlock()
	reasons := make([]error, len(d.list))
	for i, at := range d.list {
		reasons[i] = cmp.Or(at.store.Unwritable(), refusals[i])
	}
	return reasons
}
