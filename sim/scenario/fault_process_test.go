//go:build sim

package scenario

import (
	"math/rand/v2"
	"net/netip"
	"strings"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

func (s *simulation) processFaults() []fault {
	// Without an fsync of every append, a power cut loses acknowledged records of that node.
	power := needsNode
	if !s.durable {
		power |= needsReplicas
	}
	faults := []fault{
		{"kill", needsNode, s.crashNow(s.kill)},
		s.followed(fault{"kill at a disk operation", needsNode, s.crashAtDiskOperation(s.kill)}, s.crashAtStart()),
		{"kill after a message", needsNode, s.crashAfterMessage(s.kill)},
		s.followed(fault{"kill all", needsAllNodes, s.crashAll(s.kill)}, s.crashAtStart()),
		{"power cut", power, s.crashNow(s.cutPower)},
		s.followed(fault{"power cut at a disk operation", power, s.crashAtDiskOperation(s.cutPower)}, s.crashAtStart()),
		{"power cut after a message", power, s.crashAfterMessage(s.cutPower)},
		{"clean stop", needsNode, func(n *bt.Node) func() {
			n.Stop(s.T)
			return func() { n.Spawn(s.T) }
		}},
		{"forced stop", needsNode, func(n *bt.Node) func() {
			s.forceStop(n, bt.Pick(expired, 1+rand.N(time.Second)>>bt.Pick(0, 5, 10)))
			return func() { n.Spawn(s.T) }
		}},
		{"pause", needsNode, func(n *bt.Node) func() {
			n.Pause(s.T)
			return func() { n.Resume(s.T) }
		}},
		// Jumps stay below a day, after which idempotent producers expire and a start is refused.
		{"clock jump", 0, func(n *bt.Node) func() {
			n.Host().SetClock(rand.N(12*time.Hour) - 6*time.Hour)
			return func() { n.Host().SetClock(0) }
		}},
	}
	if s.durable {
		all := fault{"power cut of all", needsAllNodes | needsReplicas, s.crashAll(s.cutPower)}
		faults = append(faults, s.followed(all, s.crashAtStart()))
		faults = append(faults, s.rotFaults()...)
	}
	return faults
}

// expired is a timeout that is over when it begins.
const expired time.Duration = -1

// forceStop stops a node whose time for its clients runs out, as if the stop had been slow.
func (s *simulation) forceStop(n *bt.Node, timeout time.Duration) {
	n.StopTimeout = timeout
	n.Stop(s.T)
	n.StopTimeout = 0
}

func (s *simulation) kill(n *bt.Node) { n.End() }

func (s *simulation) cutPower(n *bt.Node) { n.CutPower(bt.Pick(disktest.CrashModes()...)) }

func (s *simulation) crashNow(crash func(*bt.Node)) func(*bt.Node) func() {
	return func(n *bt.Node) func() {
		crash(n)
		return func() { n.Spawn(s.T) }
	}
}

func (s *simulation) crashAll(crash func(*bt.Node)) func(*bt.Node) func() {
	return func(*bt.Node) func() {
		for _, n := range s.Nodes {
			crash(n)
		}
		return func() {
			for _, i := range rand.Perm(len(s.Nodes)) {
				if !s.Nodes[i].Alive() { // A follow-up may have started it.
					s.Nodes[i].Spawn(s.T)
				}
				time.Sleep(rand.N(time.Second))
			}
		}
	}
}

// crashWhen lets the node's own process call crash at one of its next events, or crashes it after two seconds without enough.
func (s *simulation) crashWhen(crash func(*bt.Node), n *bt.Node, watch func(event func())) (restart func()) {
	left := 1 + rand.IntN(1<<rand.IntN(7))
	watch(func() {
		left--
		if left == 0 {
			kernel.Intervene(func() { crash(n) })
		}
	})
	for began := time.Now(); left > 0 && time.Since(began) < 2*time.Second; {
		time.Sleep(10 * time.Millisecond)
	}
	if left > 0 {
		left = 0
		crash(n)
	}
	return func() { n.Spawn(s.T) }
}

// crashAfterStep crashes a node a few changes of its disk after the first operation that step accepts. It waits for that operation for
// patience longer than crashWhen does. The crash loses no acknowledged record.
func (s *simulation) crashAfterStep(n *bt.Node, patience time.Duration, step func(k disktest.Kind, path string) bool) {
	crash := s.kill
	if s.durable && rand.IntN(2) == 0 {
		crash = s.cutPower
	}

	reached := false
	s.crashWhen(crash, n, func(event func()) {
		n.BeforeDiskOperation = func(k disktest.Kind, path string) {
			reached = reached || step(k, path)
			if reached && k != disktest.KindRead {
				event()
			}
		}
		for began := time.Now(); !reached && time.Since(began) < patience; {
			time.Sleep(10 * time.Millisecond)
		}
	})
}

// crashAtStart follows a fault that has left its node down. The node starts, and crashes early, while it recovers its logs, or after that.
func (s *simulation) crashAtStart() followUp {
	return followUp{"then a crash at the start", func(n *bt.Node) {
		n.Spawn(s.T)
		s.crashAfterStep(n, 0, bt.Pick(
			func(disktest.Kind, string) bool { return true },
			func(_ disktest.Kind, path string) bool { return strings.Contains(path, ondisk.SegmentSuffix) },
			func(disktest.Kind, string) bool { return false },
		))
	}}
}

func (s *simulation) crashAtDiskOperation(crash func(*bt.Node)) func(*bt.Node) func() {
	return func(n *bt.Node) func() {
		if rand.IntN(3) == 0 { // This one hits the recovery.
			n.End()
			n.Spawn(s.T)
		}
		return s.crashWhen(crash, n, func(event func()) {
			n.BeforeDiskOperation = func(k disktest.Kind, _ string) {
				if k != disktest.KindRead {
					event()
				}
			}
		})
	}
}

// crashAfterMessage chooses between replies to clients and messages to other nodes.
func (s *simulation) crashAfterMessage(crash func(*bt.Node)) func(*bt.Node) func() {
	return func(n *bt.Node) func() {
		toClient := rand.IntN(2) == 0
		return s.crashWhen(crash, n, func(event func()) {
			n.Host().OnSend = func(to netip.AddrPort) {
				if (to.Addr() == s.run.Clients.Addr) == toClient {
					event()
				}
			}
		})
	}
}
