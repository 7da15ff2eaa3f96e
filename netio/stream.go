package netio

import (
	"errors"

	"millrace/perf"
)

var errStreamWaits = errors.New("the stream has no bytes yet")

// Stream produces the bytes for the holes of a reply (see perf.Splice) just before they are sent, so that they are still in the
// CPU cache and a slow peer holds little memory. Its methods run on the connection's loop and must not block.
type Stream interface {
	// Next returns the next bytes of the first unfilled hole: at least one byte, and no more than the hole has left. netio
	// releases the buffer. If they are not ready, Next returns nil, and the handler later calls Conn.ResumeStream or Conn.Abort.
	Next() *perf.Buffer
	// End is called once, when the reply is sent or never will be.
	End()
}

// streaming tracks an exchange's progress through its Stream.
type streaming struct {
	source Stream
	piece  *perf.Buffer
	sent   int // bytes of piece already sent
}

// SetStream sets the Stream that fills the holes of the reply. Call it before Reply.
func (x *Exchange) SetStream(s Stream) {
	x.mustBeOpen()
	x.stream.source = s
}

// ResumeStream goes on with a reply whose Stream had no bytes ready.
func (c *Conn) ResumeStream() { c.loop.markDirty(c) }

// Abort closes a connection whose Stream cannot complete its reply. OnClose is called before it returns, so only a Task may call it.
// The reason is logged.
func (c *Conn) Abort(reason string) {
	c.loop.logClose(c, reason)
	c.loop.close(c, CauseHandler)
}

// write makes one write of the Stream's current piece, and asks for the next piece if there is none. It returns errStreamWaits if
// that is not ready. v is scratch space. A layer, which is TLS or WebSocket, takes only one slice at a time.
func (s *streaming) write(to *socket, v *perf.Vector) (n int, err error) {
	if s.piece == nil {
		s.piece = s.source.Next()
	}
	if s.piece == nil {
		return 0, errStreamWaits
	}

	v.Fill(s.piece, s.sent, writeBytesMax)
	if to.layer != nil {
		n, err = to.write(v.Slices[0])
	} else {
		n, err = to.writeVector(v)
	}

	s.sent += n
	if s.sent == len(s.piece.B) {
		s.piece.Release()
		s.piece = nil
		s.sent = 0
	}
	return n, err
}

func (s *streaming) end() {
	if s.source != nil {
		s.piece.Release()
		s.source.End()
	}
}
