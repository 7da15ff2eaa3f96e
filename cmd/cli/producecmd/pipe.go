package producecmd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"time"
)

// A pipe may never end, so only its beginning is held back for validation. The wait is counted in ticks rather than wall time,
// so that time in which this process gets no CPU does not count.
const (
	holdTick     = 10 * time.Millisecond
	holdTicksMax = 25
	holdBytesMax = 16 << 20
)

var errPipeOpen = errors.New("the pipe has not ended")

// pipeReader reads ahead of its caller, so that a wait for input can time out.
type pipeReader struct {
	chunks chan []byte
	err    error // valid once chunks is closed
	unread []byte
}

func newPipeReader(ctx context.Context, in io.Reader) *pipeReader {
	p := &pipeReader{chunks: make(chan []byte, 4)}
	go func() { // not waited for: a read may block forever
		defer close(p.chunks)
		for buffer := make([]byte, 64<<10); p.err == nil; {
			var n int
			n, p.err = in.Read(buffer)
			select {
			case p.chunks <- bytes.Clone(buffer[:n]):
			case <-ctx.Done():
				p.err = errInputInterrupted
			}
		}
	}()
	return p
}

// peek waits for the beginning of the input and returns it without consuming it. If more may follow, the result ends with
// errPipeOpen.
func (p *pipeReader) peek(ctx context.Context) io.Reader {
	var tick <-chan time.Time
	end := errPipeOpen
	for ticks := 0; end == errPipeOpen && ticks < holdTicksMax && len(p.unread) < holdBytesMax; {
		select {
		case chunk, ok := <-p.chunks:
			p.unread = append(p.unread, chunk...)
			if !ok {
				end = p.err
			} else if tick == nil {
				tick = time.Tick(holdTick)
			}
		case <-tick:
			ticks++
		case <-ctx.Done():
			end = errInputInterrupted
		}
	}
	held := &pipeReader{chunks: make(chan []byte), err: end, unread: p.unread}
	close(held.chunks)
	return held
}

func (p *pipeReader) Read(b []byte) (int, error) {
	for len(p.unread) == 0 {
		var ok bool
		p.unread, ok = <-p.chunks
		if !ok {
			return 0, p.err
		}
	}
	n := copy(b, p.unread)
	p.unread = p.unread[n:]
	return n, nil
}
