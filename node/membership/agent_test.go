package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/internal/fields"
	"millrace/meta"
	"millrace/meta/config"
)

// register is a machine that holds its last command.
type register struct{ value atomic.Value }

func (r *register) Apply(command []byte) ([]byte, error) {
	r.value.Store(string(command))
	return nil, nil
}

func (r *register) View() io.WriterTo {
	value, _ := r.value.Load().(string)
	return fields.View(func(w *fields.Writer) { w.B = append(w.B, value...) })
}

func (r *register) Load(b []byte) (func(), error) {
	value := string(b)
	return func() { r.value.Store(value) }, nil
}

// startAgent starts a node on a free port. Without a list it founds a cluster.
func startAgent(ctx context.Context, t *testing.T, list ...string) (*Agent, *register) {
	t.Helper()
	if len(list) == 0 {
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.%d.%d:0", 2+os.Getpid()%250, 1+os.Getpid()/250%250))
		if err != nil {
			t.Fatal(err)
		}
		list = []string{l.Addr().String()}
		l.Close()
	}
	state := &register{}
	a, err := Start(ctx, Options{
		Settings:   &config.Broker{Cluster: config.Cluster{Addresses: list, Voters: 3}},
		Meta:       meta.Options{Dir: filepath.Join(t.TempDir(), "meta"), Sync: true, Machines: map[uint8]meta.Machine{1: state}},
		CheckEmpty: func() error { return nil }, OnWait: func(error) {}, Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); a.Meta.Close() })
	return a, state
}

func TestLargeStateTravelsAndRemovedNodesLearnIt(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a, _ := startAgent(ctx, t)
	b, _ := startAgent(ctx, t, a.Address())
	large := strings.Repeat("12345", pieceBytes/2)
	if _, err := b.Meta.Propose(ctx, 1, []byte(large)); err != nil {
		t.Fatal(err)
	}
	c, state := startAgent(ctx, t, b.Address())
	if state.value.Load() != large {
		t.Fatal("the new member has another state")
	}
	for _, step := range [][2]*Agent{{a, a}, {c, b}} {
		asked, gone := step[0], step[1]
		if err := asked.Meta.RemoveMember(ctx, gone.Meta.NodeID()); err != nil {
			t.Fatal(err)
		}
		select {
		case err := <-gone.Expelled():
			gone.Close()
			if !errors.Is(err, meta.ErrRemoved) {
				t.Error(err)
			}
		case <-ctx.Done():
			t.Fatal("the removed node goes on")
		}
	}
	if _, err := c.Meta.Propose(ctx, 1, nil); err != nil || len(c.Meta.Members()) != 1 {
		t.Errorf("members %v, %v", c.Meta.Members(), err)
	}
}
