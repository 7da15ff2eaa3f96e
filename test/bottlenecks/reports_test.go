package bottlenecks

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/progress"
)

// reread runs a consumer that commits and goes on at the offset that next returns for each record.
func (g *groups) reread(group string, next func(offset int64) int64) {
	client := g.client(group, kgo.ConsumerGroup(group), kgo.ConsumeTopics(group), kgo.DisableAutoCommit())
	g.T.Cleanup(client.Close)
	g.repeat(200*time.Millisecond, func(ctx context.Context) {
		for _, r := range client.PollRecords(ctx, 1).Records() {
			offsets := map[string]map[int32]kgo.EpochOffset{group: {0: {Epoch: -1, Offset: next(r.Offset)}}}
			client.CommitOffsetsSync(ctx, offsets, nil)
			if next(r.Offset) != r.Offset+1 {
				client.SetOffsets(offsets)
			}
		}
	})
}

// idle runs a member that subscribes to its topic, is assigned some partitions, and sends nothing but heartbeats.
func (g *groups) idle(group string, partitions ...int32) (stop func()) {
	m := g.Node(g.Quorum(g.Nodes[0]).LeaderID).NewMember(g.T, group, group)
	m.Enter()()
	var assignment kmsg.ConsumerMemberAssignment
	if len(partitions) > 0 {
		assignment.Topics = []kmsg.ConsumerMemberAssignmentTopic{{Topic: group, Partitions: partitions}}
	}
	m.Sync(map[string]string{m.ID: string(assignment.AppendTo(nil))})
	return g.repeat(time.Second, func(context.Context) { m.Heartbeat() })
}

// TestVerdictsOnPublicReports stages five reports from the issue trackers of client libraries.
func TestVerdictsOnPublicReports(t *testing.T) {
	run(t, func(s stage) {
		g := s.startForGroups()
		for _, topic := range []string{"same-offset", "loops", "unassigned", "frozen", "never-fetches"} {
			g.create(topic, 1)
			if topic != "loops" {
				g.feed(10, kgo.Record{Topic: topic})
			}
		}

		// tulios/kafkajs 1232: it commits and reads one offset again and again.
		g.reread("same-offset", func(offset int64) int64 { return offset })
		// microsoft/CSharpClient-for-Kafka 62: at the end of 40 records it goes back to an earlier one, in a loop.
		s.paste("seq 40 | millrace produce loops")
		g.reread("loops", func(offset int64) int64 { return map[bool]int64{false: offset + 1, true: 4}[offset == 39] })
		// SOHU-Co/kafka-node 1363: the group is stable, but its leader has assigned the partition to nobody.
		g.run("group", "reset-offsets", "unassigned", "--topic", "unassigned", "--to-earliest", "--execute")
		defer g.idle("unassigned")()
		// dpkp/kafka-python 1554: the client deadlocks, and its session expires.
		frozen := g.librdkafka("frozen", "session.timeout.ms=10000")
		// ah-/rdkafka-dotnet 61: the application never takes up its first assignment.
		defer g.idle("never-fetches", 0)()

		g.watch(30*time.Second, func(now map[string]listed) bool { return now["frozen"].Verdict == progress.Current })
		s.Check(frozen.cmd.Process.Signal(syscall.SIGSTOP))
		g.awaitTrouble(110*time.Second,
			map[string]progress.Verdict{"same-offset": progress.Stuck, "loops": progress.Stuck, "unassigned": progress.NoMember})

		// A broker cannot tell these two from an abandoned group, and from a consumer that keeps its offsets elsewhere.
		t.Log("\n" + g.run("group", "describe", "--all-groups"))
		if now := g.list(); now["frozen"].Verdict != progress.NoMember || now["never-fetches"].Cause != progress.NoCommit {
			t.Errorf("got %s and %s", now["frozen"], now["never-fetches"])
		}
	})
}
