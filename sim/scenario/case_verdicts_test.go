//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// unreadLog is a partition that has no figure in common with another.
type unreadLog struct {
	topic                 bt.Topic
	partition             int32
	start, committed, end int64
	written               time.Time
}

// Each node leads several partitions of both topics, and has replicas of all.
func TestVerdictsHaveTheFiguresOfEachPartitionsOwnLog(t *testing.T) {
	const apart, rounds = 20 * time.Second, 5 * time.Second
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.runFor(10 * time.Minute)
		e.begin()
		var logs []unreadLog
		for range 2 {
			topic := e.NewTopic(e.T, nil, slices.Repeat([][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, 2)...)
			for p := range int32(6) {
				time.Sleep(apart)
				i := int64(len(logs))
				l := unreadLog{topic: topic, partition: p, start: i, committed: 2 * i, end: 3*i + 1, written: time.Now()}
				leader := e.Nodes[p%3]
				e.dial(leader).MustProduce(topic, p, bt.BatchOf(make([]string, l.end)...))
				e.sees("a deletion succeeds", "true", checker.Succeeded(e.ask(leader, bt.DeleteRecordsRequest(topic, p, l.start))))
				logs = append(logs, l)
			}
		}

		coordinator := func() *bt.Node { return e.Controller(e.T, e.running()[0]) }
		var read []unreadLog
		commitAndCompare := func(when string, more ...unreadLog) {
			for _, l := range more {
				req := (&bt.Member{Group: "g", Generation: -1}).CommitRequest(l.topic, l.committed, nil)
				req.Topics[0].Partitions[0].Partition = l.partition
				e.Await("the offset is committed", func() bool { return checker.Succeeded(e.ask(coordinator(), req)) })
			}
			read = append(read, more...)
			time.Sleep(rounds)

			judged := checker.VerdictsIn(e.ask(coordinator(), checker.VerdictRequest("g")).(*kmsg.OffsetFetchResponse))
			for _, l := range logs {
				at := checker.TopicPartition{Topic: l.topic.Name, Partition: l.partition}
				if v, listed := judged[at]; listed && !slices.Contains(read, l) {
					e.sees(fmt.Sprint("the cause and lag of ", at, ", which has no offset"), fmt.Sprint("no_commit ", l.end-l.start), v.Cause, v.Lag)
					delete(judged, at)
				}
			}
			bt.Require(e.T, "the partitions with a verdict "+when, len(judged), len(read))
			for _, l := range read {
				what := fmt.Sprintf("%s-%d %s", l.topic.Name, l.partition, when)
				v := judged[checker.TopicPartition{Topic: l.topic.Name, Partition: l.partition}]
				e.sees("the log start, offset and lag of "+what, fmt.Sprint(l.start, l.committed, l.end-l.committed), v.Start, v.Offset, v.Lag)
				age := time.Since(l.written)
				e.between("the seconds behind in "+what, v.Behind, (age - rounds).Seconds(), (age + rounds).Seconds())
			}
		}

		some := shuffled(logs)
		commitAndCompare("at first", some[:6]...)
		commitAndCompare("beside new partitions", some[6:]...)
		e.Others(coordinator())[0].Stop(e.T)
		commitAndCompare("under other leaders")
		e.begin()
		coordinator().Stop(e.T)
		time.Sleep(rounds)
		commitAndCompare("at another coordinator")
		e.begin()
	})
}

// The group's last commit is long before its member leaves, and the retention counts from the latter, also after a restart.
func TestStoppedGroupIsWarnedBeforeItsOffsetsExpire(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("offsets.retention.minutes=10", "offsets.retention.check.interval.ms=1000")
		topic := e.newTopic(1)
		e.conn.MustProduce(topic, 0, bt.Numbered(0, 10))
		m := e.node.NewMember(e.T, "g", topic.Name)
		m.Session = 600_000
		m.Enter()()
		bt.Want(e.T, "sync", m.Sync(map[string]string{m.ID: ""}).ErrorCode, bt.ErrNone)
		bt.Want(e.T, "commit", m.Commit(8, topic, 3, nil), bt.ErrNone)
		time.Sleep(3 * time.Minute)
		m.Leave()
		e.node.Stop(e.T)
		e.begin()

		causesAfter := func(wait time.Duration) (causes []string) {
			time.Sleep(wait)
			for _, v := range checker.VerdictsIn(e.ask(e.node, checker.VerdictRequest("g")).(*kmsg.OffsetFetchResponse)) {
				causes = append(causes, v.Cause)
			}
			return causes
		}
		e.sees("the causes with three minutes left", "[]", causesAfter(7*time.Minute))
		e.sees("the causes with one minute left", "[offset_expiring]", causesAfter(2*time.Minute))
		e.sees("the partitions after the expiry", "0", len(causesAfter(2*time.Minute)))
		e.begin()
	})
}
