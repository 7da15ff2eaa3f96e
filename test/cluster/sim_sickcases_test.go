//go:build sim

package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// wantTold checks that `cluster status --check` fails with a text, and that a node's /readyz and log have it too.
func (s *simulation) wantTold(n *bt.Node, readyz int, text string) {
	s.t.Helper()
	out, err := s.command("cluster", "status", "--check", "--broker", s.Others(n)[0].Addr)
	if err == nil || !strings.Contains(out, fmt.Sprintf("Node %d: %s", n.ID, text)) {
		s.t.Errorf("the status lacks %q: %v\n%s", text, err, out)
	}
	if code, body := n.AskAdmin(s.t, "GET", "/readyz"); code != readyz || !strings.Contains(body, text) || !strings.Contains(n.Log(), text) {
		s.t.Errorf("/readyz or the log lacks %q: %d %s", text, code, body)
	}
}

func (s *simulation) awaitHealthy() {
	s.await("the cluster is healthy", func() bool {
		_, err := s.command("cluster", "status", "--check", "--broker", s.Nodes[0].Addr)
		return err == nil
	})
}

func TestN69LeaderWhoseOnlyDiskHangsAnswersAndHandsOver(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		leader := bt.Pick(s.Nodes...)
		p := s.newPartition(leader)
		id, epoch := bt.Dial(s.t, leader.Addr).ProducerID()
		batch := bt.BatchOf("second").Idempotent(id, epoch, 0)
		thaw, began := hang(leader, ""), time.Now()
		sees(s.t, "the waiting Produce", "6", wireClient{s.t, leader, p.topic}.produce(-1, batch).ErrorCode)
		heir := s.Others(leader)[0]
		s.await("the retry is taken", func() bool { return wireClient{s.t, heir, p.topic}.produce(-1, batch).ErrorCode == 0 })
		if took := time.Since(began); took > 7*time.Second {
			s.t.Errorf("the handover took %v", took)
		}
		time.Sleep(beyondSession)
		s.wantTold(leader, http.StatusServiceUnavailable, "data directory "+leader.DataDir+" is stalled")
		thaw()
		s.awaitHealthy()
		p.awaitEverywhere("first second")
	})
}

func TestN78TransactionalProduceAtASickCoordinatorIsAnswered(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		sick := s.Controller(s.t, s.Nodes[0])
		x := bt.Dial(s.t, sick.Addr).NewTransactor(s.newPartition(sick).topic)
		request := x.ProduceRequest("v")
		request.TimeoutMillis = 30_000
		thaw, began := hang(sick, ""), time.Now()
		answer := x.Conn.Request(request, 12).(*kmsg.ProduceResponse)
		if took := time.Since(began); took > 7*time.Second {
			s.t.Errorf("the answer took %v", took)
		}
		sees(s.t, "the waiting Produce", "6", answer.Topics[0].Partitions[0].ErrorCode)
		thaw()
		s.awaitHealthy()
	})
}

func TestN70HungDirectoryDelaysNoOther(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		sick := s.Nodes[0]
		second := sick.DataDir + "-second"
		sick.Settings["log.dirs"] = sick.DataDir + "," + second
		s.start()
		c := s.startDefaultClient()
		other := s.startDefaultClient() // Each directory gets a partition that the node leads, and some that it follows.
		thaw := hang(sick, second)
		go other.watch(time.Minute)
		c.watch(time.Minute)
		dirs := sick.Request(s.t, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs
		for _, dir := range dirs {
			for _, topic := range dir.Topics {
				for _, replica := range topic.Partitions {
					p := sick.Metadata(s.t, topic.Topic).Topics[0].Partitions[replica.Partition]
					if inSync := slices.Contains(p.ISR, sick.ID); inSync == (dir.Dir == second) || len(p.ISR) < 2 {
						s.t.Errorf("a partition in %s is %+v", dir.Dir, p)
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
	simulate(t, nodes(3), func(s *simulation) {
		s.set("millrace.cache.bytes", "0")
		s.start()
		leader := bt.Pick(s.Nodes...)
		p := s.newPartition(leader)
		group, _ := s.Controller(s.t, leader).NewQueue(s.t, p.topic)
		for _, path := range segmentsOf(leader) {
			s.check(leader.Disk().Evict(path))
		}
		leader.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") && strings.Contains(path, fmt.Sprintf("%x", p.topic.ID)) {
				select {}
			}
		}
		conn, began := bt.Dial(s.t, leader.Addr), time.Now()
		conn.Send(bt.FetchRequest(12, 500, p.topic, bt.FetchFrom{}), 12)
		member := leader.NewShareConsumer(s.t, group, p.topic)
		member.Send(member.FetchRequest(bt.Waiting), 2)
		conn.MustClose()
		member.MustClose()
		wireClient{s.t, leader, p.topic}.awaitLeader(s.Others(leader)[0].ID)
		if took := time.Since(began); took > 7*time.Second {
			s.t.Errorf("the handover took %v", took)
		}
		s.wantTold(leader, http.StatusServiceUnavailable, "data directory "+leader.DataDir+" is stalled: a read")
	})
}

func TestN72StallIsOnlyReportedWithoutFailover(t *testing.T) {
	simulate(t, func() int { return bt.Pick(1, 3) }, func(s *simulation) {
		s.set("millrace.stall.failover.enable", "false")
		n, replicas := s.Nodes[0], []int32{1, 2, 3}[:len(s.Nodes)]
		if len(s.Nodes) == 1 {
			s.startAlone()
		} else {
			s.start()
		}
		w := wireClient{s.t, n, s.NewTopic(s.t, nil, replicas)}
		w.commit()
		id, epoch := w.dial().ProducerID()
		batch, before := oneRecord().Idempotent(id, epoch, 0), s.partitionStates()
		thaw, began := delayData(n, time.Hour), time.Now()
		req := w.produceRequest(-1, batch)
		req.TimeoutMillis = 15_000
		sees(s.t, "the waiting Produce", "7", producedPart(n.Request(s.t, req, 12)).ErrorCode)
		if took := time.Since(began); took < 14*time.Second || took > 16*time.Second {
			s.t.Errorf("it was answered after %v", took)
		}
		if code, body := n.AskAdmin(s.t, "GET", "/readyz"); code != http.StatusServiceUnavailable || !strings.Contains(body, "is stalled") {
			s.t.Errorf("/readyz: %d %s", code, body)
		}
		sees(s.t, "the partition", fmt.Sprint(before), s.partitionStates())
		thaw()
		retried := w.produce(-1, batch)
		sees(s.t, "the retry and the log end", "0 1 2", retried.ErrorCode, retried.BaseOffset, w.logEnd())
	})
}

func TestN73LostLinkAndWrongClockAreNamed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.start()
		others := s.Others(s.Controller(s.t, s.Nodes[0]))
		c, heal := s.startDefaultClient(), isolate(others[0], others[1])
		c.watch(time.Minute)
		s.wantTold(others[0], http.StatusOK, fmt.Sprintf("follower %d had stalled", others[1].ID))
		heal()
		s.awaitHealthy()
		others[0].Host().SetClock(-2 * time.Hour)
		time.Sleep(pauseMax + time.Second)
		s.wantTold(others[0], http.StatusOK, "the clock is ")
		others[0].Host().SetClock(0)
		s.awaitHealthy()
	})
}

func TestN75ControllerWithSlowLinksGivesWay(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.slowdown = bt.Pick[time.Duration](1, 2, 4, 8)
		s.start()
		s.startWorkload().awaitInSync()
		time.Sleep(probation)
		c := s.startDefaultClient()
		s.throttleLinks(s.Controller(s.t, s.Nodes[0]))
		s.phase("throttled")
		c.watch(2 * pauseMax)
	})
}
