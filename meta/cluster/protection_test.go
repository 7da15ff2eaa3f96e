package cluster

import (
	"fmt"
	"testing"

	"millrace/meta/config"
)

func TestClusterEnforcesWhatAMajorityDeclaredUntilNobodyDoes(t *testing.T) {
	const acls = config.ProtectACLs
	m, runs := NewMachine(), byte(0)
	apply := func(c Command) {
		t.Helper()
		if _, err := m.Apply(c.AppendCommand(nil)); err != nil {
			t.Fatal(err)
		}
		if err := m.Restore(appendImage(nil, m.Image())); err != nil {
			t.Fatal(err)
		}
	}
	register := func(id int32) {
		runs++
		c := RegisterMember{
			RegisterBroker: RegisterBroker{ClusterID: "c", NodeID: id, Incarnation: [16]byte{runs}},
			LevelMax:       LevelEnforced,
		}
		if b := m.Image().Broker(id); b != nil {
			c.PreviousEpoch = b.Epoch
		}
		apply(c)
	}
	f := func(id int32, enforces, waived config.Protection, wantRefused string) {
		t.Helper()
		register(id)
		apply(DeclareProtection{m.Image().Broker(id).Session(), enforces, waived})
		var refused []int32
		for _, b := range m.Image().Brokers() {
			if m.Image().Missing(b.NodeID, 0) != 0 {
				refused = append(refused, b.NodeID)
			}
		}
		if fmt.Sprint(refused) != wantRefused {
			t.Errorf("an open start is refused to %v, want %s", refused, wantRefused)
		}
	}
	for id := range int32(3) {
		register(id + 1)
	}
	f(1, config.BeingClosed, 0, "[]")
	f(2, config.BeingClosed, 0, "[]")
	f(1, acls, 0, "[]")
	f(2, acls, 0, "[1 2 3]")
	f(3, 0, acls, "[1 2]")
	f(3, 0, 0, "[1 2]")
	f(3, acls, 0, "[1 2 3]")
	f(1, 0, acls, "[2 3]")
	f(2, 0, acls, "[3]")
	f(3, 0, acls, "[]")
	f(1, acls, 0, "[]")
	f(2, acls, 0, "[1 2 3]")
	f(2, 0, acls, "[1 3]")
	apply(UnregisterBroker{1})
	f(3, 0, 0, "[]")
}

func TestGaps(t *testing.T) {
	f := func(first, second config.Protection, want string) {
		t.Helper()
		if got := fmt.Sprint(Gaps(map[int32]config.Protection{1: first, 2: second})); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	const open = "logins or ACLs on every listener"
	f(0, 0, "map[]")
	f(config.ProtectACLs, config.ProtectACLs, "map[]")
	f(config.ProtectACLs, config.ProtectKafka, "map[1:logins 2:ACLs (authorizer.class.name)]")
	f(config.ProtectKafka|config.ProtectEveryListener, config.ProtectKafka, "map[2:"+open+"]")
	f(config.BeingClosed, 0, "map[1:"+open+" 2:"+open+"]")
}
