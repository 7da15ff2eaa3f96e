//go:build sim

package scenario

import (
	"path/filepath"
	"strings"
	"syscall"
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
		bt.Require(s.T, "the leader after the comparison", state.Leader, 1)
		bt.RequireSlice(s.T, "the ISR after the comparison", state.ISR, []int32{1})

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

// pastUnreadableLog leaves a partition offline, because its last in-sync replica has a record more than the other and cannot read its
// log. It checks that the log and the status name the ways out, of which the script takes one.
func pastUnreadableLog(t *testing.T, wayOut func(p lab.Partition, s *simulation, last *bt.Node, putRight func()) (want string)) {
	simulate(t, nodes(3), func(s *simulation) {
		behind, last := s.Nodes[0], s.Nodes[2]
		last.FixedStores = true // No checkpoint covers the records, so a start has to read them.
		s.StartAll()
		s.openAdmin()
		topic := s.NewTopic(s.T, map[string]string{"min.insync.replicas": "1"}, []int32{last.ID, behind.ID})
		p := lab.Partition{Lab: s.Lab, Topic: topic}
		p.Write(last, "first")
		behind.Stop(s.T)
		p.Write(last, "second")
		s.kill(last)

		path := segmentsOfTopic(last, topic.ID)[0]
		putRight := last.Disk().Inject(disktest.Fault{Kind: disktest.KindOpen, Path: path, Times: -1, Err: syscall.EIO})
		s.StartAll()
		time.Sleep(30 * time.Second)
		bt.Want(s.T, "leader", s.describe(topic.Name).Partitions[0].Leader, -1)
		s.wantLogged(s.Controller(s.T, behind), "cannot read their logs: restart the brokers [3]")
		s.wantStatusToSay("Node 3: " + topic.Name + ":0 is offline")
		s.wantStatusToSay(path)
		s.wantStatusToSay("`millrace topic elect " + topic.Name + " --unclean`")
		if s.T.Failed() {
			return
		}

		want := wayOut(p, s, last, putRight)
		p.AwaitISR(2)
		for _, n := range []*bt.Node{behind, last} {
			s.Await("the replica serves "+want, func() bool { return p.Values(n) == want })
		}
	})
}

func TestV43LastReplicaLeadsOnceItCanReadItsLog(t *testing.T) {
	pastUnreadableLog(t, func(_ lab.Partition, s *simulation, last *bt.Node, putRight func()) string {
		putRight()
		last.Stop(s.T)
		s.StartAll()
		return "first second"
	})
}

func TestV43OperatorGivesUpALastReplicaThatCannotReadItsLog(t *testing.T) {
	pastUnreadableLog(t, func(p lab.Partition, s *simulation, _ *bt.Node, _ func()) string {
		s.electIfUnreadable(p.Topic)
		return "first"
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
