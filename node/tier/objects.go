package tier

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/internal/sleep"
	"millrace/objstore"
)

const (
	// Footers get 1/footerDivisor of the cache.
	footerDivisor = 8
	// getAttempts is how many times a read is attempted before its error is returned.
	getAttempts = 5
	// failureLasts is how long a failed read is reported if no further read follows.
	failureLasts = time.Minute
)

// objects reads from the store with a limited number of concurrent requests, and caches footers. Its methods block.
type objects struct {
	s        *Service
	requests limiter

	mu      sync.Mutex
	footers map[string]*cachedFooter // by name
	recent  list.List                // loaded footers, least recently used first
	bytes   int64
	failed  failedRead // the last failure of the store, for reports only; cleared by its next answer
	loss    failedRead // the last missing or damaged object; not cleared by other reads
}

type failedRead struct {
	err error
	at  time.Time
}

// recent returns the error if it occurred within failureLasts, and otherwise nil.
func (f failedRead) recent() error {
	if time.Since(f.at) > failureLasts {
		return nil
	}
	return f.err
}

type cachedFooter struct {
	name    string
	loaded  chan struct{}
	footer  *tierformat.Footer
	err     error
	element *list.Element
}

func newObjects(s *Service) *objects {
	return &objects{s: s, footers: map[string]*cachedFooter{}, requests: limiter{max: func() int { return s.settings().Readers }}}
}

// missingOrDamaged reports whether an error says that an object is lost.
func missingOrDamaged(err error) bool {
	return errors.Is(err, objstore.ErrMissing) || errors.Is(err, tierformat.ErrDamaged)
}

// permanent reports whether an error would recur, so that retrying would not help.
func permanent(err error) bool {
	return missingOrDamaged(err) || errors.Is(err, tierformat.ErrVersion) || errors.Is(err, errNoStore)
}

// do sends a read-only request, with retries. A request that the store throttles lowers the number of concurrent ones. One that the caller
// has cancelled says nothing about the store, and is not recorded.
func (o *objects) do(ctx context.Context, request func(objstore.Store) error) (err error) {
	if o.s.o.Bucket == nil {
		return errNoStore
	}

	for attempt := 0; ; attempt++ {
		if err := o.requests.acquire(ctx); err != nil {
			return err
		}
		err = request(o.s.o.Bucket)
		o.requests.release(errors.Is(err, objstore.ErrThrottled))
		if !errors.Is(ctx.Err(), context.Canceled) {
			o.note(err)
		}
		if err == nil || permanent(err) || attempt+1 == getAttempts || !sleep.For(ctx, backoff(attempt)) {
			return err
		}
	}
}

// note counts a failed read, and records the outcome of any read for failure to report.
func (o *objects) note(err error) {
	if err != nil {
		o.s.Metrics.ReadErrors.Add(1)
	}
	o.setFailure(err)
}

// noteOffsets adds an object's offsets [from, end) to its error. If the object is lost, it also records the result for failure
// to report.
func (o *objects) noteOffsets(err error, from, end int64) error {
	err = fmt.Errorf("offsets %d to %d: %w", from, end-1, err)
	if missingOrDamaged(err) {
		o.setFailure(err)
	}
	return err
}

// setFailure records the outcome of a read. Success clears o.failed, and so does a missing or damaged object, since the store has
// answered.
func (o *objects) setFailure(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failed = failedRead{err, time.Now()}
	if missingOrDamaged(err) {
		o.loss = o.failed
		o.failed = failedRead{}
	}
}

// failure returns why reads have failed lately, or nil.
func (o *objects) failure() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return cmp.Or(o.failed.recent(), o.loss.recent())
}

// gaveUp returns the error for a wait on the store that ctx has cut short, together with the likely cause.
func (o *objects) gaveUp(ctx context.Context) error {
	if cause := o.failure(); cause != nil {
		return fmt.Errorf("%w: %w", ctx.Err(), cause)
	}
	return ctx.Err()
}

// get returns size bytes of an object, from the byte position on. The error for a lost object names its offsets if its footer is cached.
func (o *objects) get(ctx context.Context, name string, position, size int64) (b []byte, err error) {
	err = o.do(ctx, func(store objstore.Store) error {
		b, err = getRange(ctx, store, name, position, size)
		return err
	})
	o.s.Metrics.ReadBytes.Add(int64(len(b)))
	if missingOrDamaged(err) {
		if f := o.cached(name); f != nil {
			err = o.noteOffsets(err, f.Base, f.End)
		}
	}
	return b, err
}

// cached returns an object's footer if that is in memory.
func (o *objects) cached(name string) *tierformat.Footer {
	o.mu.Lock()
	defer o.mu.Unlock()
	if c := o.footers[name]; c != nil && c.element != nil {
		return c.footer
	}
	return nil
}

// getRange is one attempt of get, outside the limit on requests. An object that is too short counts as damaged.
func getRange(ctx context.Context, store objstore.Store, name string, position, size int64) ([]byte, error) {
	b := make([]byte, size)
	n, err := store.GetRange(ctx, name, position, b)
	if err == nil && n < len(b) {
		err = fmt.Errorf("%s: %w: it ends at byte %d", name, tierformat.ErrDamaged, position+int64(n))
	}
	if err != nil {
		return nil, err
	}
	return b, nil
}

func getFooter(ctx context.Context, store objstore.Store, id model.ShardID, ref tierformat.Ref) (*tierformat.Footer, error) {
	b, err := getRange(ctx, store, ref.Name(id), ref.Size-ref.FooterSize, ref.FooterSize)
	if err != nil {
		return nil, err
	}
	f, err := tierformat.ParseFooter(b, id, ref)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ref.Name(id), err)
	}
	return f, nil
}

// getListedFooter is getFooter for an object of which only the size is known.
func getListedFooter(ctx context.Context, store objstore.Store, id model.ShardID, ref tierformat.Ref) (*tierformat.Footer, error) {
	size := min(ref.Size, tierformat.TrailerSize)
	trailer, err := getRange(ctx, store, ref.Name(id), ref.Size-size, size)
	if err != nil {
		return nil, err
	}
	ref.FooterSize, err = tierformat.FooterSize(trailer, ref.Size)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ref.Name(id), err)
	}
	return getFooter(ctx, store, id, ref)
}

// listObjects returns a partition's objects, newest first by leader epoch and then by sequence, with FooterSize unset. Names that do
// not parse are skipped.
func listObjects(ctx context.Context, store objstore.Store, id model.ShardID) ([]tierformat.Ref, error) {
	return listFrom(ctx, store, id, "")
}

// listObjectsAfter is like listObjects, but returns only the objects above a sequence.
func listObjectsAfter(ctx context.Context, store objstore.Store, id model.ShardID, sequence int64) ([]tierformat.Ref, error) {
	return listFrom(ctx, store, id, tierformat.ID{Sequence: sequence, LeaderEpoch: math.MaxInt32}.Name(id))
}

func listFrom(ctx context.Context, store objstore.Store, id model.ShardID, after string) (refs []tierformat.Ref, err error) {
	for object, err := range store.List(ctx, tierformat.Prefix(id), after) {
		if err != nil {
			return nil, err
		}
		if name, ok := tierformat.ParseName(id, object.Name); ok {
			refs = append(refs, tierformat.Ref{ID: name, Size: object.Size})
		}
	}
	slices.SortFunc(refs, func(a, b tierformat.Ref) int {
		return cmp.Or(cmp.Compare(b.LeaderEpoch, a.LeaderEpoch), cmp.Compare(b.Sequence, a.Sequence))
	})
	return refs, nil
}

// footer returns an object's footer. Concurrent callers share one request, which continues even if they give up.
func (o *objects) footer(ctx context.Context, id model.ShardID, ref tierformat.Ref) (*tierformat.Footer, error) {
	name := ref.Name(id)
	o.mu.Lock()
	c, known := o.footers[name]

	if !known {
		c = &cachedFooter{name: name, loaded: make(chan struct{})}
		o.footers[name] = c
	} else if c.element != nil {
		o.recent.MoveToBack(c.element)
	}
	o.mu.Unlock()
	if !known {
		o.s.locked(func() { o.s.goLocked(func() { o.loadFooter(c, id, ref) }) })
	}

	select {
	case <-c.loaded:
		return c.footer, c.err
	case <-ctx.Done():
		return nil, o.gaveUp(ctx)
	}
}

// loadFooter reads the footer of a new cache entry and wakes those who wait for it. A failure is not cached, so the next caller tries
// again.
func (o *objects) loadFooter(c *cachedFooter, id model.ShardID, ref tierformat.Ref) {
	c.err = o.do(o.s.ctx, func(store objstore.Store) (err error) {
		c.footer, err = getFooter(o.s.ctx, store, id, ref)
		return err
	})

	o.mu.Lock()
	defer o.mu.Unlock()
	close(c.loaded)
	if c.err != nil {
		delete(o.footers, c.name)
		return
	}
	o.s.Metrics.ReadBytes.Add(ref.FooterSize)
	o.keepLocked(c)
}

// remember caches the footer of an object that was just uploaded.
func (o *objects) remember(f *tierformat.Footer) {
	c := &cachedFooter{name: f.Name(f.Shard), loaded: make(chan struct{}), footer: f}
	close(c.loaded)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.footers[c.name] = c
	o.keepLocked(c)
}

// keepLocked adds a loaded footer to the cache by an estimate of its memory, and drops the least recently used ones beyond the limit.
func (o *objects) keepLocked(c *cachedFooter) {
	size := func(f *tierformat.Footer) int64 {
		return int64(512 + 56*len(f.Chunks) + 24*len(f.Aborted) + 104*len(f.Manifest))
	}

	c.element = o.recent.PushBack(c)
	o.bytes += size(c.footer)
	for o.bytes > o.s.o.Config.Tier.CacheBytes/footerDivisor {
		old := o.recent.Remove(o.recent.Front()).(*cachedFooter)
		o.bytes -= size(old.footer)
		delete(o.footers, old.name)
	}
}
