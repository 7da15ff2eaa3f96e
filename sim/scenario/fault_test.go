//go:build sim

package scenario

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// needs says what a fault must have to itself.
type needs uint8

const (
	needsNode     needs = 1 << iota // It controls the node's process or disk.
	needsAllNodes                   // It controls those of all nodes.
	needsReplicas                   // It takes a node's copy of the data away, so the other copies must be whole.
	needsPeers                      // A single broker cannot have it.
)

// fault is something that happens to a node. begin may block, and so may the function that ends the fault.
type fault struct {
	name  string
	needs needs
	begin func(*bt.Node) (end func())
}

// injectFaults injects overlapping faults for a while, and returns when all have ended.
func (s *simulation) injectFaults(span time.Duration) {
	faults, gap := s.drawFaults(), bt.Pick(500*time.Millisecond, time.Second, 2*time.Second, 4*time.Second)
	var active sync.WaitGroup
	before := s.acknowledged()
	for began := time.Now(); len(faults) > 0 && time.Since(began) < span; time.Sleep(rand.N(gap)) {
		f, n := bt.Pick(faults...), s.victim()
		if s.truce || !s.reserve(f.needs, n) {
			continue
		}
		length := rand.N(8*time.Second) >> bt.Pick(0, 1, 2, 3, 5)
		active.Go(func() {
			end := s.begin(f, n)
			time.Sleep(length)
			end()
			s.release(f.needs, n)
			if f.needs&needsReplicas != 0 {
				go s.awaitRepair(n)
			}
		})
	}
	s.run.Counts["records acknowledged during faults"] += s.acknowledged() - before
	active.Wait()
}

func (s *simulation) acknowledged() (records int) {
	for _, w := range s.topics() {
		records += w.Mark().Acked
	}
	return records
}

// drawFaults often leaves most kinds out, so that the rest meet each other more often.
func (s *simulation) drawFaults() []fault {
	faults := s.chosen(s.faults)
	if rand.IntN(3) > 0 {
		rand.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		faults = faults[:min(len(faults), 3+rand.IntN(6))]
	}
	return append(faults, s.chosen(s.special)...)
}

// chosen returns the faults that match the pattern of the run.
func (s *simulation) chosen(faults []fault) []fault {
	pattern := s.faultPattern()
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !pattern.MatchString(f.name) })
}

func (s *simulation) faultPattern() *regexp.Regexp {
	pattern, err := regexp.Compile(os.Getenv("MILLRACE_TEST_FAULTS"))
	s.Check(err)
	return pattern
}

// victim prefers the controller, which also coordinates groups and transactions.
func (s *simulation) victim() *bt.Node {
	if s.controller != nil && rand.IntN(4) == 0 {
		return s.controller
	}
	return bt.Pick(s.Nodes...)
}

// followController keeps s.controller current, for victim.
func (s *simulation) followController() {
	noTopics := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for ; ; time.Sleep(500 * time.Millisecond) {
		if resp, _ := s.ask(bt.Pick(s.Nodes...), noTopics).(*kmsg.MetadataResponse); resp != nil {
			s.controller = s.Node(resp.ControllerID)
		}
	}
}

func (s *simulation) controlled(what needs, n *bt.Node) []*bt.Node {
	switch {
	case what&needsAllNodes != 0:
		return s.Nodes
	case what&needsNode != 0:
		return []*bt.Node{n}
	}
	return nil
}

func (s *simulation) reserve(what needs, n *bt.Node) bool {
	nodes := s.controlled(what, n)
	if what&needsReplicas != 0 && s.weakened || slices.ContainsFunc(nodes, func(n *bt.Node) bool { return s.busy[n] }) {
		return false
	}
	if what&needsReplicas != 0 {
		s.weakened = true
		s.losses++
	}
	for _, n := range nodes {
		s.busy[n] = true
	}
	return true
}

func (s *simulation) release(what needs, n *bt.Node) {
	for _, n := range s.controlled(what, n) {
		s.busy[n] = false
	}
}

// awaitRepair allows the next loss of data once a node has caught up.
func (s *simulation) awaitRepair(n *bt.Node) {
	if s.unscrubbed {
		for s.corruptionOn(n) != "" {
			time.Sleep(time.Second)
		}
		s.unscrubbed = false
	}
	for s.latent || s.lacks(n) != "" || s.restsOnOneReplica(n) {
		time.Sleep(300 * time.Millisecond)
	}
	s.weakened = false
}

// restsOnOneReplica reports whether a node sees a replicated partition with fewer than two in sync. After a comparison of logs the
// winner is the only eligible replica, and only an operator may elect another; see V41.
func (s *simulation) restsOnOneReplica(n *bt.Node) bool {
	metadata, _ := s.ask(n, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
	return metadata == nil || slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return len(p.ISR) < min(2, len(p.Replicas)) })
	})
}

func (s *simulation) begin(f fault, n *bt.Node) (end func()) {
	s.begun++
	s.announce(f.name, n)
	undo := f.begin(n)
	return func() {
		bt.Note("END of %s: node %d", f.name, n.ID)
		undo()
		s.ended++
	}
}

// announce counts a fault or a follow-up, logs it, and lets it explain complaints.
func (s *simulation) announce(name string, n *bt.Node) {
	s.run.Faults[name]++
	s.noteFault(name, n.ID)
	bt.Note("FAULT %s: node %d", name, n.ID)
}
