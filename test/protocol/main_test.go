package protocol

import (
	"os"
	"sync"
	"testing"

	bt "millrace/test/brokertest"
)

// sharedBroker serves the cases that need no settings of their own: they use fresh topics and fresh connections.
type sharedBroker struct {
	mu     sync.Mutex
	dir    string
	broker *bt.Broker
}

// shared lives as long as the test binary; TestMain ends it.
var shared sharedBroker

func TestMain(m *testing.M) {
	code := m.Run()
	if shared.broker != nil {
		shared.broker.End()
		os.RemoveAll(shared.dir)
	}
	os.Exit(code)
}

// start returns the shared broker and a connection to it. A broker that died during an earlier case is restarted; the case that
// finds it dead at its end fails.
func start(t *testing.T) (*bt.Broker, *bt.Conn) {
	t.Helper()
	if bt.Outside() != "" {
		b := bt.Start(t, nil)
		return b, bt.Dial(t, b.Addr)
	}
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.broker == nil || !shared.broker.Alive() {
		if shared.dir == "" {
			dir, err := os.MkdirTemp("", "millrace-cases-")
			if err != nil {
				t.Fatal(err)
			}
			shared.dir = dir
		}
		b, err := bt.Launch(shared.dir, nil)
		if err != nil {
			t.Fatal(err)
		}
		shared.broker = b
	}
	b := shared.broker
	t.Cleanup(func() {
		if !b.Alive() {
			t.Errorf("the broker died:\n%s", b.LogTail(8000))
		}
	})
	return b, bt.Dial(t, b.Addr)
}
