package bottlenecks

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/kafka/group/progress"
	"millrace/perf/diagnosis"
)

func TestVerdictOnPoisonRecords(t *testing.T) {
	run(t, func(s stage) {
		g := s.startForGroups()
		for _, topic := range []string{"java", "rd"} {
			g.create(topic, 12)
			g.feed(120, kgo.Record{Topic: topic, Value: make([]byte, 100)})
		}
		g.java("java", "app.poison=7:150", "client.id=billing-1")
		stuck := g.librdkafka("rd", "app.poison=3:150", "group.protocol=consumer")
		g.awaitTrouble(80*time.Second, map[string]progress.Verdict{"java": progress.Stuck, "rd": progress.Stuck})

		described := g.run("group", "--describe", "--all-groups")
		t.Log(g.run("group", "list") + "\n" + described)
		g.wantIn("group describe", described, "stuck in java:7, at offset 150", `client "billing-1"`, "consume rd --partition 3 --from 150 ")
		if n := strings.Count(described, "STUCK"); n != 2 {
			t.Errorf("%d partitions are stuck, want 2", n)
		}
		for _, page := range g.page("/api/group?id=java") {
			g.wantIn("the admin API", page, `"verdict":"stuck","trouble":true`, "stuck in java:7")
		}
		g.wantIn("the metrics", strings.Join(g.page("/metrics"), ""),
			`millrace_group_trouble{group="java",partition="7",topic="java",verdict="stuck"} 1`,
			`millrace_group_verdict{group="rd",verdict="stuck"} 1`)
		asked := s.Nodes[2]
		g.wantIn("top", s.Exec("env", "MILLRACE_ADMIN_TOKEN="+asked.Settings["millrace.admin.token"], "millrace", "top", "--admin", asked.AdminAddr),
			"STUCK")
		s.named(diagnosis.StuckPartition, "is stuck in")
		g.run("cluster", "status", "--check")

		// The printed commands save the record and skip it.
		stuck.end(syscall.SIGTERM)
		commands := regexp.MustCompile(`(?m)^  (millrace .*)$`).FindAllStringSubmatch(g.run("group", "describe", "rd"), -1)
		if len(commands) != 2 {
			t.Fatalf("want two commands, got %q", commands)
		}
		g.wantIn("the saved records", s.Exec("sh", "-ec", "cd "+t.TempDir()+"; "+commands[0][1]+"; head -1 stuck-rd-3.json"), `"offset":150`)
		s.Exec("sh", "-c", commands[1][1])
		g.librdkafka("rd", "app.poison=3:150", "group.protocol=consumer")
		if !g.watch(30*time.Second, func(now map[string]listed) bool { return now["rd"].Verdict == progress.Current }) {
			t.Error("the commands did not help")
		}
	})
}

func TestVerdictOnAMemberThatKeepsCrashing(t *testing.T) {
	run(t, func(s stage) {
		g := s.startForGroups()
		g.create("billing", 12)
		g.feed(120, kgo.Record{Topic: "billing"})
		g.java("billing", "client.id=steady", "partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor")
		g.librdkafka("billing", "client.id=steady")
		g.watch(30*time.Second, func(now map[string]listed) bool { return now["billing"].Verdict == progress.Current })

		g.repeat(0, func(ctx context.Context) {
			c := g.librdkafka("billing", "client.id=crasher")
			select {
			case <-ctx.Done():
			case <-time.After(8 * time.Second):
			}
			c.end(syscall.SIGKILL)
		})
		g.awaitTrouble(130*time.Second, map[string]progress.Verdict{"billing": progress.Rebalancing})
		g.wantIn("group describe", g.run("group", "describe", "billing"), "REBALANCING", `waits for client "crasher" at`)
		s.named(diagnosis.Rebalancing, `waits for client "crasher"`)
	})
}

func TestVerdictOnStreamsAndShareGroups(t *testing.T) {
	run(t, func(s stage) {
		g := s.startForGroups()
		for _, topic := range []string{"streams", "share"} {
			g.create(topic, 2)
			g.feed(100, kgo.Record{Topic: topic})
		}
		g.java("streams", "app.kind=streams", "group.protocol=streams", "app.work=0.03", "commit.interval.ms=5000", "state.dir="+t.TempDir())
		g.java("share", "app.kind=share", "app.work=0.03", "max.poll.records=50")
		g.awaitTrouble(100*time.Second, map[string]progress.Verdict{"streams": progress.FallingBehind, "share": progress.FallingBehind})
		described := g.run("group", "describe", "streams", "share")
		t.Log(described)
		g.wantIn("group describe", described, "More members help, up to one for each of its 2", "they share each partition")
	})
}

func TestVerdictOnRetentionThatOvertakesConsumers(t *testing.T) {
	run(t, func(s stage) {
		g := s.startForGroups()
		// Retention deletes whole segments, so a prediction may be off by one. These last 10 s.
		g.create("time", 1, "retention.ms=75000", "segment.ms=10000")
		g.create("size", 1, "retention.bytes=7500000", "segment.bytes=1048576", "millrace.compress.after.ms=-1")
		consumers := map[string]*consumer{
			"time": g.java("time", "app.work=0.03", "max.poll.records=20", "max.partition.fetch.bytes=50000"),
			"size": g.librdkafka("size", "app.work=0.03", "max.partition.fetch.bytes=50000", "queued.max.messages.kbytes=50",
				"fetch.queue.backoff.ms=50"),
		}
		for topic := range consumers {
			g.feed(100, kgo.Record{Topic: topic, Value: make([]byte, 1000)})
		}

		// The first prediction is held against the time at which the log start passes the committed offset.
		type prediction struct {
			at      time.Time
			seconds float64
			checked bool
		}
		predictions := map[string]*prediction{}
		expiring := ""
		skipped := g.watch(180*time.Second, func(now map[string]listed) bool {
			starts, err := g.admin.ListStartOffsets(t.Context(), "time", "size")
			s.Check(err)
			for id := range consumers {
				commits, err := g.admin.FetchOffsets(t.Context(), id)
				s.Check(err)
				switch p, row := predictions[id], now[id]; {
				case p == nil && row.ExpiresInSeconds != nil:
					predictions[id] = &prediction{at: time.Now(), seconds: *row.ExpiresInSeconds}
					expiring = strings.Join(g.page("/metrics"), "")
				case p != nil && !p.checked && (starts[id][0].Offset > commits[id][0].At || row.Skipped > 0):
					p.checked = true
					took := time.Since(p.at).Seconds()
					t.Logf("%s: the loss was predicted in %.0f s, and came in %.0f s", id, p.seconds, took)
					if math.Abs(took-p.seconds) > p.seconds/5 {
						t.Error("that is off by more than a fifth")
					}
				}
			}
			return now["time"].Verdict == progress.Skipped && now["size"].Verdict == progress.Skipped
		})
		if !skipped || len(predictions) < 2 {
			t.Fatalf("want two predictions and two skips, got %v and:\n%s", predictions, g.run("group", "describe", "--all-groups"))
		}
		g.wantIn("the metrics", expiring, "millrace_group_expiry_seconds{group=")
		g.wantIn("the metrics", strings.Join(g.page("/metrics"), ""), `millrace_group_skipped_records{group="size",partition="0",topic="size"}`)
		s.named(diagnosis.SkippedRecords, "records were deleted unread")

		// A client that is refused may also drop what it has buffered.
		if !g.watch(20*time.Second, func(now map[string]listed) bool {
			for id, c := range consumers {
				t.Logf("%s: the consumer has skipped %d records, and %d are reported", id, c.skipped.Load(), now[id].Skipped)
				if math.Abs(float64(now[id].Skipped-c.skipped.Load())) > 100 {
					return false
				}
			}
			return true
		}) {
			t.Error("the counts differ")
		}
	})
}

// writeTransactions ends a topic's log with a committed and an aborted transaction.
func (g *groups) writeTransactions(topic string) {
	client := g.client("ledger", kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))
	defer client.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		g.Check(client.BeginTransaction())
		for range 200 {
			g.Check(client.ProduceSync(g.T.Context(), kgo.StringRecord("x")).FirstErr())
			if end == kgo.TryCommit {
				break
			}
		}
		g.Check(client.EndTransaction(g.T.Context(), end))
	}
}

// writeCompacted leaves a topic with one record, after which compaction has removed 200.
func (g *groups) writeCompacted(topic string) {
	client := g.client("cache", kgo.DefaultProduceTopic(topic))
	defer client.Close()
	g.Check(client.ProduceSync(g.T.Context(), kgo.KeyStringRecord("kept", "x")).FirstErr())
	tombstones := make([]*kgo.Record, 200)
	for i := range tombstones {
		tombstones[i] = &kgo.Record{Key: fmt.Append(nil, i)}
	}
	g.Check(client.ProduceSync(g.T.Context(), tombstones...).FirstErr())
	g.Check(client.ProduceSync(g.T.Context(), kgo.KeyStringRecord("last", "x")).FirstErr()) // The last append keeps its tombstones.
}

func TestVerdictsOnInnocentConsumers(t *testing.T) {
	run(t, func(s stage) {
		s.Set("log.cleaner.backoff.ms", "500")
		g := s.startForGroups()
		g.create("compacted", 1, "cleanup.policy=compact", "delete.retention.ms=1", "max.compaction.lag.ms=1000", "min.cleanable.dirty.ratio=0")
		g.writeCompacted("compacted")
		for _, topic := range []string{"sink", "assigned", "nightly", "deployed", "reset", "future"} {
			g.create(topic, 3, "message.timestamp.after.max.ms=9223372036854775807")
		}
		g.create("past", 3, "retention.ms=-1")
		g.create("abandoned", 3, "retention.ms=20000", "segment.ms=5000")
		g.run("config", "set", "group", "abandoned", "millrace.skipping.allowed=true")
		g.create("quiet", 3)
		g.create("markers", 1)
		g.writeTransactions("markers")
		s.paste("seq 100 | millrace produce quiet")
		for _, topic := range []string{"sink", "assigned", "nightly", "deployed", "reset", "abandoned"} {
			g.feed(30, kgo.Record{Topic: topic})
		}
		g.feed(30, kgo.Record{Topic: "past", Timestamp: time.Now().AddDate(-10, 0, 0)})
		g.feed(30, kgo.Record{Topic: "future", Timestamp: time.Now().AddDate(10, 0, 0)})

		g.java("sink", "app.commit=60")
		g.java("markers", "app.commit=1", "isolation.level=read_committed")
		g.librdkafka("assigned", "app.commit=20", "app.assign=3")
		g.librdkafka("quiet")
		g.librdkafka("past")
		g.librdkafka("future", "group.protocol=consumer")
		leaving := []*consumer{g.librdkafka("nightly"), g.librdkafka("abandoned"), g.librdkafka("reset")}
		old := []*consumer{g.librdkafka("deployed"), g.librdkafka("deployed")}
		s.Await("compaction has removed the tombstones", func() bool {
			return strings.Count(g.run("consume", "compacted", "--format", "json"), `"offset"`) == 2
		})
		g.librdkafka("compacted", "app.commit=1")

		calm := func(seconds time.Duration) {
			g.watch(seconds*time.Second, func(now map[string]listed) bool {
				for _, row := range now {
					if row.Trouble {
						t.Fatalf("a false alarm: %s\n%s", row, g.run("group", "describe", row.Group))
					}
				}
				return false
			})
		}
		calm(15)
		for _, c := range leaving {
			c.end(syscall.SIGTERM)
		}
		// The rebalance of this deployment waits for the session of a member that was killed.
		old[0].end(syscall.SIGKILL)
		old[1].end(syscall.SIGTERM)
		g.librdkafka("deployed")
		calm(30)
		g.run("group", "reset-offsets", "reset", "--topic", "reset", "--to-earliest", "--execute")
		g.librdkafka("reset", "app.work=0.01")
		calm(45)
		g.librdkafka("nightly", "app.work=0.005")
		calm(35)

		t.Log("\n" + g.run("group", "list"))
		now := g.list()
		for id, row := range now {
			if want := map[bool]progress.Verdict{false: progress.Current, true: progress.NoMember}[id == "abandoned"]; row.Verdict != want {
				t.Errorf("want %s: %s", want, row)
			}
		}
		for _, id := range []string{"markers", "compacted", "past", "future"} {
			if row := now[id]; *row.BehindSeconds > 10 || (row.Lag < 200 && (id == "markers" || id == "compacted")) {
				t.Errorf("want no time behind: %s", row)
			}
		}
		if metrics := strings.Join(g.page("/metrics"), ""); regexp.MustCompile(`\nmillrace_group_(trouble|expiry|skipped)`).MatchString(metrics) {
			t.Error("the metrics show trouble")
		}
		s.nothing(s.Nodes[1], "innocent", "")

		// The sink's next commit is most of a minute away, and the new coordinator has not seen one.
		coordinator := s.Node(s.Quorum(s.Nodes[0]).LeaderID)
		coordinator.Stop(t)
		seen := []progress.Verdict{}
		g.watch(10*time.Second, func(now map[string]listed) bool {
			seen = append(seen, now["sink"].Verdict)
			for _, row := range now {
				if row.Trouble {
					t.Fatalf("a false alarm: %s", row)
				}
			}
			return false
		})
		if !slices.Contains(seen, progress.Unknown) {
			t.Errorf("after a change of coordinator the sink was %v", seen)
		}
	})
}
