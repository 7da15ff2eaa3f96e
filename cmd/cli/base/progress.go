package base

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// Progress counts records and bytes, and shows a line with the rate on a terminal twice a second.
type Progress struct {
	Records, bytes atomic.Int64
	out            io.Writer
	verb           string
	started        time.Time
	stop           chan struct{}
	ended          sync.WaitGroup
	live           bool
}

// StartProgress starts counting. If live is set, it shows the progress line. The caller must call Finish.
func StartProgress(out io.Writer, verb string, live bool) *Progress {
	p := &Progress{out: out, verb: verb, started: time.Now(), stop: make(chan struct{}), live: live}
	if live {
		p.ended.Go(p.show)
	}
	return p
}

// Add counts one record of the given size.
func (p *Progress) Add(bytes int) {
	p.Records.Add(1)
	p.bytes.Add(int64(bytes))
}

func (p *Progress) show() {
	tick := time.NewTicker(500 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			fmt.Fprintf(p.out, "\r\033[K%s", p.line())
		case <-p.stop:
			fmt.Fprint(p.out, "\r\033[K")
			return
		}
	}
}

// Finish erases the progress line and, if summary is set, prints the totals.
func (p *Progress) Finish(summary bool) {
	close(p.stop)
	p.ended.Wait()
	if summary {
		fmt.Fprintln(p.out, p.line())
	}
}

func (p *Progress) line() string {
	took := time.Since(p.started).Seconds()
	records, bytes := p.Records.Load(), p.bytes.Load()
	return fmt.Sprintf("%s %s (%s) in %.1f s, %.0f records/s, %s/s", p.verb, Count(records, "record"), Size(bytes), took,
		float64(records)/took, Size(int64(float64(bytes)/took)))
}
