package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"millrace/meta"
	"millrace/meta/config"
	"millrace/netio/peer"
)

func TestLoopbackIsNotAdvertisedToOtherHosts(t *testing.T) {
	settings := config.Settings{"log.dirs": {Value: t.TempDir()}}
	f := func(want string) *config.Broker {
		t.Helper()
		s, err := config.ParseMember(settings)
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(checkReachable(s, "b:9093")); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
		return s
	}
	f("--cluster-secret")
	settings["millrace.cluster.secret.file"] = config.Setting{Value: "secret"}
	f("advertised.listeners")
	settings["listeners"] = config.Setting{Value: "PLAINTEXT://0.0.0.0:9092"}
	loaded := f("<nil>")
	joined := loaded.AsNode(3, "c")
	if l := joined.Listeners[0]; l.AdvertisedHost != "c" || l.AdvertisedPort != 9092 {
		t.Errorf("listener %+v", l)
	}
	if now, waiting, err := joined.Reread(loaded); err != nil || now.NodeID != 3 || len(waiting) > 0 {
		t.Errorf("reread: waiting %v, %v", waiting, err)
	}
}

func TestWildcardListenerFindsItsAddress(t *testing.T) {
	a := &Agent{options: Options{Settings: &config.Broker{}}, list: []string{"a:1", "b:1"}, listen: ":1"}
	f := func(want string, patient bool, answers ...answer) {
		t.Helper()
		if got, _ := a.locate(answers, patient); got != want {
			t.Errorf("address %q, want %q", got, want)
		}
	}
	other, silent := answer{asked: "a:1", source: "ip"}, answer{asked: "b:1", err: context.DeadlineExceeded}
	f("b:1", true, other, answer{asked: "b:1", self: true})
	f("ip:1", true, other, answer{asked: "b:1", err: peer.ErrRefused})
	f("", true, other, silent)
	f("ip:1", false, other, silent)
	f("", false, answer{asked: "a:1", self: true}, answer{asked: "b:1", self: true})
}

func TestStaleNameOfAnotherMemberIsNotTakenForOwn(t *testing.T) {
	f := func(want, recorded, advertised string, answers ...answer) {
		t.Helper()
		a := &Agent{
			options: Options{Settings: &config.Broker{}}, list: []string{"a:1", "b:1", "c:1"},
			listen: ":1", record: record{Address: recorded},
		}
		a.options.Settings.Cluster.Listener = &config.Listener{Port: 1, AdvertisedHost: advertised, AdvertisedPort: 1}
		if got, _ := a.locate(answers, true); got != want {
			t.Errorf("address %q, want %q", got, want)
		}
	}
	self, stale := answer{asked: "a:1", self: true}, answer{asked: "b:1", self: true}
	late, other := answer{asked: "a:1", err: context.DeadlineExceeded}, answer{asked: "a:1"}
	member := answer{asked: "c:1", id: peer.Identity{ClusterID: "x"}}
	f("a:1", "a:1", "", self, stale)
	f("a:1", "a:1", "a", late, stale)
	f("a:1", "a:1", "a", other, stale)
	f("a:1", "", "a", self, stale, member)  // wiped
	f("", "", "a", self, stale)             // a founder is listed twice
	f("b:1", "", "a", other, stale, member) // has the settings of another node
	f("b:1", "a:1", "", other, stale)       // has moved
}

func TestMemberWhoseNameIsLateDoesNotTakeAStaleOne(t *testing.T) {
	members := []meta.Member{{NodeID: 1, Address: "a:1"}, {NodeID: 2, Address: "b:1"}}
	answers := []answer{{asked: "a:1", err: context.DeadlineExceeded}, {asked: "b:1", self: true}, {asked: "c:1", Members: members}}
	f := func(want string, patient bool, nodeID int32, r record) {
		t.Helper()
		a := &Agent{options: Options{Settings: &config.Broker{}}, list: []string{"a:1", "b:1", "c:1"}, listen: ":1", record: r}
		a.self.NodeID = nodeID
		got, err := a.locate(answers, patient)
		if _, waits := errors.AsType[delay](err); got != want || waits != (want == "") {
			t.Errorf("address %q, %v; want %q", got, err, want)
		}
	}
	remembered := record{Address: "a:1", Peers: []string{"b:1", "c:1"}}
	f("", true, 1, remembered)
	f("b:1", false, 1, remembered) // It has moved after all.
	f("", true, 1, record{})       // wiped
	f("b:1", true, 2, record{})
	f("b:1", true, 4, record{}) // a new node on the host of a lost one
}

func TestMemberLeavesAnAddressThatWorksOnlyIfAllNamesAreRight(t *testing.T) {
	f := func(want string, third answer) {
		t.Helper()
		a := &Agent{options: Options{Settings: &config.Broker{}}, list: []string{"a:1", "b:1", "c:1"}, listen: ":1", record: record{Address: "ip:1"}}
		third.asked = "c:1"
		answers := []answer{{asked: "a:1", self: true}, {asked: "b:1", id: peer.Identity{Member: 2}}, third, {asked: "ip:1", self: true}}
		if got, err := a.locate(answers, true); got != want {
			t.Errorf("address %q, %v; want %q", got, err, want)
		}
	}
	f("a:1", answer{id: peer.Identity{Member: 3}})
	f("a:1", answer{err: peer.ErrRefused})
	f("ip:1", answer{id: peer.Identity{Member: 2}})
	f("ip:1", answer{err: &net.DNSError{}})
}
