package bench

import (
	"strings"
	"testing"

	"millrace/perf/diagnosis"
)

func TestQuotaIsNamedFirst(t *testing.T) {
	busy := Node{Admin: "a", Utilization: Utilization{CPU: 1, CPUs: 1}, DiskBusy: 1}
	f := &Figures{Nodes: []Node{busy, busy}, Generators: []Generator{{ThrottledRate: 1}}}
	if got := f.describeBottleneck(false); !strings.HasPrefix(got, "limited by a quota on") {
		t.Errorf("the limit is %q, want it to name the quota first", got)
	}
}

func TestLimitComesFromTheClustersSample(t *testing.T) {
	n := Utilization{CPU: 1, CPUs: 4}.averageSecond(2)
	n.Loops = []diagnosis.Loop{{BusySeconds: 1}}
	n.Clients = []diagnosis.Client{{User: "another", ID: clientID, Throttles: []diagnosis.Throttle{{Seconds: 1}}}}
	f := &Figures{Nodes: []Node{{Admin: "a"}}, Diagnosis: diagnoseResources(diagnosis.Sample{Nodes: []diagnosis.Node{n}})}
	if got, want := f.describeBottleneck(false), "limited by an event loop of node 2 (100 %)"; got != want {
		t.Errorf("the limit is %q, want %q", got, want)
	}
}
