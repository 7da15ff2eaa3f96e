package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	bt "millrace/test/brokertest"
)

func TestW55RecordsThatWaitDoNotEndDelivery(t *testing.T) {
	const records, batch = 50_000, 500
	f := func(verdict, config string) {
		t.Helper()
		q := newWorkQueue(t, nil, config)
		for range records / 5000 {
			q.produce(5000)
		}
		q.a.Take(bt.Limit(batch))
		for first := 0; first < records; {
			// A response ends early where the next records are not in the page cache.
			taken := len(q.a.Records)
			if taken == 0 || q.a.Records[0].Offset != int64(first) {
				t.Fatalf("the %d records of the response do not begin at offset %d", taken, first)
			}

			verdicts := strings.Repeat(verdict+"aaaaaaaaa", batch/10+1)[first%10:][:taken]
			q.a.Poll(bt.Limit(batch), bt.Acking(fmt.Sprintf("%d-%d%s", first, first+taken-1, verdicts)))
			first += taken
		}
		q.see("start 0 lag 5000", q.a.Offset())
		q.conn.Request(bt.DeleteTopicsRequest(q.topic.Name), 5)
		bt.Eventually(t, "no letter waits, since other tests count them", func() bool {
			return q.broker.Metric(t, "millrace_share_dead_letters_waiting") == 0
		})
	}
	f("j", deadLetterTopic+"="+bt.FreshName("dlq.missing"))
	f("r", "millrace.share.retry.backoff.ms=3600000")
}

func TestW56WaitingLettersOutlastOperators(t *testing.T) {
	refused, missing := kerr.PolicyViolation.Code, bt.FreshName("dlq.missing")
	q := newWorkQueue(t, []int{3}, deadLetterTopic+"="+missing)
	group, topic := q.a.Group, q.topic.Name
	q.see("0-2#1, ok", q.a.Take(), q.a.Ack("0-2aja"))
	codes(t, "delete with a member, leave", "[NON_EMPTY_GROUP 0]", q.conn.DeleteGroup(group), q.member.Leave())
	codes(t, "delete the group, delete its offsets, skip the letter", errorNames(refused, refused, refused),
		q.conn.DeleteGroup(group), q.conn.DeleteShareOffsets(group, topic), q.conn.AlterShareOffset(group, topic, 0, 2))
	codes(t, "reset another partition, and this one to before the letter", "[0 0]",
		q.conn.AlterShareOffset(group, topic, 1, 0), q.conn.AlterShareOffset(group, topic, 0, 1))
	q.see("1-2#1, ok", q.a.Take(), q.a.Ack("1-2ja"))

	dead := q.broker.CreateTopic(t, missing, 1, map[string]string{takesDeadLetters: "true"})
	bt.Eventually(t, "the group is deleted", func() bool { return q.conn.DeleteGroup(group) == bt.ErrNone })
	bt.Want(t, "the letter is written", q.conn.LogEnd(dead, 0) > 0, true)
}

func TestW57CrashedWorkersPartitionGoesToTheOthers(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.share.session.timeout.ms": "3600000", "group.share.max.session.timeout.ms": "3600000"})
	topic, group := b.NewTopic(t, 2, nil), bt.FreshName("w57")
	survivor, lost := b.NewShareMember(t, group, topic.Name).Join(), b.NewShareMember(t, group, topic.Name).Join()
	reads := func(m *bt.ShareMember) int {
		bt.Want(t, "heartbeat", m.Beat().ErrorCode, bt.ErrNone)
		return len(m.Assigned[topic.ID])
	}
	bt.Want(t, "partitions of each", fmt.Sprint(reads(survivor), reads(lost)), "1 1")
	lost.NetConn.Close()
	bt.Eventually(t, "the survivor reads both partitions", func() bool { return reads(survivor) == 2 })

	lost.Conn = bt.Dial(t, b.Addr) // only its connection had failed
	bt.Want(t, "partitions after the return", fmt.Sprint(reads(lost), reads(survivor)), "1 1")
	bt.Want(t, "they read the same", lost.Assigned[topic.ID][0] == survivor.Assigned[topic.ID][0], false)
}
