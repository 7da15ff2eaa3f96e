//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"time"

	"millrace/sim/kernel"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
)

// awaitOnlyCopiesSetAside waits until nothing is set aside without being the only copy. The cluster must be healthy.
func (s *simulation) awaitOnlyCopiesSetAside() {
	// A broker's pause between two attempts grows to a quarter of the time for which it has kept the files.
	patience := 30*time.Second + kernel.Now()/4
	began := time.Now()
	for _, n := range s.Nodes {
		for path := s.needlessOn(n); path != ""; path = s.needlessOn(n) {
			if time.Since(began) > patience {
				s.T.Fatalf("set aside without need: after %v, node %d still has %s", patience, n.ID, path)
			}
			time.Sleep(2 * time.Second)
		}
	}
}

// needlessOn names something that a node has set aside and should remove, or returns "".
func (s *simulation) needlessOn(n *bt.Node) string {
	for _, dir := range dataDirsOf(n) {
		all := intact.SetAsideIn(dir)
		if i := slices.IndexFunc(all, s.needless); i >= 0 {
			return all[i].Path
		}
	}
	return ""
}

func (s *simulation) needless(a intact.SetAside) bool {
	if a.Kind() == ".orphan" { // No topic has its records.
		return false
	}
	var p intact.Partition
	s.Await(fmt.Sprint("the leader describes ", a.Shard), func() (ok bool) { p, ok = s.tryDescribe(a.Shard); return ok })

	switch {
	case p.Replicas == 0: // The topic was deleted, unless a disaster has lost it.
		return s.run.Workload != "disaster"
	case a.Kind() == ".diverged": // The log start of another history says nothing about its records.
		return !s.census.MayBeOnlyCopy(a, 0)
	case a.Kind() != ".moved" && p.Replicas == 1: // A broker does not take the word of a lone replica that has had damage.
		return false
	}
	return !s.census.MayBeOnlyCopy(a, p.Committed.Base)
}
