package peer

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func listen(t *testing.T) net.Listener {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	return l
}

// testNode echoes the frames of Discovery and Raft. Its log may be read after Close.
type testNode struct {
	*Network
	address string
	log     bytes.Buffer
}

func start(t *testing.T, secret string, identity Identity) *testNode {
	return startOn(t, listen(t), secret, identity)
}

func startOn(t *testing.T, l net.Listener, secret string, identity Identity) *testNode {
	n := &testNode{address: l.Addr().String()}
	n.Network = New(Options{Listener: l, Secret: []byte(secret), Logger: slog.New(slog.NewTextHandler(&n.log, nil))})
	t.Cleanup(func() { n.Close() })
	n.SetIdentity(identity)
	n.Handle(Discovery, echo)
	n.Handle(Raft, echo)
	return n
}

func echo(c *Conn) {
	buf, err := c.Receive(nil)
	for err == nil && c.Send(buf) == nil {
		buf, err = c.Receive(buf)
	}
}

func selfLink(t *testing.T, service Service) *Conn {
	n := start(t, "", Identity{})
	return must(n.Dial(t.Context(), n.address, service))
}

func TestHandshake(t *testing.T) {
	x := Identity{ClusterID: "x", Recovery: 1, NodeID: -1, Member: 1 << 63}
	f := func(ownSecret, remoteSecret string, remote Identity, service Service, want error) {
		t.Helper()
		c, err := start(t, ownSecret, x).Dial(t.Context(), start(t, remoteSecret, remote).address, service)
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		} else if err == nil && (c.Remote() != remote || c.Self()) {
			t.Errorf("the remote is %+v and Self is %v, want %+v and false", c.Remote(), c.Self(), remote)
		}
	}

	f("", "", x, Raft, nil)
	f("a", "a", x, Raft, nil)
	f("a", "b", x, Discovery, ErrSecret)
	f("a", "", x, Discovery, ErrSecret)
	f("", "a", x, Discovery, ErrSecret)
	f("a", "a", Identity{ClusterID: "y"}, Discovery, nil)
	f("a", "a", Identity{ClusterID: "y", Recovery: 1}, Raft, ErrOtherCluster)
	f("a", "a", Identity{ClusterID: "x", Recovery: 2}, Raft, ErrOtherCluster)
	f("a", "a", Identity{}, Raft, ErrNotServed)
	f("a", "a", x, Query, ErrNotServed)
	if !selfLink(t, Raft).Self() {
		t.Error("a node does not recognize itself")
	}
}

func TestWrongPort(t *testing.T) {
	n := start(t, "", Identity{})
	f := func(ctx context.Context, address string, want error) {
		t.Helper()
		if _, err := n.Dial(ctx, address, Discovery); !errors.Is(err, want) || !strings.Contains(err.Error(), address) {
			t.Errorf("got %v, want %v with the address", err, want)
		}
		if got := n.Refuses(t.Context(), address); got != (want == ErrRefused) {
			t.Errorf("Refuses is %v for an address whose dial fails with %v", got, want)
		}
	}
	answering := func(answer string) string {
		l := listen(t)
		go func() {
			c := must(l.Accept())
			c.Read(make([]byte, 100))
			c.Write([]byte(answer))
			c.Close()
		}()
		return l.Addr().String()
	}

	web := httptest.NewServer(nil)
	defer web.Close()
	f(t.Context(), web.Listener.Addr().String(), ErrNotPeer)
	f(t.Context(), answering(""), ErrNotPeer)
	f(t.Context(), answering(magic+strings.Repeat("\x09", 35)), ErrVersion)
	f(t.Context(), selfLink(t, Raft).LocalAddr().String(), ErrRefused) // a port that is ours and does not listen
	short, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	f(short, listen(t).Addr().String(), context.DeadlineExceeded)
}

// distantListener makes its loopback connections look as if they came from another host.
type (
	distantListener struct{ net.Listener }
	distantConn     struct{ net.Conn }
)

func (l distantListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return distantConn{c}, err
}

func (distantConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

func TestOtherHostsNeedASecretAndAreLoggedOnce(t *testing.T) {
	n := startOn(t, distantListener{listen(t)}, "", Identity{})
	for range 20 {
		if _, err := n.Dial(t.Context(), n.address, Discovery); err == nil {
			t.Fatal("a link from another host was accepted without a secret")
		}
	}
	n.Close()
	if log := n.log.String(); strings.Count(log, "millrace cluster secret") != 1 {
		t.Errorf("want the remedy once in the log, got: %s", log)
	}
}

func TestHandshakesOfManyNodesAreNotDropped(t *testing.T) {
	var n Network
	begin := func(host byte) *Conn { return n.beginHandshake(&Conn{host: string(rune(host))}) }
	for i := range handshakesTotalMax {
		if begin(byte(i%100)) != nil {
			t.Fatalf("handshake %d drops another", i)
		}
	}
	if dropped := begin(200); dropped != n.handshakes[0] {
		t.Error("the total is not limited")
	}
}

func TestIdleConnectionsNeitherLockOutNorLog(t *testing.T) {
	n := start(t, "a", Identity{})
	before := must(n.Dial(t.Context(), n.address, Raft))
	n.Refuses(t.Context(), n.address)
	for range handshakesMax + 20 {
		defer must(net.Dial("tcp", n.address)).Close()
	}
	must(n.Dial(t.Context(), n.address, Raft))

	before.Send()
	must(before.Receive(nil))

	n.mu.Lock()
	open := len(n.conns)
	n.mu.Unlock()
	n.Close()
	if open > handshakesMax+4 || n.log.Len() > 0 {
		t.Errorf("got %d connections and the log %q, want at most %d and no log", open, &n.log, handshakesMax+4)
	}
	if _, err := before.Receive(nil); err == nil {
		t.Error("a dialed link outlives Close")
	}
}

func randomFile(t *testing.T, size int) (fd int, content []byte) {
	content = make([]byte, size)
	rand.Read(content)
	file := must(os.Create(filepath.Join(t.TempDir(), "segment")))
	t.Cleanup(func() { file.Close() })
	must(file.Write(content))
	return int(file.Fd()), content
}

func TestConcurrentFramesArriveWhole(t *testing.T) {
	c := selfLink(t, Raft)
	fd, content := randomFile(t, growBytes+99_999)
	sizes := []int{0, 3, readAheadBytes, 100_000, len(content)}

	var senders sync.WaitGroup
	defer senders.Wait()
	for _, size := range sizes {
		a, b := size/9, size-size/9
		senders.Go(func() { c.Send(content[:a], nil, content[a:size]) })
		senders.Go(func() {
			c.SendParts([]Part{{Bytes: content[:a]}, {FD: fd, Position: int64(a), Length: int64(b - a)}, {Bytes: content[b:size]}})
		})
	}

	seen := map[int]int{}
	for range 2 * len(sizes) {
		if frame := must(c.Receive(nil)); bytes.HasPrefix(content, frame) {
			seen[len(frame)]++
		}
	}
	for _, size := range sizes {
		if seen[size] != 2 {
			t.Errorf("%d good frames of %d bytes, want 2", seen[size], size)
		}
	}

	if err := c.SendParts([]Part{{FD: fd, Position: int64(len(content)), Length: 1}}); !errors.Is(err, io.ErrUnexpectedEOF) ||
		c.Send() == nil {
		t.Errorf("a range beyond the file must end the link: %v", err)
	}
}

func TestFramesDoNotAllocate(t *testing.T) {
	c := selfLink(t, Raft)
	fd, buf := randomFile(t, 10_000)
	if n := testing.AllocsPerRun(100, func() {
		c.Send(buf[:10], buf[10:])
		must(c.Receive(buf))
		c.SendParts([]Part{{Bytes: buf[:10]}, {FD: fd, Length: 5000}})
		must(c.Receive(buf))
	}); n != 0 {
		t.Errorf("%v allocations for two frames, want 0", n)
	}
}

func TestFrameLimits(t *testing.T) {
	c := selfLink(t, Discovery)
	if err := c.Send(make([]byte, discoveryFrameBytesMax+1)); !errors.Is(err, ErrFrameSize) {
		t.Errorf("a frame above the limit: got %v, want %v", err, ErrFrameSize)
	}

	n := start(t, "", Identity{})
	n.Handle(Query, func(c *Conn) { c.socket.Write([]byte("\x7f\xff\xff\xffshort")) })
	buf, err := must(n.Dial(t.Context(), n.address, Query)).Receive(nil)
	if !errors.Is(err, io.ErrUnexpectedEOF) || cap(buf) > 2*growBytes {
		t.Errorf("a false length cost %d bytes: %v", cap(buf), err)
	}
}

func TestSecretFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if err := WriteSecret(path); err != nil || must(os.Stat(path)).Mode() != 0o600 {
		t.Fatalf("got %v and the mode %v, want no error and 0600", err, must(os.Stat(path)).Mode())
	}

	secret := string(must(ReadSecret(path)))
	if err := WriteSecret(path); !errors.Is(err, fs.ErrExist) || string(must(ReadSecret(path))) != secret {
		t.Fatalf("overwritten: %v", err)
	}

	f := func(text, want string) {
		t.Helper()
		os.WriteFile(path, []byte(text), 0o600)
		if got, err := ReadSecret(path); string(got) != want || (err != nil) != (want == "") {
			t.Errorf("the file %.40q gave %q and %v, want %q", text, got, err, want)
		}
	}
	f(secret, secret)
	f("\ufeff\r\n "+secret+"\r\n\r\n", secret)
	f("", "")
	f("short"+strings.Repeat("\n", 20), "")
	f(strings.Repeat(secret, 100), "")
}
