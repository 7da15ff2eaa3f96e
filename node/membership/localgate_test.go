package membership

import (
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// asUser runs f on a thread whose new sockets belong to uid. The thread ends with its goroutine.
func asUser(uid int, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread()
		_ = unix.Setfsuid(uid) // the test fails without it
		f()
	}()
	<-done
}

func TestLocalGateAdmitsOnlyTheUsersOfNodes(t *testing.T) {
	const nodeUser, stranger = 4711, 4712
	if os.Geteuid() != 0 || os.Chown(t.TempDir(), stranger, stranger) != nil {
		t.Skip("needs root")
	}
	listen := func(uid int, address string) (l net.Listener) {
		var err error
		asUser(uid, func() { l, err = net.Listen("tcp", address) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	peer := listen(nodeUser, "127.0.0.1:0").Addr().String()
	if l, err := net.Listen("tcp", "127.0.0.2:"+portOf(peer)); err == nil { // same port, but not a peer's address
		l.Close()
		listen(stranger, l.Addr().String())
	}
	refusals := make(chan error, 10)
	gate := localGate{TCPListener: listen(0, "127.0.0.1:0").(*net.TCPListener), peers: func() []string { return []string{peer} },
		refused: func(_ net.Addr, reason error) { refusals <- reason }}
	dial := func(uid int) (c net.Conn) {
		var err error
		asUser(uid, func() { c, err = net.Dial("tcp", gate.Addr().String()) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	dial(stranger).Close() // before Accept, so that its socket has no owner
	refused := dial(stranger)
	for _, uid := range []int{nodeUser, 0} {
		want := dial(uid).LocalAddr().String()
		c, err := gate.Accept()
		if err != nil || c.RemoteAddr().String() != want {
			t.Fatalf("the next link is not that of user %d: %v", uid, err)
		}
		c.Close()
	}
	_, err := refused.Read(make([]byte, 1))
	if err != io.EOF || len(refusals) != 1 || !strings.Contains((<-refusals).Error(), "user 4712") {
		t.Errorf("the stranger is not closed and reported once: %v", err)
	}
}
