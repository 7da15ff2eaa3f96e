package broker

import (
	"bytes"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/cmd/offline"
	"millrace/kafka/group/consumer"
	"millrace/meta"
	"millrace/meta/cluster"
)

// groupStep returns a command with one change of kind 7 to group "g": see docs/contributing/format.md.
func groupStep(step consumer.Change) []byte {
	return append(step.Append([]byte{1, 1, 7, 1, 'g', 1}), 0)
}

// sampleCommands returns a command that a state machine accepts and one that it refuses.
func sampleCommands(t *testing.T, machine uint8) (accepted, refused []byte) {
	t.Helper()
	switch machine {
	case offline.ClusterMachine:
		return cluster.AllocateProducerIDs{Count: 1}.AppendCommand(nil), cluster.AllocateProducerIDs{Count: -1}.AppendCommand(nil)
	case offline.GroupMachine:
		return groupStep(consumer.GroupEpoch{Epoch: 1}), groupStep(consumer.DeleteMember{MemberID: "nobody"})
	}
	t.Fatalf("machine %d needs sample commands", machine)
	return nil, nil
}

// withMetaNode runs f between a start and a stop of a node. Each start is a new term.
func withMetaNode(t *testing.T, fs vfs.FS, machine uint8, f func(n *meta.Node, state func() []byte)) {
	t.Helper()
	machines := offline.NewMachines()
	n, err := meta.Open(t.Context(), meta.Options{Dir: "meta", FS: fs, Sync: true, Machines: machines})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	f(n, func() []byte {
		_, state, err := n.Backup(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		return state
	})
}

func TestRefusedCommandStopsNoMachine(t *testing.T) {
	for machine := range offline.NewMachines() {
		accepted, refused := sampleCommands(t, machine)
		fs := vfs.NewMem()
		var want []byte
		withMetaNode(t, fs, machine, func(n *meta.Node, state func() []byte) {
			if result, err := n.Propose(t.Context(), machine, refused); err != nil || len(result) == 0 || result[0] == 0 {
				t.Fatalf("machine %d: result %q, error %v", machine, result, err)
			}
			if _, err := n.Propose(t.Context(), machine, accepted); err != nil {
				t.Fatalf("machine %d after a refusal: %v", machine, err)
			}
			want = state()
		})
		failOnOutput := func(line string) { t.Error(line) }
		if _, err := offline.RepairMeta(t.Context(), meta.Options{Dir: "meta", FS: fs}, false, failOnOutput); err != nil {
			t.Error(err)
		}
		withMetaNode(t, fs, machine, func(_ *meta.Node, state func() []byte) {
			if !bytes.Equal(state(), want) {
				t.Errorf("machine %d: the replay gives another state", machine)
			}
		})
	}
}

func TestLateCommandChangesNoMachine(t *testing.T) {
	for machine := range offline.NewMachines() {
		command, _ := sampleCommands(t, machine)
		fs := vfs.NewMem()
		var old uint64
		var before []byte
		withMetaNode(t, fs, machine, func(n *meta.Node, state func() []byte) { old, before = n.Term(), state() })
		withMetaNode(t, fs, machine, func(n *meta.Node, state func() []byte) {
			for _, term := range []uint64{old, 0, n.Term() + 1} {
				if _, err := n.ProposeIn(t.Context(), term, machine, command); !errors.Is(err, meta.ErrNotLeader) ||
					!bytes.Equal(state(), before) {
					t.Errorf("machine %d: a command of term %d counted in term %d: %v", machine, term, n.Term(), err)
				}
			}
		})
		withMetaNode(t, fs, machine, func(n *meta.Node, state func() []byte) {
			if !bytes.Equal(state(), before) {
				t.Errorf("machine %d: the replay applied a late command", machine)
			}
			if _, err := n.ProposeIn(t.Context(), n.Term(), machine, command); err != nil || bytes.Equal(state(), before) {
				t.Errorf("machine %d: a command of the current term did not count: %v", machine, err)
			}
		})
	}
}
