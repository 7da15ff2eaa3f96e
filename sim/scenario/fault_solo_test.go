//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// soloFaults damage one node of a healthy cluster. They take several steps, which other faults would nearly always disturb.
func (s *simulation) soloFaults() []fault {
	if s.latent || s.Unreplicated || s.run.Faults[removal] > 0 {
		return nil
	}
	faults := []fault{
		{"unnoticed restore", needsNode, s.restoreUnnoticed},
		{"old cold backup after a reboot of all", needsAllNodes, s.restoreColdBackup},
		{"lost first segment", needsNode, s.loseFirstSegment},
		{"rot on several replicas", needsNode, s.rotEverywhere},
		{"rot beside an uncompacted replica", needsAllNodes, s.rotBesideUncompacted},
		{"fresh rot", needsNode, s.rotFreshAppends},
		{"unclean election past a damaged log", needsAllNodes, s.electPastDamagedLog},
	}
	faults = append(faults, s.snapshotFaults()...)
	if s.durable {
		faults = append(faults, s.soloRotFaults()...)
	}
	if s.run.Workload == "mqtt" {
		faults = append(faults, fault{"damaged fresh messages", needsNode, s.damageFreshMessages})
	}
	return append(faults, s.fillFaults(fault{"records fill all disks", needsAllNodes, s.fillAllDisks})...)
}

func (s *simulation) injectSolo(f fault) {
	time.Sleep(2 * lab.BeyondSession) // Late frames may still be on their way.
	s.awaitInSync()
	n := s.victim()
	s.reserve(f.needs, n)
	s.begin(f, n)()
	s.release(f.needs, n)
}

// restoreUnnoticed puts a node back by a moment, as a hypervisor may. Its port never refuses, so the controller does not miss it.
func (s *simulation) restoreUnnoticed(n *bt.Node) (end func()) {
	snapshot := n.Disk().Crash(disktest.CrashKeep)
	time.Sleep(rand.N(time.Second))
	heal := isolate(n, s.Others(n)...)
	s.kill(n)
	n.SetDisk(snapshot)
	n.Spawn(s.T)
	s.Await("the peer port is open", func() bool {
		c, err := bt.DialTCP(strings.Replace(n.PeerAddr, "0.0.0.0", n.Host().Addr.String(), 1))
		return err == nil && c.Close() == nil || !n.Alive()
	})
	heal()
	return func() { s.followAdvice(n) }
}

// restoreColdBackup puts back a copy from a clean stop, which only its broker epoch tells from a complete directory. The others
// have rebooted, so it would be the only eligible replica.
func (s *simulation) restoreColdBackup(n *bt.Node) (end func()) {
	p := s.NewPartition(n)
	n.Stop(s.T)
	backup := n.Disk().Crash(disktest.CrashKeep)
	s.StartAll()
	s.Await("a record follows the backup", func() bool {
		leader := p.CurrentLeader()
		return leader != nil && p.Produce(leader, -1, "second") == nil
	})
	s.awaitInSync()
	restart := s.crashAll(func(n *bt.Node) { n.CutPower(disktest.CrashKeep) })(nil)
	n.SetDisk(backup)
	s.removeState(n)
	return func() {
		restart()
		s.awaitInSync()
		s.Await("the restored node serves the later record", func() bool { return strings.Contains(p.Values(n), "second") })
	}
}

// loseFirstSegment lets a failing disk lose the oldest file of a new partition. The replica must copy those records again.
func (s *simulation) loseFirstSegment(n *bt.Node) (end func()) {
	others := s.Others(n)
	p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, map[string]string{"segment.ms": "100"}, []int32{others[0].ID, others[1].ID, n.ID})}
	p.Write(others[0], "first")
	time.Sleep(200 * time.Millisecond)
	p.Write(others[0], "second")
	n.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Times: -1})
	p.Write(others[0], "third")
	n.CutPower(disktest.CrashKeep)
	first := slices.Min(segmentsOfTopic(n, p.Topic.ID))
	s.complaints.Removal(n.ID, first) // Compression may have had it recorded.
	s.Check(n.Disk().Remove(first))
	return func() {
		n.Spawn(s.T)
		s.awaitInSync()
		s.Await("the replica serves its first record", func() bool { return strings.HasPrefix(p.Values(n), "first") })
	}
}

// damageFreshMessages flips bits in what a running node has lately written, which subscribers that were away have yet to read.
func (s *simulation) damageFreshMessages(n *bt.Node) (end func()) {
	id, sizes := s.describe("mqtt").TopicID, map[string]int64{}
	for range 30 {
		for _, path := range segmentsOfTopic(n, id) {
			if size, _ := n.Disk().Size(path); size > sizes[path] {
				sizes[path] = size
				s.flipBitAt(n, path, size-1)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	return func() {}
}

func segmentsOfTopic(n *bt.Node, id [16]byte) []string {
	return slices.DeleteFunc(segmentsOf(n), func(path string) bool { return !strings.Contains(path, fmt.Sprintf("%x", id)) })
}
