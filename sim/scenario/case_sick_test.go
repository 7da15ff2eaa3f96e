//go:build sim

package scenario

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// wantTold checks that `cluster status --check` fails with a text, and that a node's /readyz and log have it too.
func (s *simulation) wantTold(n *bt.Node, readyz int, text string) {
	s.T.Helper()
	out, err := s.command("cluster", "status", "--check", "--broker", s.Others(n)[0].Addr)
	if err == nil || !strings.Contains(out, fmt.Sprintf("Node %d: %s", n.ID, text)) {
		s.T.Errorf("the status lacks %q: %v\n%s", text, err, out)
	}
	if code, body := n.AskAdmin(s.T, "GET", "/readyz"); code != readyz || !strings.Contains(body, text) || !strings.Contains(n.Log(), text) {
		s.T.Errorf("/readyz or the log lacks %q: %d %s", text, code, body)
	}
}

func (s *simulation) awaitHealthy() {
	s.Await("the cluster is healthy", func() bool {
		_, err := s.command("cluster", "status", "--check", "--broker", s.Nodes[0].Addr)
		return err == nil
	})
}

func TestN69LeaderWhoseOnlyDiskHangsAnswersAndHandsOver(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		leader := bt.Pick(s.Nodes...)
		p := s.NewPartition(leader)
		id, epoch := bt.Dial(s.T, leader.Addr).ProducerID()
		batch := bt.BatchOf("second").Idempotent(id, epoch, 0)
		thaw, began := hang(leader, ""), time.Now()
		bt.RequireCode(s.T, "the waiting Produce",
			lab.WireClient{T: s.T, Node: leader, Topic: p.Topic}.Produce(-1, batch).ErrorCode, bt.ErrNotLeader)
		heir := s.Others(leader)[0]
		s.Await("the retry is taken", func() bool {
			return lab.WireClient{T: s.T, Node: heir, Topic: p.Topic}.Produce(-1, batch).ErrorCode == 0
		})
		if took := time.Since(began); took > 7*time.Second {
			s.T.Errorf("the handover took %v", took)
		}
		time.Sleep(lab.BeyondSession)
		s.wantTold(leader, http.StatusServiceUnavailable, "data directory "+leader.DataDir+" is stalled")
		thaw()
		s.awaitHealthy()
		p.AwaitEverywhere("first second")
	})
}

func TestN78TransactionalProduceAtASickCoordinatorIsAnswered(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		sick := s.Controller(s.T, s.Nodes[0])
		x := bt.Dial(s.T, sick.Addr).NewTransactor(s.NewPartition(sick).Topic)
		request := x.ProduceRequest("v")
		request.TimeoutMillis = 30_000
		thaw, began := hang(sick, ""), time.Now()
		answer := x.Conn.Request(request, 12).(*kmsg.ProduceResponse)
		if took := time.Since(began); took > 7*time.Second {
			s.T.Errorf("the answer took %v", took)
		}
		bt.RequireCode(s.T, "the waiting Produce", answer.Topics[0].Partitions[0].ErrorCode, bt.ErrNotLeader)
		thaw()
		s.awaitHealthy()
	})
}

func TestN70HungDirectoryDelaysNoOther(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		sick := s.Nodes[0]
		second := sick.DataDir + "-second"
		sick.Settings["log.dirs"] = sick.DataDir + "," + second
		s.StartAll()
		c := s.startDefaultClient()
		other := s.startDefaultClient() // Each directory gets a partition that the node leads, and some that it follows.
		thaw := hang(sick, second)
		go other.watch(time.Minute)
		c.watch(time.Minute)
		dirs := sick.Request(s.T, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs
		for _, dir := range dirs {
			for _, topic := range dir.Topics {
				for _, replica := range topic.Partitions {
					p := sick.Metadata(s.T, topic.Topic).Topics[0].Partitions[replica.Partition]
					if inSync := slices.Contains(p.ISR, sick.ID); inSync == (dir.Dir == second) || len(p.ISR) < 2 {
						s.T.Errorf("a partition in %s is %+v", dir.Dir, p)
					}
				}
			}
		}
		s.wantTold(sick, http.StatusOK, "data directory "+second+" is stalled")
		thaw()
		s.awaitHealthy()
	})
}

func TestN71FetchFromAHungDiskEndsAndItsLeaderHandsOver(t *testing.T) {
	fetchFromHungDisk(t, hotpath.Defaults())
}

func TestN71WideFetchFromAHungDiskEndsToo(t *testing.T) {
	allWide := hotpath.Defaults()
	allWide.WideRequest = 0
	fetchFromHungDisk(t, allWide)
}

func fetchFromHungDisk(t *testing.T, thresholds hotpath.Thresholds) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.cache.bytes", "0")
		leader := bt.Pick(s.Nodes...)
		leader.Thresholds = thresholds
		s.StartAll()
		p := s.NewPartition(leader)
		group, _ := s.Controller(s.T, leader).NewQueue(s.T, p.Topic)
		for _, path := range segmentsOf(leader) {
			s.Check(leader.Disk().Evict(path))
		}
		leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") && strings.Contains(path, fmt.Sprintf("%x", p.Topic.ID)) {
				select {}
			}
		}
		conn, began := bt.Dial(s.T, leader.Addr), time.Now()
		conn.Send(bt.FetchRequest(12, 500, p.Topic, bt.FetchFrom{}), 12)
		member := leader.NewShareConsumer(s.T, group, p.Topic)
		member.Send(member.FetchRequest(bt.Waiting), 2)
		conn.MustClose()
		member.MustClose()
		lab.WireClient{T: s.T, Node: leader, Topic: p.Topic}.AwaitLeader(s.Others(leader)[0].ID)
		if took := time.Since(began); took > 7*time.Second {
			s.T.Errorf("the handover took %v", took)
		}
		s.wantTold(leader, http.StatusServiceUnavailable, "data directory "+leader.DataDir+" is stalled: a read")
	})
}

func TestN72StallIsOnlyReportedWithoutFailover(t *testing.T) {
	simulate(t, func() int { return bt.Pick(1, 3) }, func(s *simulation) {
		s.Set("millrace.stall.failover.enable", "false")
		n, replicas := s.Nodes[0], []int32{1, 2, 3}[:len(s.Nodes)]
		if len(s.Nodes) == 1 {
			s.StartAlone()
		} else {
			s.StartAll()
		}
		w := lab.WireClient{T: s.T, Node: n, Topic: s.NewTopic(s.T, nil, replicas)}
		w.Commit()
		id, epoch := w.Dial().ProducerID()
		batch, before := lab.OneRecord().Idempotent(id, epoch, 0), s.partitionStates()
		thaw, began := delayData(n, time.Hour), time.Now()
		req := w.ProduceRequest(-1, batch)
		req.TimeoutMillis = 15_000
		bt.RequireCode(s.T, "the waiting Produce", lab.ProducedPart(n.Request(s.T, req, 12)).ErrorCode, bt.ErrRequestTimedOut)
		if took := time.Since(began); took < 14*time.Second || took > 16*time.Second {
			s.T.Errorf("it was answered after %v", took)
		}
		if code, body := n.AskAdmin(s.T, "GET", "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "is stalled") {
			s.T.Errorf("/readyz: %d %s", code, body)
		}
		bt.Require(s.T, "the partition's leader, epoch and ISR", fmt.Sprint(s.partitionStates()), fmt.Sprint(before))
		thaw()
		retried := w.Produce(-1, batch)
		bt.RequireCode(s.T, "the retry", retried.ErrorCode, bt.ErrNone)
		bt.Require(s.T, "the offset of the retry", retried.BaseOffset, 1)
		bt.Require(s.T, "the log end after the retry", w.LogEnd(), 2)
	})
}

func TestN73LostLinkAndWrongClockAreNamed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		c, heal := s.startDefaultClient(), isolate(others[0], others[1])
		c.watch(time.Minute)
		s.wantTold(others[0], http.StatusOK, fmt.Sprintf("follower %d had stalled", others[1].ID))
		heal()
		s.awaitHealthy()
		others[0].Host().SetClock(-2 * time.Hour)
		time.Sleep(lab.PauseMax + time.Second)
		s.wantTold(others[0], http.StatusOK, "the clock is ")
		others[0].Host().SetClock(0)
		s.awaitHealthy()
	})
}

func TestN75ControllerWithSlowLinksGivesWay(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Slowdown = bt.Pick[time.Duration](1, 2, 4, 8)
		s.StartAll()
		checker.StartLog(s.Lab).AwaitInSync()
		time.Sleep(lab.Probation)
		c := s.startDefaultClient()
		c.bound += slowControllerGrace
		s.throttleLinks(s.Controller(s.T, s.Nodes[0]))
		s.phase("throttled")
		c.watch(2 * lab.PauseMax)
	})
}
