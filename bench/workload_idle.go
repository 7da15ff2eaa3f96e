package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	dialers          = 32  // Connections that are opened concurrently.
	spareFiles       = 100 // Open files that the process needs beside its connections.
	slowPollEvery    = 100 * time.Millisecond
	memorySamplesMax = 20 // Most samples to take while waiting for memory use to stabilize.
)

// runIdle runs S1: it measures the cost of an idle connection, and then a load on a few of many connections. A tenth of s.Connections
// produce, which is s.producers(), and the others stay idle meanwhile.
func runIdle(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	if err := enoughFiles(s.Connections + s.Idle + spareFiles); err != nil {
		return nil, &UsageError{err}
	}
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}

	open := func(ctx context.Context, i int) error {
		return r.sendAPIVersions(ctx, l.topic.leaders[i%len(l.topic.leaders)])
	}
	extras, err := r.idleCost(ctx, s.Idle, open)
	if err != nil {
		return nil, err
	}

	idleCtx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if err := r.openIdle(idleCtx, s.Connections-s.producers(), open); err != nil {
		return nil, err
	}

	f, err := r.produce(ctx, l)
	if err != nil {
		return nil, err
	}
	f.Part = fmt.Sprintf("%d of %d active", s.producers(), s.Connections)
	f.Extras = append(f.Extras, extras...)
	return []*Figures{f}, nil
}

// enoughFiles returns an error if this process may not open that many files.
func enoughFiles(need int) error {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return err
	}
	if limit.Cur < uint64(need) {
		return fmt.Errorf("%d connections need %d open files; the limit is %d (ulimit -n)", need-spareFiles, need, limit.Cur)
	}
	return nil
}

// idleCost opens n idle connections with open, and closes them before it returns. Its figures are their number, the time to open them
// and, if the broker's process is known, its memory for each.
func (r *runner) idleCost(ctx context.Context, n int, open func(context.Context, int) error) ([]Extra, error) {
	if n == 0 {
		return nil, nil
	}
	before, err := r.stableMemory(ctx)
	if err != nil {
		return nil, err
	}

	began := time.Now()
	idleCtx, disconnect := context.WithCancel(ctx)
	defer disconnect()
	if err := r.openIdle(idleCtx, n, open); err != nil {
		return nil, err
	}
	took := time.Since(began)

	after, err := r.stableMemory(ctx)
	if err != nil {
		return nil, err
	}

	extras := []Extra{{"idle connections", float64(n), ""}, {"opened in", took.Seconds(), "s"}}
	if r.process != nil {
		extras = append(extras, Extra{"memory of an idle connection", float64(after-before) / float64(n), "B"})
	}
	return extras, nil
}

// stableMemory returns the bytes of the broker's own memory once two samples differ by less than 0.5 %, or the last of
// memorySamplesMax. It returns 0 if the broker's process is unknown.
func (r *runner) stableMemory(ctx context.Context) (int64, error) {
	if r.process == nil {
		return 0, nil
	}

	var before int64
	for range memorySamplesMax {
		m, err := r.process.Memory()
		if err != nil {
			return 0, err
		}
		if change := m.Own - before; max(change, -change) < before/200 {
			return m.Own, nil
		}
		before = m.Own
		if !sleep.For(ctx, slowPollEvery) {
			return 0, context.Cause(ctx)
		}
	}
	return before, nil
}

// openIdle calls open for connections 0 to n-1, dialers at a time, and returns the first error. It keeps no connection: those that
// open dials with ctx stay open until ctx is done.
func (r *runner) openIdle(ctx context.Context, n int, open func(context.Context, int) error) error {
	r.phase = "opening connections"
	errs := make(chan error, dialers)
	var group sync.WaitGroup
	for d := range dialers {
		group.Go(func() {
			for i := d; i < n; i += dialers {
				if err := open(ctx, i); err != nil {
					errs <- fmt.Errorf("connection %d of %d: %w", i+1, n, err)
					return
				}
			}
		})
	}
	group.Wait()

	select {
	case err := <-errs:
		return err
	default:
		return nil
	}
}

// sendAPIVersions connects and sends ApiVersions, as every client does first. The connection stays open until ctx is done.
func (r *runner) sendAPIVersions(ctx context.Context, address string) error {
	c, err := r.options.Dialer.Dial(ctx, address)
	if err != nil {
		return err
	}
	if err := c.Write(wire.AppendApiVersions(nil)); err != nil {
		return err
	}

	_, err = c.Read()
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		err = fmt.Errorf("%w: the broker may have reached its limit of connections or open files: raise it, "+
			"or lower --idle or --connections", err)
	}
	return err
}
