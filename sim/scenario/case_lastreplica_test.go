//go:build sim

package scenario

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestV41WinnerOfAComparisonLosesItsDisk(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		winner := s.Nodes[0]
		p := s.NewPartition(winner, "flush.messages", "1")
		leaveRoom(-1<<20, s.Others(winner)...) // Full followers cannot rejoin the ISR.
		s.crashAll(func(n *bt.Node) { n.CutPower(disktest.CrashKeep) })(nil)()
		time.Sleep(2 * lab.BeyondSession) // The logs are compared, and the followers try to rejoin.
		state := winner.Metadata(s.T, p.Topic.Name).Topics[0].Partitions[0]
		lab.Sees(s.T, "leader and ISR after the comparison", "1 [1]", state.Leader, state.ISR)

		winner.Wipe(s.T)
		for _, n := range s.Others(winner) {
			n.Disk().SetCapacity(0)
		}
		s.StartAll()
		time.Sleep(2 * lab.BeyondSession) // An automatic election would have happened by now.
		if out, err := s.command("cluster", "status", "--check", "--broker", winner.Addr); err == nil || !strings.Contains(out, "--unclean") {
			s.T.Errorf("status: %v\n%s", err, out)
		}
		_, err := s.command("topic", "elect", "--all", "--unclean", "--execute", "--broker", winner.Addr)
		s.Check(err)
		p.AwaitEverywhere("first")
	})
}

// Only a marker file knows of a partition that is younger than the last checkpoint.
func TestLeaderThatLostANewPartitionWhileItWasDownIsNotTrusted(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader)
		s.crashAll(s.kill)(nil)
		s.Check(leader.Disk().RemoveAll(filepath.Dir(segmentsOfTopic(leader, p.Topic.ID)[0])))
		s.StartAll()
		p.AwaitEverywhere("first")
	})
}

// With neither a log nor a record of its last registration, a node cannot tell its own directory from a wrong one.
func TestNodeThatDiesWhileItRegistersLeadsAgainOnlyIfItHasALog(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n := s.Nodes[0]
		topic := s.NewTopic(s.T, nil, []int32{n.ID})
		leaderAfterInterruptedStart := func() int32 {
			s.kill(n)
			n.Spawn(s.T)
			logged, registered := len(n.Log()), false
			n.BeforeDiskOperation = func(k disktest.Kind, path string) {
				if k == disktest.KindCreate && strings.Contains(path, ondisk.EvidenceName) && strings.Contains(n.Log()[logged:], "shards recovered") {
					registered = true
					time.Sleep(time.Hour) // The kill comes first.
				}
			}
			s.Await("the node records its registration", func() bool { return registered })
			s.kill(n)
			n.BeforeDiskOperation = nil
			s.StartAll()
			time.Sleep(2 * lab.BeyondSession) // An automatic election would have happened by now.
			return n.Metadata(s.T, topic.Name).Topics[0].Partitions[0].Leader
		}
		lab.Sees(s.T, "the leader without a log", "-1", leaderAfterInterruptedStart())
		_, err := s.command("topic", "elect", "--all", "--unclean", "--execute", "--broker", n.Addr)
		s.Check(err)
		time.Sleep(time.Second) // The node learns that it leads.
		bt.Dial(s.T, n.Addr).MustProduce(topic, 0, bt.BatchOf("first"))
		lab.Sees(s.T, "the leader with a log", "1", leaderAfterInterruptedStart())
	})
}
