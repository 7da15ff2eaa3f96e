package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench/wire"
	"millrace/internal/sleep"
)

const (
	probeEvery = 5 * time.Millisecond
	// steadyAcks consecutive acknowledgements show that service is back, and not just that a response was already in flight.
	steadyAcks = 100
)

// probe is a client without backoff that records the longest gap between acknowledgements.
type probe struct {
	name   string
	locate func(context.Context) string // Returns the address to send to, or "" if there is none now.
	send   func(*wire.Conn) error

	mu       sync.Mutex
	last     time.Time
	streak   int
	pause    time.Duration
	failures int // errors other than redirections
	lastErr  error
}

func (p *probe) run(ctx context.Context) {
	for sleep.For(ctx, probeEvery) {
		if address := p.locate(ctx); address != "" {
			p.sendTo(ctx, address)
		}
	}
}

// sendTo sends until a request fails, or is left unanswered by a node that has been replaced.
func (p *probe) sendTo(ctx context.Context, address string) {
	var sending sync.WaitGroup
	defer sending.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	sending.Go(func() {
		defer cancel()
		conn, err := wire.Dial(ctx, address)
		for err == nil {
			err = p.send(conn)
			if err == nil {
				p.acknowledged()
				sleep.For(ctx, probeEvery)
			}
		}
		if ctx.Err() == nil {
			p.failed(err)
		}
	})
	for sleep.For(ctx, pollEvery) {
		if p.stalled() {
			if now := p.locate(ctx); now != "" && now != address {
				return
			}
		}
	}
}

func (p *probe) acknowledged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.pause, p.last = max(p.pause, now.Sub(p.last)), now
	p.streak++
}

func (p *probe) failed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streak, p.lastErr = 0, err
	if !errors.Is(err, kerr.NotLeaderForPartition) && !errors.Is(err, kerr.NotCoordinator) &&
		!errors.Is(err, kerr.CoordinatorLoadInProgress) {
		p.failures++
	}
}

func (p *probe) stalled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.last) > pollEvery
}

// steady fails until steadyAcks requests in a row were acknowledged, the last of them after since.
func (p *probe) steady(since time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streak < steadyAcks || p.last.Before(since) {
		return fmt.Errorf("%s: no steady acknowledgements (last error: %v)", p.name, p.lastErr)
	}
	return nil
}

// take returns the figures since the previous call.
func (p *probe) take() (pause time.Duration, failures int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	pause, failures = p.pause, p.failures
	p.pause, p.failures, p.streak = 0, 0, 0
	return pause, failures
}
