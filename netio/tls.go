package netio

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"time"

	"millrace/perf"
)

// After the handshake (tls_handshake.go), crypto/tls runs on the event loop over a memoryConn, and never touches the socket.
// tlsLayer moves the ciphertext between the two, through buffers that all connections of the loop share. See layer for its
// contract. The poller reports only input that reaches the kernel, so a read that leaves plaintext behind sets socket.readable itself.

const (
	recordHeadBytes = 5
	recordBytesMax  = recordHeadBytes + 16<<10 + 2048 // RFC 5246, 6.2.3

	// cipherChunkBytes is how much is encrypted for one write, or read for decryption, and so roughly the most that a
	// connection buffers when the socket is full. Including record overhead, it just fits four 64 KiB TCP segments.
	cipherChunkBytes = 240 << 10
	// controlBytesMax limits input that yields no plaintext, and unsent replies to key updates.
	controlBytesMax = 2 * recordBytesMax
)

var errControlFlood = errors.New("too many TLS control messages")

// PeerCertificate returns the client's verified certificate, or nil if it presented none.
func (c *Conn) PeerCertificate() *x509.Certificate { return c.certificate }

func (l *Loop) ensureCipherBuffers() {
	if l.cipherIn == nil {
		l.cipherIn = make([]byte, cipherChunkBytes)
		l.cipherOut = make([]byte, cipherChunkBytes+1024)
	}
}

// tlsLayer runs an established TLS session on the event loop.
type tlsLayer struct {
	socket *socket
	loop   *Loop
	conn   *tls.Conn
	memory memoryConn

	decrypted bool // conn may hold plaintext
	unusable  int  // bytes read since the last plaintext

	unsent    *perf.Buffer // ciphertext that the kernel had no room for
	uncounted int          // plaintext bytes that are encrypted but that write has not reported yet
}

// read decrypts into p, and sends what crypto/tls writes in return. A close_notify alert counts as the peer's FIN.
func (t *tlsLayer) read(p []byte) (int, error) {
	t.memory.out = t.loop.cipherOut[:0]
	peer := t.socket.peer
	n, err := t.decrypt(p)
	if len(t.memory.out) > 0 { // an alert, or the answer to a key update
		_ = t.send() // the poller reports a broken socket
		if t.unsentBytes() > t.uncounted+controlBytesMax {
			err = errControlFlood
		}
	}

	switch {
	case n > 0 && (err == io.EOF || t.socket.peer.eof()):
		// Report EOF in a separate read, as the kernel does, because a layer above may still be holding these bytes.
		t.socket.peer = peer
		t.socket.readable = true
		t.decrypted = true
	case err == io.EOF:
		t.socket.readable = false
		t.socket.peer = t.socket.peer.afterEOF()
	case err != nil:
		return 0, err
	case t.decrypted:
		t.socket.readable = true
	}
	return n, nil
}

// decrypt fills p with plaintext until it is full or the kernel has no more input. It leaves no ciphertext in the shared buffer.
// It fails with errControlFlood if too much input yields no plaintext.
func (t *tlsLayer) decrypt(p []byte) (total int, _ error) {
	m := &t.memory
	for total < len(p) {
		if len(m.in) == 0 && !t.decrypted {
			if t.unusable > controlBytesMax {
				return 0, errControlFlood
			}
			if !t.socket.readable {
				break
			}

			// The buffer is shared, so read only what crypto/tls will consume before p is full: the rest of the
			// current record, and as much as p holds besides that record.
			want := m.missing + max(0, len(p)-total-m.size)
			n, err := t.socket.readKernel(t.loop.cipherIn[:min(want, cipherChunkBytes)])
			if n == 0 {
				if total > 0 { // deliver it; the poller reports a broken socket
					break
				}
				return 0, err
			}
			m.in = t.loop.cipherIn[:n]
		}

		before := len(m.in)
		n, err := t.conn.Read(p[total:])
		total += n
		t.decrypted = total == len(p)
		t.unusable += before - len(m.in)
		if n > 0 {
			t.unusable = 0
		}
		if err != nil && err != (wouldBlock{}) {
			return total, err
		}
	}
	return total, nil
}

// write encrypts one chunk of p, and no more until all of that is reported as written. It holds back one byte of the count for
// each byte of unsent ciphertext, so that the caller keeps calling until all is sent.
func (t *tlsLayer) write(p []byte) (int, error) {
	t.memory.out = t.loop.cipherOut[:0]
	var err error
	if t.uncounted == 0 {
		t.uncounted, err = t.conn.Write(p[:min(len(p), cipherChunkBytes)])
		if err != nil {
			return 0, err
		}
	}

	err = t.send()
	if err != nil || !t.socket.writable {
		return 0, err
	}

	n := min(max(0, t.uncounted-t.unsentBytes()), len(p))
	t.uncounted -= n
	return n, nil
}

// send writes the leftover ciphertext and then memory.out to the kernel, and keeps what does not fit. That rest is copied, since
// memory.out may lie in the loop's shared buffer. Bytes in unsent are copied again only if some were written, or more are added.
func (t *tlsLayer) send() error {
	out := t.memory.out
	t.memory.out = nil
	if t.unsent != nil {
		if len(out) > 0 {
			t.keep(t.unsent.B, out)
		}
		out = t.unsent.B
	}
	if len(out) == 0 {
		return nil
	}

	n, err := t.socket.writeKernel(out)
	if n > 0 || t.unsent == nil {
		t.keep(out[n:], nil)
	}
	return err
}

// keep replaces unsent with a copy of a and b.
func (t *tlsLayer) keep(a, b []byte) {
	old := t.unsent
	t.unsent = nil
	if n := len(a) + len(b); n > 0 {
		t.unsent = t.loop.server.options.Pool.Get(n)
		t.unsent.B = append(append(t.unsent.B, a...), b...)
	}
	old.Release()
}

func (t *tlsLayer) unsentBytes() int {
	if t.unsent == nil {
		return 0
	}
	return len(t.unsent.B)
}

// end sends close_notify, unless it would have to wait behind unsent ciphertext or the connection is broken.
func (t *tlsLayer) end() {
	t.memory.out = t.loop.cipherOut[:0]
	if t.unsent == nil && !t.socket.peer.broken() && t.conn.CloseWrite() == nil {
		_ = t.send() // the connection ends either way
	}
	t.keep(nil, nil)
}

// memoryConn is the net.Conn below crypto/tls. It hands out one record at a time, which keeps the input buffer of
// crypto/tls at the size of one record, half of what it grows to otherwise.
type memoryConn struct {
	in, out []byte
	wait    func() bool // during the handshake: blocks until in has bytes, or returns false

	head          [recordHeadBytes]byte
	headLength    int
	size, missing int // of the current record's body; 0 until its head is complete
}

// Read implements net.Conn. It copies from in, but not beyond the end of the current record, whose head it parses on the way.
// Without input it blocks in wait during the handshake, and returns wouldBlock afterwards.
func (m *memoryConn) Read(p []byte) (n int, _ error) {
	if len(m.in) == 0 && (m.wait == nil || !m.wait()) {
		return 0, wouldBlock{}
	}

	available := m.in[:min(len(m.in), len(p))]
	if m.missing == 0 {
		n = copy(m.head[m.headLength:], available)
		m.headLength += n
		if m.headLength == recordHeadBytes {
			m.headLength = 0
			m.size = recordSize(m.head[:])
			m.missing = m.size
		}
	}

	body := min(m.missing, len(available)-n)
	m.missing -= body
	if m.missing == 0 {
		m.size = 0
	}

	n = copy(p, available[:n+body])
	m.in = m.in[n:]
	if len(m.in) == 0 {
		m.in = nil
	}
	return n, nil
}

func recordSize(head []byte) int { return int(head[3])<<8 | int(head[4]) }

// Write implements net.Conn.
func (m *memoryConn) Write(p []byte) (int, error) {
	m.out = append(m.out, p...)
	return len(p), nil
}

func (*memoryConn) Close() error                     { return nil }
func (*memoryConn) LocalAddr() net.Addr              { return nil }
func (*memoryConn) RemoteAddr() net.Addr             { return nil }
func (*memoryConn) SetDeadline(time.Time) error      { return nil }
func (*memoryConn) SetReadDeadline(time.Time) error  { return nil }
func (*memoryConn) SetWriteDeadline(time.Time) error { return nil }

// wouldBlock is a temporary error, after which crypto/tls resumes where it stopped, even within a record.
type wouldBlock struct{}

func (wouldBlock) Error() string   { return "no input yet" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }
