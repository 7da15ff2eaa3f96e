//go:build sim

package scenario

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// lastingFaults are those that the cluster must get around. A fault that heals would hide a livelock.
func (s *simulation) lastingFaults() (faults []fault) {
	if s.Unreplicated {
		return nil
	}
	for _, f := range s.faults {
		if slices.Contains([]string{"kill", "pause", "cut off", "cut one way"}, f.name) {
			faults = append(faults, fault{"lasting " + f.name, f.needs, f.begin})
		}
	}
	if s.latent {
		return faults
	}
	return slices.Concat(faults, s.sicknesses(), []fault{
		{"lasting loss of the last in-sync replica", needsAllNodes, s.killLastInSync},
		{"all disks slow", needsAllNodes, s.slowAllDisks},
	})
}

// outlast breaks one node of a healthy cluster, and leaves it so until every workload has gone on without it.
func (s *simulation) outlast(f fault) {
	if s.run.Faults[removal] > 0 { // It may have left internal topics with two replicas.
		return
	}
	n := s.victim()
	if strings.HasPrefix(f.name, "sick") {
		s.outlastSickness(f, n)
		return
	}
	s.reserve(f.needs, n)
	end := s.begin(f, n)
	time.Sleep(lab.BeyondSession)
	s.lasting = true
	s.awaitProgress()
	s.lasting = false
	end()
	s.release(f.needs, n)
}

// killLastInSync lets the ISRs shrink to one node, and then kills that one. The replica that left last is still eligible to lead.
func (s *simulation) killLastInSync(last *bt.Node) (restart func()) {
	others := lab.SomeOf(rand.Perm, s.Others(last))
	lagging, eligible := s.Node(others[0]), s.Node(others[1])
	release := hang(lagging, ".msg")
	s.kill(lagging)
	time.Sleep(lab.BeyondSession)
	lagging.Spawn(s.T)
	time.Sleep(lab.BeyondSession)
	s.kill(eligible)
	time.Sleep(lab.BeyondSession)
	s.kill(last)
	release()
	eligible.Spawn(s.T)
	return func() { last.Spawn(s.T) }
}
