//go:build sim

package scenario

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/sim/complaint"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// lostMarkerFaults take a log back to before its transactions ended, while the cluster state knows their producers' later ones.
func (s *simulation) lostMarkerFaults() []fault {
	if s.latent || s.Unreplicated || s.run.Faults[removal] > 0 {
		return nil
	}
	return []fault{
		{"markers lost in a restore of all nodes", needsAllNodes, s.restoreBeforeMarkers},
		{"markers lost in an unclean election", needsAllNodes, s.electBeforeMarkers},
	}
}

// injectLostMarkers gives a third of the seeds one of the lostMarkerFaults. The workloads have ended, since a restore would lose
// their records.
func (s *simulation) injectLostMarkers() {
	faults := s.chosen(s.lostMarkerFaults())
	if len(faults) == 0 || (rand.IntN(3) > 0 && len(s.run.Faults) > 0) {
		return
	}
	s.phase("lost markers")
	s.agreeOnTime()
	s.injectSolo(bt.Pick(faults...))
	s.noteHealed()
}

// agreeOnTime restarts the nodes if a clock has jumped, since only a start believes the new time at once. Otherwise the next
// coordinator may find that the open transactions have timed out.
func (s *simulation) agreeOnTime() {
	if s.complaints.faults["clock jump"] == 0 {
		return
	}
	s.noteFault("restart of all nodes", complaint.AllNodes)
	s.reserve(needsAllNodes, nil)
	defer s.release(needsAllNodes, nil)
	for _, n := range s.Nodes {
		n.Stop(s.T)
		s.start()
		s.awaitInSync()
	}
}

// restoreBeforeMarkers restores a cluster of more nodes than replicas. The node with the newest snapshot has no replica of the log.
func (s *simulation) restoreBeforeMarkers(*bt.Node) (end func()) {
	newest := s.Controller(s.T, s.Nodes[0])
	older := shuffled(s.Others(newest))
	replicas := min(len(older), 3)
	topic := s.NewTopic(s.T, nil, idsOf(older[:replicas]), append(idsOf(older[:replicas-1]), newest.ID))
	s.awaitInSync()
	c := checker.OpenLostMarkers(s.Lab, topic)

	b := &snapshots{simulation: s, disks: map[*bt.Node]*disktest.Disk{}}
	for _, n := range older {
		b.take(n)
	}
	c.GoOn()
	time.Sleep(bt.Pick(0, 2*time.Second)) // Only after a second does the cluster state have the last transactions as complete.
	b.take(newest)
	b.restore(true)

	return func() {
		newest.Spawn(s.T)
		s.start()
		c.Verify()
		s.awaitInSync()
	}
}

func (s *simulation) electBeforeMarkers(leader *bt.Node) (end func()) {
	others := shuffled(s.Others(leader))
	behind, third := others[0], others[1]
	configs := map[string]string{"min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
	topic := s.NewTopic(s.T, configs, []int32{leader.ID, behind.ID}, []int32{third.ID, leader.ID})
	s.awaitInSync()
	c := checker.OpenLostMarkers(s.Lab, topic)

	bt.Pick(behind.Stop, behind.Kill)(s.T)
	c.GoOn()
	time.Sleep(bt.Pick(0, 2*time.Second))
	s.kill(leader)
	behind.Spawn(s.T)

	return func() {
		c.Verify()
		s.Await("the topic is deleted", func() bool { return s.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: &topic.Name}) })
		s.start()
		s.awaitInSync()
	}
}

func TestT61LostMarkersCommitNoAbortedTransaction(t *testing.T) {
	simulate(t, nodes(4), func(s *simulation) {
		s.StartAll()
		s.openAdmin()
		for _, f := range s.lostMarkerFaults() {
			s.begin(f, bt.Pick(s.Nodes...))()
		}
	})
}
