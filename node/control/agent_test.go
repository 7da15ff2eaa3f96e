package control

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/membership"
	"millrace/node/rpc"
)

// member is a broker's control plane on real Raft and links, without partitions.
type member struct {
	*Agent
	end func() // stops it as if the process were killed
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	deadline := time.After(2 * time.Minute)
	for poll := time.Tick(5 * time.Millisecond); !cond(); {
		select {
		case <-poll:
		case <-deadline:
			t.Fatalf("never: %s", what)
		}
	}
}

// startMembers returns three voters that have leases.
func startMembers(t *testing.T, session time.Duration) (members []*member) {
	l := must(net.Listen("tcp", fmt.Sprintf("127.1.%d.%d:0", 1+os.Getpid()%250, 1+os.Getpid()/250%250)))
	list := []string{l.Addr().String()} // the founder's; the others join on free ports
	l.Close()
	for range 3 {
		members = append(members, startMember(t, config.Cluster{Addresses: list, Voters: 3, HeartbeatInterval: 50 * time.Millisecond,
			SessionTimeout: session, LeaderImbalanceCheck: time.Hour}))
	}
	for _, m := range members {
		eventually(t, "three live voters", func() bool {
			ready := 0
			for _, other := range m.o.Raft.Members() {
				if other.Voter && m.sees(other.NodeID) {
					ready++
				}
			}
			return ready == 3 && m.Leased()
		})
	}
	return members
}

func startMember(t *testing.T, c config.Cluster) *member {
	machine, log := cluster.NewMachine(), slog.New(slog.DiscardHandler)
	raft := must(membership.Start(t.Context(), membership.Options{Settings: &config.Broker{Cluster: c},
		Meta:       meta.Options{Dir: filepath.Join(t.TempDir(), "meta"), Sync: true, Machines: map[uint8]meta.Machine{1: machine}},
		CheckEmpty: func() error { return nil }, OnWait: func(error) {}, Logger: log}))
	id, client := raft.Meta.NodeID(), cluster.NewClient(raft.Meta, 1, machine)
	var session cluster.Session
	eventually(t, "registered", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		broker := cluster.RegisterBroker{ClusterID: raft.Meta.ClusterID(), NodeID: id}
		r, err := client.RegisterMember(ctx, cluster.RegisterMember{RegisterBroker: broker, LevelMax: cluster.LevelMax})
		session = cluster.Session{NodeID: id, Epoch: r.Epoch}
		return err == nil && r.Err() == nil
	})
	address := func(id int32) string {
		for _, m := range raft.Meta.Members() {
			if m.NodeID == id {
				return m.Address
			}
		}
		return ""
	}
	calls := rpc.New(rpc.Options{NodeID: id, Image: machine.Image})
	m := &member{Agent: New(Options{Session: session, Config: c, Raft: raft.Meta, Peers: raft.Network, RPC: calls, Client: client,
		Address: address, Traits: func() cluster.Traits { return cluster.Traits{} }, Logger: log})}
	m.end = sync.OnceFunc(func() {
		m.Close()
		calls.Close()
		raft.Close()
		raft.Meta.Close()
	})
	t.Cleanup(m.end)
	m.Start()
	return m
}

func (m *member) sees(nodeID int32) bool { return m.o.Client.Image().Live(nodeID) }

// The session lasts an hour, so only the refused ports can have these effects.
func TestRefusedPortsFenceABrokerAndEndALease(t *testing.T) {
	members := startMembers(t, time.Hour)
	survivor := members[2]
	members[0].end()
	eventually(t, "it is fenced", func() bool { return !survivor.sees(members[0].o.Session.NodeID) })
	eventually(t, "a majority keeps its leases", func() bool { return members[1].Leased() && survivor.Leased() })
	members[1].end()
	eventually(t, "the survivor has no lease", func() bool { return !survivor.Leased() })
}

func TestSilentBrokerLosesItsLeaseAndIsFenced(t *testing.T) {
	members := startMembers(t, time.Second)
	silent, other := members[2], members[1]
	if silent.o.Raft.IsLeader() {
		silent, other = other, silent
	}
	silent.Close() // its Raft node keeps running
	eventually(t, "it has no lease", func() bool { return !silent.Leased() })
	eventually(t, "it is fenced", func() bool {
		if silent.o.Raft.IsLeader() { // which would leave the cluster without a controller
			_ = silent.o.Raft.TransferLeadership(t.Context())
		}
		return !other.sees(silent.o.Session.NodeID)
	})
}

func TestHeartbeatOfAnOldBrokerEpochIsRefused(t *testing.T) {
	members := startMembers(t, time.Minute)
	current := members[1].o.Session
	eventually(t, "a controller takes the current epoch", func() bool {
		for _, m := range members {
			if m.takeHeartbeat(cluster.Session{NodeID: current.NodeID, Epoch: current.Epoch - 1}) == nil {
				t.Fatal("an old epoch was taken")
			}
			if m.takeHeartbeat(current) == nil {
				return true
			}
		}
		return false
	})
}
