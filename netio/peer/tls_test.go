package peer

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// tappedListener shows tap all that its connections read.
type tappedListener struct {
	net.Listener
	tap func([]byte)
}

type tappedConn struct {
	net.Conn
	tap func([]byte)
}

func (l tappedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return tappedConn{c, l.tap}, err
}

func (c tappedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.tap(p[:n])
	return n, err
}

func TestLinkWithSecretIsEncrypted(t *testing.T) {
	fd, content := randomFile(t, 5*batchBytes+7)
	n := startOn(t, tappedListener{listen(t), func(b []byte) {
		if bytes.Contains(b, content[:16]) {
			t.Error("a frame is readable on the wire")
		}
	}}, "a", Identity{NodeID: -1})
	c := must(n.Dial(t.Context(), n.address, Raft))

	c.SetReadDeadline(time.Now())
	if _, err := c.Receive(nil); !os.IsTimeout(err) {
		t.Fatalf("got %v, want a timeout", err)
	}
	c.SetReadDeadline(time.Time{})

	for _, size := range []int{0, 100, batchBytes - prefixBytes, len(content)} {
		a, b := size/9, size-size/9
		c.Send(content[:a], nil, content[a:size])
		first := must(c.Receive(nil))
		c.SendParts([]Part{{Bytes: content[:a]}, {FD: fd, Position: int64(a), Length: int64(b - a)}, {Bytes: content[b:size]}})
		if !bytes.Equal(first, content[:size]) || !bytes.Equal(must(c.Receive(nil)), first) {
			t.Errorf("a frame of %d bytes changed", size)
		}
	}

	if err := c.SendParts([]Part{{FD: fd, Position: int64(len(content)), Length: 1}}); !errors.Is(err, io.ErrUnexpectedEOF) ||
		c.Send() == nil {
		t.Errorf("a range beyond the file must end the link: %v", err)
	}
}

func TestAlteredGreetingIsNoticed(t *testing.T) {
	n := startOn(t, tappedListener{listen(t), func(b []byte) {
		if bytes.HasPrefix(b, []byte(magic)) {
			b[len(magic)+1] = version + 1
		}
	}}, "a", Identity{})
	if _, err := n.Dial(t.Context(), n.address, Raft); !errors.Is(err, ErrSecret) {
		t.Fatalf("got %v, want %v", err, ErrSecret)
	}
}

func TestOlderPeerIsRefusedWithTheStepToTake(t *testing.T) {
	older := listen(t)
	defer older.Close()
	go func() {
		c := must(older.Accept())
		defer c.Close()
		c.Write(append(append([]byte(magic), 1, version-1, 1), make([]byte, challengeBytes)...))
		io.Copy(io.Discard, c)
	}()

	n := New(Options{Secret: []byte("a")})
	defer n.Close()
	_, err := n.Dial(t.Context(), older.Addr().String(), Raft)
	if !errors.Is(err, ErrVersion) || !strings.Contains(err.Error(), "stop all nodes") {
		t.Fatalf("got %v, want %v with the step", err, ErrVersion)
	}
}

func TestCertificateMustFitClusterNodeAndLink(t *testing.T) {
	config := func(secret string, own, remote int32, transcript string) *tls.Config {
		return must(must(newAuthority([]byte(secret))).config(Identity{NodeID: own}, Identity{NodeID: remote}, []byte(transcript)))
	}
	f := func(client *tls.Config, want bool) {
		t.Helper()
		l := listen(t)
		client.InsecureSkipVerify, client.VerifyConnection = true, nil // leaves the decision to the acceptor
		dialed := must(net.Dial("tcp", l.Addr().String()))
		defer dialed.Close()
		go tls.Client(dialed, client).Handshake()
		accepted := must(l.Accept())
		defer accepted.Close()
		if err := tls.Server(accepted, config("a", 1, 2, "link")).Handshake(); (err == nil) != want {
			t.Errorf("the handshake ended with %v, want accepted = %v", err, want)
		}
	}
	f(config("a", 2, 1, "link"), true)
	f(config("b", 2, 1, "link"), false)
	f(config("a", 3, 1, "link"), false)
	f(config("a", 2, 1, "other"), false)
	f(&tls.Config{}, false)
}

func TestTrySendKeepsFramesWholeAndInOrderOnAFullSocket(t *testing.T) {
	for _, secret := range []string{"", "a"} {
		n := start(t, secret, Identity{})
		c := must(n.Dial(t.Context(), n.address, Raft))
		frame := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 30_000+i%7) }

		sent := 0
		for refused := 0; refused < 3; sent++ { // nobody reads the echoes, so the link fills up
			if !c.TrySend(frame(sent)) {
				refused++
			}
		}

		finished := make(chan error)
		go func() { finished <- c.Send(frame(sent)) }()
		for i := range sent + 1 {
			if !bytes.Equal(must(c.Receive(nil)), frame(i)) {
				t.Fatalf("frame %d of %d changed", i, sent)
			}
		}
		must(0, <-finished)

		c.Close()
		if c.TrySend(nil) || c.Send() == nil {
			t.Error("a closed link takes frames")
		}
	}
}

func TestPartsAroundTheRecordSizeKeepTheirOrder(t *testing.T) {
	n := start(t, "a", Identity{})
	c := must(n.Dial(t.Context(), n.address, Raft))
	defer c.Close()

	var buf []byte
	for _, size := range []int{recordBytes, recordBytes + 1, recordBytes + shortRecordBytes, batchBytes + 1} {
		parts := [][]byte{{1}, bytes.Repeat([]byte{2}, size), bytes.Repeat([]byte{3}, size), {4}, bytes.Repeat([]byte{5}, size)}
		must(0, c.Send(parts...))
		buf = must(c.Receive(buf))
		if !bytes.Equal(buf, bytes.Join(parts, nil)) {
			t.Errorf("a frame with parts of %d bytes has changed", size)
		}
	}
}

// startPlain starts a node that echoes the frames of every service, and may allow replication without TLS.
func startPlain(t *testing.T, l net.Listener, secret string, plain bool) *testNode {
	n := &testNode{address: l.Addr().String(), Network: New(Options{Listener: l, Secret: []byte(secret), PlainReplication: plain})}
	t.Cleanup(func() { n.Close() })
	for service := Discovery; service <= Relay; service++ {
		n.Handle(service, echo)
	}
	return n
}

func TestOnlyReplicationThatBothNodesAllowIsPlain(t *testing.T) {
	text := []byte("a record on the wire")
	f := func(dialerPlain, acceptorPlain bool, service Service, want bool) {
		t.Helper()
		var seen atomic.Bool
		acceptor := startPlain(t, tappedListener{listen(t), func(b []byte) {
			if bytes.Contains(b, text) {
				seen.Store(true)
			}
		}}, "a", acceptorPlain)
		dialer := startPlain(t, listen(t), "a", dialerPlain)

		c := must(dialer.Dial(t.Context(), acceptor.address, service))
		must(0, c.Send(text))
		if !bytes.Equal(must(c.Receive(nil)), text) || seen.Load() != want || c.Encrypted() == want {
			t.Errorf("%s: readable %v and encrypted %v, want an intact echo and readable %v", service, seen.Load(), c.Encrypted(), want)
		}
	}
	for service := Discovery; service <= Relay; service++ {
		f(true, true, service, service == Replication)
	}
	f(true, false, Replication, false)
	f(false, true, Replication, false)
}

func TestPlainReplicationStillNeedsTheSecret(t *testing.T) {
	acceptor := startPlain(t, listen(t), "a", true)
	if _, err := startPlain(t, listen(t), "b", true).Dial(t.Context(), acceptor.address, Replication); !errors.Is(err, ErrSecret) {
		t.Fatalf("got %v, want %v", err, ErrSecret)
	}
}

func TestAlteredIntroductionCannotTurnTLSOff(t *testing.T) {
	const options = len(magic) + 3 + challengeBytes + prefixBytes + introductionBytesMin - sha256.Size - 1 // its position in the stream
	position := 0
	acceptor := startPlain(t, tappedListener{listen(t), func(b []byte) {
		if at := options - position; at >= 0 && at < len(b) {
			b[at] |= optionPlain
		}
		position += len(b)
	}}, "a", true)
	if _, err := startPlain(t, listen(t), "a", false).Dial(t.Context(), acceptor.address, Replication); !errors.Is(err, ErrSecret) {
		t.Fatalf("got %v, want %v", err, ErrSecret)
	}
}
