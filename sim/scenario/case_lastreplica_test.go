//go:build sim

package scenario

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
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
