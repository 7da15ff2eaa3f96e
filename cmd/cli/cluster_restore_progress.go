package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"millrace/cmd/cli/base"
	"millrace/internal/escape"
	"millrace/objstore"
)

// restoreProgress prints, about once a second, how much of the store a restore has read. It is safe for concurrent use.
type restoreProgress struct {
	url string

	mu               sync.Mutex
	out              io.Writer
	shown            time.Time
	requests, failed int64
	done, partitions int
	toldOfWaiting    bool
}

func newRestoreProgress(out io.Writer, url string) *restoreProgress {
	return &restoreProgress{url: url, out: out, shown: time.Now()}
}

// request is an objstore.Interceptor.
func (p *restoreProgress) request(_ context.Context, _ objstore.Request, send func() error) error {
	slow := time.AfterFunc(5*time.Second, p.tellOfWaiting)
	err := send()
	slow.Stop()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests++
	if errors.Is(err, objstore.ErrThrottled) || errors.Is(err, objstore.ErrUnavailable) {
		p.failed++
		if p.failed == 1 {
			escape.Fprintf(p.out, "retrying: %v\n", err)
		}
	}
	if time.Since(p.shown) > time.Second {
		p.showLocked()
	}
	return err
}

func (p *restoreProgress) found(done, partitions int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.partitions = done, partitions
	if done == 1 || done == partitions {
		p.showLocked()
	}
}

func (p *restoreProgress) showLocked() {
	step := "reading the cluster state and the list of topics"
	if p.partitions > 0 {
		step = fmt.Sprintf("found the last upload of %d of %s", p.done, base.Count(int64(p.partitions), "partition"))
	}
	fmt.Fprintf(p.out, "%s; %s, %d retried\n", step, base.Count(p.requests, "request"), p.failed)
	p.shown = time.Now()
}

func (p *restoreProgress) tellOfWaiting() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.toldOfWaiting {
		p.toldOfWaiting = true
		escape.Fprintf(p.out, "waiting for %s, which is slow to answer\n", p.url)
	}
}

func (p *restoreProgress) warn(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	escape.Fprintf(p.out, "warning: %v\n", err)
}
