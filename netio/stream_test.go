package netio

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"net"
	"sync/atomic"
	"testing"

	"millrace/perf"
)

const (
	holeBytes = 8 << 20
	holePiece = 128 << 10
)

// numbering fills holes with pieces that each repeat their number.
type numbering struct {
	pool         *perf.Pool
	pieces, ends atomic.Int32
}

func (n *numbering) Next() *perf.Buffer {
	b := n.pool.Get(holePiece)
	b.B = append(b.B, bytes.Repeat([]byte{byte(n.pieces.Add(1))}, holePiece)...)
	return b
}

func (n *numbering) End() { n.ends.Add(1) }

// reply answers with "a", a hole, "b" and another hole.
func (n *numbering) reply(x *Exchange) {
	n.pool = x.Conn.loop.server.options.Pool
	b := n.pool.Get(6)
	b.B = append(binary.BigEndian.AppendUint32(b.B, 2+2*holeBytes), "ab"...)
	b.Splices = append(b.Splices,
		perf.Splice{At: 5, Piece: perf.Piece{To: holeBytes}}, perf.Splice{At: 6, Piece: perf.Piece{To: holeBytes}})
	x.SetStream(n)
	x.Reply(b)
}

func TestStreamFillsHolesInOrder(t *testing.T) {
	want := []byte("a")
	for i := range 2 * holeBytes / holePiece {
		if i == holeBytes/holePiece {
			want = append(want, 'b')
		}
		want = append(want, bytes.Repeat([]byte{byte(i + 1)}, holePiece)...)
	}
	f := func(n *numbering, c net.Conn) {
		t.Helper()
		send(t, c, appendFrame(nil, []byte("request")))
		if !bytes.Equal(receive(t, c), want) {
			t.Error("other bytes arrived than the stream made")
		}
		eventually(t, "the stream ends", func() bool { return n.ends.Load() == 1 })
	}
	var plain, encrypted numbering
	f(&plain, dial(t, start(t, Options{Handler: &handler{onFrame: plain.reply}})))
	s, config := startTLS(t, Options{Handler: &handler{onFrame: encrypted.reply}})
	f(&encrypted, tls.Client(dial(t, s), config))
}

func TestStreamEndsWithItsConnection(t *testing.T) {
	var n numbering
	c := dial(t, start(t, Options{Handler: &handler{onFrame: n.reply}}))
	send(t, c, appendFrame(nil, []byte("request")))
	eventually(t, "the stream begins", func() bool { return n.pieces.Load() > 0 })
	must(t, c.Close())
	eventually(t, "the stream ends", func() bool { return n.ends.Load() == 1 })
	if n.pieces.Load() == 2*holeBytes/holePiece {
		t.Error("all pieces were made for a peer that read none")
	}
}
