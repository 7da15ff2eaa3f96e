//go:build sim

package scenario

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Each test brings about the state in which an alert of docs/alerts.yml fires, follows the remedy of docs/reference/alerts.md, and sees it
// clear. The conditions restate the quoted expressions, with shorter ranges. test/manual compares the quotes with the rules.

// seriesSum adds up the series of a node's metric.
func (s *simulation) seriesSum(n *bt.Node, name string) (sum float64) {
	found := false
	for line := range strings.Lines(n.Metrics(s.T)) {
		if strings.HasPrefix(line, name+" ") || strings.HasPrefix(line, name+"{") {
			value, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			s.Check(err)
			sum, found = sum+value, true
		}
	}
	if !found {
		s.T.Fatalf("node %d does not export %s", n.ID, name)
	}
	return sum
}

// increases returns how much each of a node's counters grows while a function runs.
func (s *simulation) increases(n *bt.Node, during func(), names ...string) (grown []float64) {
	for _, name := range names {
		grown = append(grown, -s.seriesSum(n, name))
	}
	during()
	for i, name := range names {
		grown[i] += s.seriesSum(n, name)
	}
	return grown
}

// wantRemedyClears checks that an alert is silent, fires after its cause, and is silent again after its remedy.
func (s *simulation) wantRemedyClears(fires func() bool, cause, remedy func()) {
	s.T.Helper()
	if fires() {
		s.T.Fatal("the alert fires without a cause")
	}
	cause()
	awaitAlert(s.Lab, "the alert fires", fires)
	remedy()
	awaitAlert(s.Lab, "the alert clears", func() bool { return !fires() })
}

func (s *simulation) raiseFlushMessages(topic bt.Topic) {
	_, err := s.command("topic", "alter", topic.Name, "--config", "flush.messages=1000000", "--config", neverFsync, "--broker", s.Nodes[0].Addr)
	s.Check(err)
}

// The rule is:
//
//	MillraceDiskFailed: increase(millrace_engine_sync_errors_total[5m]) > 0 or increase(millrace_engine_write_errors_total[5m]) >
//		0 or millrace_engine_failed == 1
func TestV60AlertDiskFailed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("log.flush.interval.messages", "1")
		s.StartAll()
		c, n := s.startDefaultClient(), bt.Pick(s.Nodes...)
		s.wantRemedyClears(func() bool { // The counters begin anew with the process.
			return s.seriesSum(n, "millrace_engine_sync_errors_total")+s.seriesSum(n, "millrace_engine_write_errors_total")+
				s.seriesSum(n, "millrace_engine_failed") > 0
		}, func() {
			n.Disk().Inject(disktest.Fault{Kind: bt.Pick(disktest.KindWrite, disktest.KindSync), Times: -1})
		}, func() {
			n.Disk().ClearFaults()
			n.End()
			s.StartAll()
			s.awaitHealthy()
			c.watch(lab.PauseMax)
		})
	})
}

// The rule is:
//
//	MillraceDiskUnwritable: millrace_disk_unwritable == 1
func TestV61AlertDiskUnwritable(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.rollOften(s.startDefaultClient())
		n, r := bt.Pick(s.Nodes...), bt.Pick(refusals...)
		s.wantRemedyClears(func() bool { return s.seriesSum(n, "millrace_disk_unwritable") == 1 },
			func() { r.begin(n) }, n.Disk().ClearFaults)
		s.awaitHealthy()
	})
}

// The rule is:
//
//	MillraceDiskStalled: millrace_disk_stalled == 1 or millrace_disk_evacuated == 1
func TestV62AlertDiskStalled(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.startDefaultClient()
		n := bt.Pick(s.Nodes...)
		var thaw func()
		s.wantRemedyClears(func() bool {
			return s.seriesSum(n, "millrace_disk_stalled")+s.seriesSum(n, "millrace_disk_evacuated") > 0
		},
			func() { thaw = hang(n, bt.Pick("", ".msg")); time.Sleep(lab.PauseMax) }, func() { thaw() })
		s.awaitHealthy()
	})
}

// The rule is:
//
//	MillraceSyncSlow: rate(millrace_engine_sync_seconds_sum[5m]) / rate(millrace_engine_sync_seconds_count[5m]) > 0.1 and
//		rate(millrace_engine_sync_seconds_sum[5m]) > 0.1
func TestV63AlertSyncSlow(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const span = 2 * time.Minute // It includes checkpoints, whose fsyncs stay slow.
		s.StartAlone()
		n, topic := s.Nodes[0], s.newSpreadTopic(1, map[string]string{"flush.messages": "1"})
		go func() { // The records are small, since a simulated broker may take a checkpoint every few kilobytes.
			for conn := bt.Dial(s.T, n.Addr); ; time.Sleep(250 * time.Millisecond) {
				conn.MustProduce(topic, 0, lab.OneRecord())
			}
		}()
		s.wantRemedyClears(func() bool {
			grown := s.increases(n, func() { time.Sleep(span) }, "millrace_engine_sync_seconds_sum", "millrace_engine_sync_seconds_count")
			s.T.Logf("%.0f batches of fsyncs took %.2f s", grown[1], grown[0])
			return grown[0]/grown[1] > 0.1 && grown[0]/span.Seconds() > 0.1
		}, func() { n.SlowDisk = 150 * time.Millisecond }, bt.Pick(func() { s.raiseFlushMessages(topic) }, func() { n.SlowDisk = 0 }))
	})
}

// The rule is:
//
//	MillraceBackpressure: rate(millrace_engine_backpressure_total[5m]) > 0
func TestV64AlertBackpressure(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Settings["log.dirs"] = n.DataDir
		for i := range 15 { // The directories share the bytes that may wait, which leaves 16 MiB to each.
			n.Settings["log.dirs"] += fmt.Sprint(",", n.DataDir, "-", i)
		}
		s.StartAlone()
		topic := s.newSpreadTopic(1, map[string]string{"flush.messages": "1"})
		w, batch := lab.WireClient{T: s.T, Node: n, Topic: topic}, bt.BatchOf(strings.Repeat("v", 1_000_000))
		burst := func() {
			var producing sync.WaitGroup
			for range 20 {
				producing.Go(func() { w.Produce(1, batch) })
				time.Sleep(100 * time.Millisecond)
			}
			producing.Wait()
		}
		s.wantRemedyClears(func() bool { return s.increases(n, burst, "millrace_engine_backpressure_total")[0] > 0 },
			func() { n.SlowDisk = 2 * time.Second }, bt.Pick(func() { s.raiseFlushMessages(topic) }, func() { n.SlowDisk = 0 }))
	})
}

// The rule is:
//
//	MillraceFollowerStalled: millrace_replication_stalled_follower_partitions > 0
func TestV65AlertFollowerStalled(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.startDefaultClient()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		leader, follower := others[0], others[1]
		var repair func()
		s.wantRemedyClears(func() bool { return s.seriesSum(leader, "millrace_replication_stalled_follower_partitions") > 0 }, func() {
			repair = bt.Pick(func() func() { return isolate(leader, follower) }, func() func() { return delayData(follower, time.Hour) })()
			time.Sleep(time.Minute)
		}, func() { repair() })
		s.awaitHealthy()
	})
}

// The rule is:
//
//	MillraceISRFlapping: changes(millrace_replication_isr_unplanned_exits_total[30m]) > 5 or max without (replica)
//		(changes(millrace_replication_isr_exits_total[30m]) - resets(millrace_replication_isr_exits_total[30m])) > 5
func TestV66AlertISRFlapping(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		others := s.Others(s.Controller(s.T, s.Nodes[0]))
		leader, follower := others[0], others[1]
		p := s.NewPartition(leader)
		trouble := func() {}
		s.wantRemedyClears(func() bool {
			changes := 0
			for range 6 {
				if s.increases(leader, func() {
					trouble()
					p.Write(leader, "more")
					time.Sleep(15 * time.Second)
				}, "millrace_replication_isr_unplanned_exits_total")[0] > 0 {
					changes++
				}
			}
			return changes > 5
		}, func() {
			trouble = func() {
				s.kill(follower)
				time.Sleep(lab.BeyondSession)
				s.StartAll()
			}
		}, func() { trouble = func() {} })
		s.awaitHealthy()
	})
}

func TestV66PlannedWorkIsNoFlapping(t *testing.T) {
	beOnCall(t, 3, "1", []int32{1, 2, 3}, func(o onCall) {
		leader, follower := o.Node(1), o.Node(3)
		exits := func(during func()) []float64 {
			return o.increases(leader, func() {
				during()
				time.Sleep(15 * time.Second)
				o.clears(alertUnderReplicated, alertReassignmentSlow)
			}, "millrace_replication_isr_shrinks_total", "millrace_replication_isr_exits_total", "millrace_replication_isr_unplanned_exits_total")
		}
		restart := func(end func(testing.TB), pause time.Duration) func() {
			return func() {
				end(o.T)
				time.Sleep(pause)
				o.StartAll()
			}
		}
		bt.Want(o.T, "a clean restart", fmt.Sprint(exits(restart(follower.Stop, lab.BeyondSession))), "[1 1 0]")
		bt.Want(o.T, "a crash", fmt.Sprint(exits(restart(follower.Kill, lab.BeyondSession))), "[1 1 1]")
		bt.Want(o.T, "a crash with a quick return", fmt.Sprint(exits(restart(follower.Kill, 0))[:2]), "[1 1]")
		bt.Want(o.T, "a reassignment", fmt.Sprint(exits(func() { o.do("topic alter TOPIC --replication-factor 2") })[1:]), "[0 0]")
	})
}

// The rule is:
//
//	MillraceDamageMended: increase(millrace_damage_mended_total[1h]) > 0
func TestV77AlertDamageMended(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(scrubPeriod, "10000")
		p, n := s.newRottenPartition(), bt.Pick(s.Nodes...)
		rotting := false
		age := func() {
			if rotting {
				p.flip(n, bt.Pick[int64](0, 1, 2, 3), inRecords)
			}
			time.Sleep(15 * time.Second)
		}
		s.wantRemedyClears(func() bool { return s.increases(n, age, "millrace_damage_mended_total")[0] > 0 },
			func() { rotting = true }, func() {
				p.awaitWhole(fourWords) // The manual says that nothing is lost.
				n.Wipe(s.T)
				rotting = false
				n.Restart(s.T)
			})
		p.awaitWhole(fourWords)
	})
}

// The rule is:
//
//	MillraceScrubberBehind: millrace_scrub_age_seconds > millrace_scrub_period_seconds and millrace_scrub_period_seconds > 0
func TestV81AlertScrubberBehind(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.runFor(15 * time.Minute)
		s.Set(scrubPeriod, "20000")
		s.StartAlone()
		n := s.Nodes[0]
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
		for range 8 {
			p.Write(n, strings.Repeat("x", 1<<19))
		}
		want := func(fires bool, span time.Duration) {
			s.T.Helper()
			for began := time.Now(); time.Since(began) < span; time.Sleep(span / 16) {
				age, period := s.seriesSum(n, "millrace_scrub_age_seconds"), s.seriesSum(n, "millrace_scrub_period_seconds")
				bt.Want(s.T, fmt.Sprintf("the alert at an age of %v s", age), age > period && period > 0, fires)
			}
		}
		want(false, 30*time.Second)
		n.BeforeDiskOperation = func(k disktest.Kind, path string) { // A pass takes some 40 s now.
			if k == disktest.KindRead && strings.HasSuffix(path, ".msg") {
				time.Sleep(500 * time.Millisecond)
			}
		}
		time.Sleep(30 * time.Second)
		want(true, 2*time.Minute)
		_, err := s.command("config", "set", "brokers", scrubPeriod+"=150000", "--broker", n.Addr)
		s.Check(err)
		want(false, 4*time.Minute)
	})
}

// Each append arrives while the one before it is still being fsynced, and so waits for it.
func TestV63AppendsBehindAnFsyncNeedNoneOfTheirOwn(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n, topic := s.Nodes[0], s.newSpreadTopic(1, map[string]string{"flush.messages": "1"})
		n.SlowDisk = 150 * time.Millisecond
		defer s.produceSteadily(topic, 1, 320_000)()
		time.Sleep(3 * time.Second)
		s.raiseFlushMessages(topic)
		time.Sleep(3 * time.Second)
		grown := s.increases(n, func() { time.Sleep(10 * time.Second) },
			"millrace_engine_sync_seconds_count", "millrace_engine_checkpoints_total")
		if grown[0] > grown[1]+2 {
			s.T.Errorf("%.0f batches of fsyncs for %.0f checkpoints, although flush.messages asks for none", grown[0], grown[1])
		}
	})
}
