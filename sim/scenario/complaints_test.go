//go:build sim

package scenario

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/engine/ondisk"
	"millrace/sim/complaint"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// complaints is what may explain the brokers' complaints.
type complaints struct {
	complaint.History
	boots  map[*bt.Node]string // as last seen
	faults map[string]int      // how many of each name History has
}

// hearComplaints makes every complaint of a node fail the seed, unless a fault explains it.
func (s *simulation) hearComplaints() {
	s.complaints.boots = map[*bt.Node]string{}
	s.complaints.SmallTierCache = s.bucket != nil && s.Nodes[0].Settings["millrace.tier.cache.bytes"] != ""
	for _, n := range s.Nodes {
		s.complaints.boots[n] = n.Host().BootID()
		n.OnLog = func(line string) {
			s.noteUnannounced()
			s.noteFormEvent(line)
			if n.Opened == nil && !strings.HasPrefix(line, "INFO") {
				kernel.Intervene(func() { s.noteTruncation(n, complaint.ShardIn(line)) })
			}
			if err := s.complaints.Judge(n.ID, line, kernel.Now()); err != nil && !s.T.Failed() {
				s.T.Error(err)
			}
		}
	}
}

// noteTruncation looks at the files of a shard about which a starting node complains.
func (s *simulation) noteTruncation(n *bt.Node, shard string) {
	id, ok := ondisk.ParseShardName(shard)
	if ok && slices.ContainsFunc(dirsOf(n), func(dir string) bool { return s.census.Truncated(n.Disk(), filepath.Join(dir, shard), id) }) {
		s.complaints.Truncation(n.ID, shard)
	}
}

func (s *simulation) noteFault(name string, node int32) {
	if s.complaints.faults == nil {
		s.complaints.faults = map[string]int{}
	}
	s.complaints.faults[name]++
	s.complaints.Fault(name, node)
}

// noteUnannounced records power cuts, and the faults that a workload has only counted.
func (s *simulation) noteUnannounced() {
	for _, n := range s.Nodes {
		if seen, heard := s.complaints.boots[n]; heard && seen != n.Host().BootID() {
			s.complaints.boots[n] = n.Host().BootID()
			s.complaints.PowerCut(n.ID)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.run.Faults)) {
		for s.complaints.faults[name] < s.run.Faults[name] {
			s.noteFault(name, complaint.AllNodes)
		}
	}
}

func (s *simulation) noteHealed() {
	if s.begun > s.ended { // A fault waits for a healthy cluster before its next step.
		return
	}
	s.noteUnannounced()
	s.complaints.Healed(kernel.Now())
}

// awaitNothingExplained waits until only damage can still explain a complaint.
func (s *simulation) awaitNothingExplained() {
	s.noteUnannounced()
	if _, healed := s.complaints.Lapses(); !healed {
		s.heal()
	}
	at, _ := s.complaints.Lapses()
	time.Sleep(at - kernel.Now())
}
