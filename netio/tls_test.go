package netio

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"io"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/access/certs/certstest"
)

func startTLS(t testing.TB, o Options) (*Server, *tls.Config) {
	ca := certstest.New(t)
	o.Listeners = tlsListener(ca.Server())
	setDefault(&o.HandshakeTimeout, 5*time.Minute)
	return start(t, o), ca.ClientConfig()
}

func tlsListener(pair tls.Certificate) []Listener {
	return []Listener{{Name: "SSL", Address: "127.0.0.1:0",
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}}}
}

func echoes(t testing.TB, c net.Conn, size int) {
	t.Helper()
	payload := bytes.Repeat([]byte{7}, size)
	send(t, c, appendFrame(nil, payload))
	if !bytes.Equal(receive(t, c), payload) {
		t.Fatal("wrong echo")
	}
}

// cutConn writes in random pieces.
type cutConn struct {
	net.Conn
	bytesMax int
}

func (c cutConn) Write(p []byte) (total int, err error) {
	for n := 0; total < len(p) && err == nil; total += n {
		n, err = c.Conn.Write(p[total:min(len(p), total+1+mathrand.IntN(c.bytesMax))])
	}
	return total, err
}

// Several connections share the loop's buffers, write in odd pieces, and read only once the server is blocked.
func TestTLSStreamsSurviveCutsAndBackpressure(t *testing.T) {
	s, config := startTLS(t, Options{Loops: 1, OutboundBytesMax: 64 << 10})
	var stream []byte
	for i := range 300 {
		payload := make([]byte, 1+mathrand.IntN(1<<(i%20)))
		rand.Read(payload)
		stream = appendFrame(stream, payload)
	}
	var conns []*tls.Conn
	for i := range 4 {
		config = config.Clone()
		config.MaxVersion = tls.VersionTLS12 + uint16(i%2)
		c := tls.Client(cutConn{dial(t, s), 20_000}, config)
		conns = append(conns, c)
		go func() {
			_, _ = cutConn{c, 4000 << (2 * i)}.Write(stream)
			_ = c.CloseWrite()
		}()
	}
	eventually(t, "backpressure", func() bool { return s.metrics.PausesOutbound.Load() >= 4 })
	for _, c := range conns {
		if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, stream) {
			t.Fatalf("got %d of %d bytes: %v", len(got), len(stream), err)
		}
	}
	balanced(t, s)
}

// The layer relies on crypto/tls resuming after a temporary error, which it does not document.
func TestTLSResumesAtEveryByte(t *testing.T) {
	s, config := startTLS(t, Options{})
	transport := &struct{ net.Conn }{cutConn{dial(t, s), 1}}
	c := tls.Client(transport, config)
	must(t, c.Handshake())
	want := appendFrame(nil, []byte("resumed"))
	send(t, c, want)
	must(t, c.CloseWrite())
	records, err := io.ReadAll(transport)
	must(t, err)
	memory := &memoryConn{}
	transport.Conn = memory
	var got []byte
	for i := range records {
		memory.in = records[i : i+1]
		buf := make([]byte, 100)
		var n int
		n, err = c.Read(buf)
		got = append(got, buf[:n]...)
	}
	if !bytes.Equal(got, want) || err != io.EOF {
		t.Fatalf("got %q and %v, want the frame and close_notify", got, err)
	}
}

func TestTLSDamagedRecordClosesConnection(t *testing.T) {
	s, config := startTLS(t, Options{})
	raw := dial(t, s)
	c := tls.Client(raw, config)
	echoes(t, c, 10)
	send(t, raw, append([]byte{23, 3, 3, 0, 40}, make([]byte, 40)...))
	if _, err := readFrame(c); err == nil || !strings.Contains(err.Error(), "bad record MAC") {
		t.Fatal(err)
	}
	balanced(t, s)
}

func clientHello(config *tls.Config) []byte {
	memory := &memoryConn{}
	_ = tls.Client(memory, config).Handshake()
	return memory.out
}

func TestS30SilentTLSClientIsClosed(t *testing.T) {
	unseen := func(*Conn) { t.Error("the handler saw a connection without a handshake") }
	s, config := startTLS(t, Options{HandshakeTimeout: 50 * time.Millisecond, Handler: &handler{onOpen: unseen, onClose: unseen}})
	hello := clientHello(config)
	for _, n := range []int{0, 3, len(hello)} {
		c := dial(t, s)
		_, _ = c.Write(hello[:n])
		if _, err := io.ReadAll(c); os.IsTimeout(err) {
			t.Fatal(err)
		}
	}
	eventually(t, "three failures", func() bool { return s.metrics.Closed(CauseTLS) == 3 && s.metrics.HandshakesOpen.Load() == 0 })
}

func TestUnixListenerAndFrameLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("d", 120), "admin.sock")
	must(t, os.Mkdir(filepath.Dir(path), 0o700))
	start(t, Options{Listeners: []Listener{{Name: "LOCAL", Unix: true, Address: path}}, ConnectionsMaxPerAddress: -1,
		Handler: &handler{onOpen: func(c *Conn) {
			if uid, ok := c.PeerUID(); !ok || int(uid) != os.Geteuid() {
				t.Errorf("uid %d, %v", uid, ok)
			}
			c.SetFrameBytesMax(10)
		}}})
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatal(info, err)
	}
	c, err := DialUnix(t.Context(), path)
	must(t, err)
	defer c.Close()
	echoes(t, c, 10)
	send(t, c, appendFrame(nil, make([]byte, 11)))
	closedByPeer(t, c)
}
