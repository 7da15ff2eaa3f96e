package kafka

import (
	"fmt"
	"math/bits"

	"millrace/netio"
	"millrace/node/work"
	"millrace/perf"
)

// The parts of the remaining room for responses that one piece of a payload may take. Costly pieces are larger, so that there are few.
const (
	pieceDivisor       = 32
	costlyPieceDivisor = 8
)

// payloadStream fills the holes of an outline while its reply is sent. It holds one piece at a time.
type payloadStream struct {
	reader payloadReader // A worker owns it while reading is set.
	loop   *loop
	conn   *conn
	unread int // its part of Server.unreadBytes

	piece   *perf.Buffer
	err     error
	reading bool
	ended   bool
}

// streamPayloads makes netio fill the holes that e.outline has left in the reply to e.
func (l *loop) streamPayloads(e *exchange) {
	s := l.server
	s.metrics.StreamedBatches.Add(1)
	s.unreadBytes.Add(int64(e.outline.omitted))
	e.SetStream(&payloadStream{reader: payloadReader{outline: e.outline, server: s}, loop: l, conn: e.conn, unread: e.outline.omitted})
}

// Next implements netio.Stream. It returns nil until a worker has read the next piece, and RunOnLoop then resumes the stream.
func (t *payloadStream) Next() *perf.Buffer {
	if t.reading {
		return nil
	}
	piece := t.piece
	t.piece = nil
	if piece == nil {
		t.read()
	}
	return piece
}

// pieceBytes returns the size of the next piece. It grows with what the peer has taken, so that one that stalls holds little.
func (t *payloadStream) pieceBytes() int {
	s := t.loop.server
	r := &t.reader
	room := int(s.replyRoom(t.conn.net))
	size := min(room/pieceDivisor, r.done, s.thresholds.StreamPieceBytes)
	if r.costly {
		size = min(room/costlyPieceDivisor, 2*r.done)
	}

	size = max(size, leastReply)
	size = 1 << (bits.Len(uint(size)) - 1) // The pool would round any other size up.
	return min(size, r.left())
}

// read has a worker read the next piece.
func (t *payloadStream) read() {
	s := t.loop.server
	quota := t.conn.quota

	size := t.pieceBytes()
	t.piece = s.o.Pool.Get(size)
	t.piece.B = t.piece.B[:size]
	t.unread -= size
	s.unreadBytes.Add(-int64(size))
	t.reading = true

	take := func() {
		quota.During(func() { t.err = t.reader.take() })
		t.loop.net.Post(t)
	}
	s.node.Work.Run(work.Ordinary, func() {
		t.err = t.reader.lease(t.piece.B, work.Ordinary)
		switch {
		case t.err != nil:
			t.loop.net.Post(t)
		case t.reader.unpacks():
			s.node.Work.Run(work.Busy, take)
		default:
			take()
		}
	})
}

// RunOnLoop sends the piece that a worker has read. After an error the response cannot be completed, so the consumer has to connect
// again, and its next fetch learns what has become of the record.
func (t *payloadStream) RunOnLoop(*netio.Loop) {
	t.reading = false
	switch {
	case t.ended:
		t.piece.Release()
	case t.err != nil:
		t.conn.net.Abort(fmt.Sprintf("the record at offset %d of shard %s cannot be sent to its end: %v",
			t.reader.offset, t.reader.log.Shard.ID(), t.err))
	default:
		t.conn.net.ResumeStream()
	}
}

// End implements netio.Stream.
func (t *payloadStream) End() {
	t.ended = true
	t.loop.server.unreadBytes.Add(-int64(t.unread))
	if !t.reading {
		t.piece.Release()
	}
}
