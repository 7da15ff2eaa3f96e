package bench

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
)

const dropCachesFile = "/proc/sys/vm/drop_caches"

// canDropCaches returns an error if this process cannot drop the page cache of the broker's host.
func canDropCaches(broker string) error {
	if err := isLocal(broker); err != nil {
		return fmt.Errorf("F2 drops the page cache: %w", err)
	}
	f, err := os.OpenFile(dropCachesFile, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("F2 drops the page cache, which needs root: %w", err)
	}
	return f.Close()
}

// dropCaches flushes dirty pages and empties the page cache of this host.
func dropCaches() error {
	syscall.Sync()
	if err := os.WriteFile(dropCachesFile, []byte("1"), 0); err != nil {
		return fmt.Errorf("drop the page cache: %w", err)
	}
	return nil
}

// runCold runs F2. Depending on the role, it measures a reader of uncached data, a fixed-rate producer on another topic, or
// both.
func runCold(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	var f *Figures
	var err error
	switch s.Role {
	case roleAlone:
		return runProduce(ctx, r, s)
	case roleCold:
		f, err = r.cold(ctx, s, nil)
	case roleBeside:
		var beside *rawLoad
		beside, err = r.prepare(ctx, s)
		if err != nil {
			return nil, err
		}
		f, err = r.cold(ctx, s, beside)
		if err != nil {
			return nil, err
		}
		f.Verified, err = r.verify(ctx, beside)
	}
	if err != nil {
		return nil, err
	}
	return []*Figures{f}, nil
}

// cold fills a topic with s.Bytes, drops the page cache and measures reading the topic once. If beside is not nil, that load is produced to
// its own topic from a warm-up before the read until the read ends. readersEndPart holds the readers back until after that warm-up,
// so that the whole read is measured.
func (r *runner) cold(ctx context.Context, s Settings, beside *rawLoad) (*Figures, error) {
	backlog := with(saturated(), func(f *Settings) { f.Bytes = s.Bytes })
	l, err := r.prepare(ctx, backlog)
	if err != nil {
		return nil, err
	}
	bytes := int64(fillBytesMax)
	if s.Bytes > 0 {
		bytes = s.Bytes
	}
	ends, err := r.fill(ctx, l, bytes)
	if err != nil {
		return nil, err
	}

	r.phase = "dropping the page cache"
	if err := r.dropCaches(); err != nil {
		return nil, err
	}

	m := &measurement{runner: r, gate: new(gate), duration: s.Duration, readersEndPart: true, readLatencyName: "fetch",
		timeline: timeline{every: r.options.interval()}}
	r.phase = "measuring"
	var known atomic.Pointer[[]int64]
	known.Store(&ends)
	readers, err := r.openReaders(ctx, l, nil, &known)
	if err != nil {
		return nil, err
	}
	for _, reader := range readers {
		reader.gate = m.gate
		reader.roundTrips = true // The latency is that of each fetch.
		reader.limits = catchUpLimits(1)
	}
	m.readers = workers(readers)

	if beside != nil {
		m.warmup = s.Warmup
		if err := r.connectProducers(ctx, beside, m.gate); err != nil {
			return nil, err
		}
		m.producers = workers(beside.producers)
	}

	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, s)
	if u := f.Broker; u != nil && u.HasIO && u.DiskReadBytes < f.Fetched.ReceivedBytes/2 {
		f.Notes = append(f.Notes, fmt.Sprintf("only %d MB of %d MB came from the disk: the fetch was not cold",
			u.DiskReadBytes/mb, f.Fetched.ReceivedBytes/mb))
	}
	return f, nil
}
