package cluster

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"millrace/engine/model"
)

// memberCommands has every command of LevelCluster, with every field set.
func memberCommands() []Command {
	s, ids := Session{2, 3}, []model.ShardID{testShard, {Topic: testID(2), Partition: 300}}
	broker := RegisterBroker{"c", 2, "rack", [16]byte{9}, []Endpoint{{"PLAINTEXT", "host", 9092}}, testTime}
	return []Command{
		RegisterMember{broker, Traits{4, true, false}, LevelCluster, 3, true, ids, true},
		UpdateBroker{s, Traits{4, false, true}},
		UnregisterBroker{3},
		FenceBrokers{[]Session{s}, true},
		UnfenceBrokers{[]Session{s}},
		AlterISR{[]ISRChange{{testShard, 4, []Session{{5, 6}}, []int32{2}, 1}}},
		ResignReplicas{s, ids},
		PreferLeaders{ids},
		ElectLeaders{[]Election{{testShard, 4, s}}},
		ReassignPartitions{Reassignments: []Reassignment{{testShard, []int32{2, 1}}}, KeepFactor: true},
		RaiseLevel{3},
	}
}

// inTransition has a partition with every field of a transition set.
func inTransition(t testing.TB) *members {
	m := withPartition(t, 3, 1, 2, 3, 4)
	m.restart(4, false)
	m.do(FenceBrokers{m.sessions(3), true}, OK)
	m.do(reassignment(2, 3, 4), OK)
	m.do(PreferLeaders{[]model.ShardID{testShard}}, OK)
	m.do(UpdateBroker{m.sessions(1)[0], Traits{2, true, true}}, OK)
	return m
}

func TestGoldenBytes(t *testing.T) {
	datadriven.RunTest(t, "testdata/golden", func(t *testing.T, d *datadriven.TestData) string {
		if d.Cmd == "snapshot" {
			return fmt.Sprintf("%x", appendImage(nil, inTransition(t).Image()))
		}
		var out strings.Builder
		for _, c := range memberCommands() {
			fmt.Fprintf(&out, "%T %x\n", c, c.AppendCommand(nil))
		}
		return out.String()
	})
}

func TestMemberCommandsRoundTrip(t *testing.T) {
	if len(memberCommands()) != int(kindRaiseLevel-kindAlterQuotas) {
		t.Error("memberCommands lacks a command")
	}
	for _, c := range memberCommands() {
		encoded := c.AppendCommand(nil)
		if got, err := ParseCommand(encoded); err != nil || !reflect.DeepEqual(got, c) {
			t.Errorf("%#v reads back as %#v, %v", c, got, err)
		}
		for n := range encoded {
			if _, err := ParseCommand(encoded[:n]); err == nil {
				t.Errorf("%T is accepted when cut to %d bytes", c, n)
			}
		}
	}
}

func TestMemberSnapshotRoundTrips(t *testing.T) {
	m := inTransition(t)
	want, partition, snapshot := m.Image(), m.partition(), appendImage(nil, m.Image())
	if err := m.machine.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	if got := m.Image(); got.Level != want.Level || !reflect.DeepEqual(got.brokers, want.brokers) ||
		!reflect.DeepEqual(m.partition(), partition) {
		t.Errorf("restored %+v with %+v", got, m.partition())
	}
	for n := range snapshot {
		if m.machine.Restore(snapshot[:n]) == nil {
			t.Errorf("accepted when cut to %d bytes", n)
		}
	}
}

// FuzzMemberState checks that any command can be applied to any restorable state, and leaves a restorable state.
func FuzzMemberState(f *testing.F) {
	snapshot := appendImage(nil, inTransition(f).Image())
	for _, c := range memberCommands() {
		f.Add(snapshot, c.AppendCommand(nil))
	}
	f.Fuzz(func(t *testing.T, snapshot, command []byte) {
		m := NewMachine()
		if m.Restore(snapshot) != nil {
			return
		}
		before := m.Image()
		frozen := string(appendImage(nil, before))
		if _, err := m.Apply(command); err != nil {
			return
		}
		if frozen != string(appendImage(nil, before)) {
			t.Fatal("a published image changed")
		}
		if err := m.Restore(appendImage(nil, m.Image())); err != nil {
			t.Fatal(err)
		}
	})
}
