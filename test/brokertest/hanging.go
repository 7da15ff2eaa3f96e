package brokertest

import (
	"os"
	"path/filepath"
	"testing"
)

// HangTransaction leaves a one-record transaction open in partition 0 that the coordinator knows nothing about, by restarting
// the broker on a cluster state from before the transaction. All connections are lost, including the producer's.
func (b *Broker) HangTransaction(t testing.TB, topic Topic) *Transactor {
	t.Helper()
	x, state, saved := Dial(t, b.Addr).NewTransactor(topic), filepath.Join(b.DataDir, "meta"), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	b.Stop(t)
	must(os.CopyFS(saved, os.DirFS(state)))
	b.Restart(t)
	x.Conn = Dial(t, b.Addr)
	if x.Produce(12, "hanging") != ErrNone {
		t.Fatal("the transaction did not begin")
	}
	b.Stop(t)
	must(os.RemoveAll(state))
	must(os.RemoveAll(state + ".copy"))
	must(os.CopyFS(state, os.DirFS(saved)))
	b.Restart(t)
	return x
}
