package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/netio/peer"
)

func TestFaultyPeersAreNamed(t *testing.T) {
	healthy := func(host string) *visit {
		return &visit{address: host + ":9093", identity: peer.Identity{ClusterID: "X", Recovery: 1},
			setup: &setup{Advertised: []string{host}, ReplicationFactor: 3, MinISR: 2}}
	}
	f := func(level Level, want string, change func(*visit)) {
		t.Helper()
		v := healthy("b")
		change(v)
		found := slices.DeleteFunc(judgePeers([]*visit{healthy("a"), v}, "", nil), func(f Finding) bool { return f.Level == OK })
		if len(found) != 1 || found[0].Level != level || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("found %v, want one %s with %q", found, level, want)
		}
	}
	f(Warning, "unreachable", func(v *visit) { v.err = peer.ErrRefused })
	f(Warning, "without the cluster secret", func(v *visit) { v.err = peer.ErrSecret })
	f(Serious, "another cluster than X", func(v *visit) { v.identity.ClusterID = "Y" })
	f(Serious, "cluster recover", func(v *visit) { v.identity.Recovery = 0 })
	f(Warning, "not serving", func(v *visit) { v.identity, v.setup = peer.Identity{}, nil })
	f(Warning, "did not answer", func(v *visit) { v.setup, v.silent = nil, true })
	f(Warning, "round trip 80ms", func(v *visit) { v.roundTrip = 80 * time.Millisecond })
	f(Serious, "loopback", func(v *visit) { v.setup.Advertised = []string{"localhost"} })
	f(Warning, "min.insync.replicas=2", func(v *visit) { v.setup.MinISR = 1 })
}

func TestCompressionWithoutEffectIsNoted(t *testing.T) {
	f := func(want string, nodes ...*setup) {
		t.Helper()
		got := ""
		for _, finding := range compression(nodes) {
			got += string(finding.Level) + ": " + finding.Found
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	ready := &setup{CompressReplication: true, Rack: "a"}
	f("", &setup{Rack: "a"}, &setup{})
	f("ok: zstd between racks", ready)
	f("ok: zstd between racks", ready, ready, &setup{CompressReplication: true, Rack: "b"})
	f("note: set on nodes of one rack", ready, ready)
	f("note: set on only some nodes", ready, &setup{Rack: "b"})
	f("note: set on a node without a rack", ready, &setup{CompressReplication: true})
}
