package cluster

import (
	"path/filepath"
	"strings"
	"testing"

	"millrace/netio/peer"
)

func TestClusterSecretIsChangedNodeByNode(t *testing.T) {
	const current, previous = "millrace.cluster.secret.file", "millrace.cluster.previous.secret.file"
	o := clusterWithSecret(t)
	old, fresh := o.Node(1).Settings[current], filepath.Join(t.TempDir(), "new")
	o.is("secret", peer.WriteSecret(fresh), nil)
	o.cli(0, "topic create orders -p 3 -r 3 -c min.insync.replicas=2")
	verify := o.load("orders")
	roll := func(change func(settings map[string]string)) {
		for _, n := range o.Nodes {
			o.awaitOutput("cluster status --json", `"healthy": true`)
			n.Stop(t)
			change(n.Settings)
			n.Restart(t)
		}
	}
	doctor := func(secret string) string { return doctorOf(t, o.Node(1), "--cluster-secret", secret) }

	roll(func(s map[string]string) { s[current], s[previous] = fresh, old })
	o.is("doctor warns", strings.Contains(doctor(fresh), "previous cluster secret: still accepted"), true)
	roll(func(s map[string]string) { delete(s, previous) })
	o.is("nodes that refuse the old secret", strings.Count(doctor(old), ": its secret differs"), 3)
	verify()
}
