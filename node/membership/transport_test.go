package membership

import (
	"strings"
	"testing"
	"time"

	"millrace/netio/peer"
)

func TestSnapshotIsDoneWhenASlowMemberHasIt(t *testing.T) {
	a, _ := startAgent(t.Context(), t)
	b, _ := startAgent(t.Context(), t, a.Address())
	f := func(bytes int, stall time.Duration) {
		t.Helper()
		resume, received, done := make(chan struct{}), make(chan int, 1), make(chan error, 1)
		b.Network.Handle(peer.Snapshot, func(c *peer.Conn) {
			select {
			case <-resume:
			case <-t.Context().Done():
			}
			total := -len(a.Address()) + 1
			for frame, _ := c.Receive(nil); len(frame) > 0; frame, _ = c.Receive(frame) {
				total += len(frame) - 1
			}
			received <- total
		})
		for _, m := range a.Meta.Members() {
			if m.Address == b.Address() {
				a.transport.SendSnapshot(m.ID, strings.NewReader(strings.Repeat("x", bytes)), func(err error) { done <- err })
			}
		}
		select {
		case err := <-done:
			t.Fatalf("%d bytes are done before they were read: %v", bytes, err)
		case <-time.After(stall):
		}
		close(resume)
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if got := <-received; got != bytes {
			t.Errorf("%d of %d bytes arrived", got, bytes)
		}
	}
	f(1000, 200*time.Millisecond)
	if !testing.Short() {
		f(64<<20, 11*time.Second)
	}
}
