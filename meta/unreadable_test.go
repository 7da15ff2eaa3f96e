package meta

import (
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// touchy is a counter that panics at an empty command.
type touchy struct{ counter }

func (m *touchy) Apply(command []byte) ([]byte, error) {
	if len(command) == 0 {
		panic("empty command")
	}
	return m.counter.Apply(command)
}

// logWith returns the options of node 1 with a log in which entry 3 holds data, between commands that add 1 and 2.
func logWith(t *testing.T, data []byte, voters ...uint64) Options {
	t.Helper()
	o := testOptions(vfs.NewMem(), &touchy{})
	o.EnsureDefaults()
	first := firstSnapshot(1)
	first.ConfState.Voters = voters
	var entries []*raftpb.Entry
	for i, data := range [][]byte{appendPayload(nil, 1, 0, number(1)), data, appendPayload(nil, 1, 0, number(2))} {
		entries = append(entries, &raftpb.Entry{Index: new(uint64(i + 2)), Term: first.Term, Data: data})
	}
	if err := editStore(&o, func(s *store) error {
		state, err := encodeState(o.Machines)
		return errors.Join(err, s.bootstrap(identity{nodeID: 1, clusterID: newClusterID()}, first, state),
			s.append(&raftpb.HardState{Term: first.Term, Commit: new(uint64(4))}, entries, 1))
	}); err != nil {
		t.Fatal(err)
	}
	return o
}

func TestUnreadableEntryCanBeSkipped(t *testing.T) {
	f := func(name string, data []byte) {
		t.Helper()
		o := logWith(t, data, raftID(1))
		if _, err := SkipEntry(t.Context(), o, 2, true); err == nil {
			t.Errorf("%s: a good entry was skipped", name)
		}
		for _, apply := range []bool{false, true} {
			if _, err := Open(t.Context(), o); err == nil || !strings.Contains(err.Error(), "--skip-entry 3 ") {
				t.Fatalf("%s: open: %v", name, err)
			}
			if _, err := SkipEntry(t.Context(), o, 3, apply); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		n := mustOpen(t, o)
		defer n.Close()
		if sum := mustPropose(t, n, 4); sum != 7 {
			t.Errorf("%s: sum %d, want 7", name, sum)
		}
	}
	f("short payload", []byte{1})
	f("unknown machine", appendPayload(nil, 9, 0, number(8)))
	f("unreadable command", appendPayload(nil, 1, 0, []byte("x")))
	f("panic", appendPayload(nil, 1, 0, nil))
}

func TestOneOfSeveralVotersSkipsNothing(t *testing.T) {
	o := logWith(t, []byte{1}, raftID(1), raftID(2), raftID(3))
	if _, err := SkipEntry(t.Context(), o, 3, true); err == nil || !strings.Contains(err.Error(), "not the only voter") {
		t.Errorf("error %v", err)
	}
}
