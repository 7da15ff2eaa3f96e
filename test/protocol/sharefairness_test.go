package protocol

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func (q *workQueue) grow(partitions int32) {
	q.Helper()
	req := &kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000}
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: q.topic.Name, Count: partitions}}
	bt.Want(q.T, "add partitions", q.conn.Request(req, 2).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode, bt.ErrNone)
}

func TestW51PartitionAddedWhileNoWorkerRuns(t *testing.T) {
	for _, reset := range []string{"latest", "by_duration:PT1M"} {
		q := newWorkQueue(t, nil, "share.auto.offset.reset="+reset)
		codes(t, "leave", "[0]", q.member.Leave())
		q.grow(3)
		q.conn.MustProduce(q.topic, 2, bt.NewBatch(bt.Values(bt.Now()-3_600_000, "a", "b", "c")...))
		q.member.Join()
		q.a.Partitions = []int32{2}
		q.see("start 0 lag 3", q.a.Offset())
		q.see("p2:0-2#1", q.a.Take())

		codes(t, "leave", "[0]", q.member.Leave())
		q.grow(4)
		q.conn.MustProduce(q.topic, 3, bt.Numbered(0, 2))
		bt.Eventually(t, "lag without a member", func() bool { return q.conn.ShareOffset(q.a.Group, q.topic.Name, 3) == "start 0 lag 2" })
	}
}

func TestW51ResetOfOnePartitionLeavesTheOthersAtLatest(t *testing.T) {
	b, c := start(t)
	topic, group := b.NewTopic(t, 2, nil), bt.FreshName("w51")
	c.MustProduce(topic, 1, bt.NewBatch(bt.Values(bt.Now()-60_000, "old")...))
	codes(t, "reset", "[0]", c.AlterShareOffset(group, topic.Name, 0, 0))
	b.NewShareMember(t, group, topic.Name).Join()
	c.MustProduce(topic, 1, bt.Numbered(1, 1))
	worker := b.NewShareConsumer(t, group, topic)
	worker.Partitions = []int32{1}
	bt.Want(t, "records", worker.Take(), "p1:1-1#1")
}

// backlogs returns a queue with the given number of records in each partition. The leader has loaded all the partitions.
func backlogs(t *testing.T, partitions int32, records int, configs ...string) *workQueue {
	b, _ := start(t)
	q := workQueueOn(t, b, b.NewTopic(t, partitions, nil), nil, configs...)
	for p := range partitions {
		q.conn.MustProduce(q.topic, p, bt.Numbered(0, records))
		q.conn.ShareOffset(q.a.Group, q.topic.Name, p)
	}
	q.a = q.worker(partitions)
	return q
}

// worker returns a new consumer of the first partitions.
func (q *workQueue) worker(partitions int32) *bt.ShareConsumer {
	c := q.broker.NewShareConsumer(q, q.a.Group, q.topic)
	for p := int32(1); p < partitions; p++ {
		c.Partitions = append(c.Partitions, p)
	}
	return c
}

// acquired lists the records that the last fetch acquired, as partition:offset.
func acquired(c *bt.ShareConsumer) (records []string) {
	for _, t := range c.Last.Topics {
		for _, p := range t.Partitions {
			for _, a := range p.AcquiredRecords {
				for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
					records = append(records, fmt.Sprintf("%d:%d", p.Partition, offset))
				}
			}
		}
	}
	return records
}

// commit acknowledges all the records of a fetch with one verdict, in a ShareAcknowledge.
func (q *workQueue) commit(c *bt.ShareConsumer, fetched *kmsg.ShareFetchResponse, verdict int8) {
	q.Helper()
	q.see("ok", c.Ack("", func(r *kmsg.ShareAcknowledgeRequest) {
		r.Topics[0].Partitions = nil
		for _, p := range fetched.Topics[0].Partitions {
			part := kmsg.ShareAcknowledgeRequestTopicPartition{Partition: p.Partition}
			for _, a := range p.AcquiredRecords {
				batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: a.FirstOffset, LastOffset: a.LastOffset, AcknowledgeTypes: []int8{verdict}}
				part.AcknowledgementBatches = append(part.AcknowledgementBatches, batch)
			}
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, part)
		}
	}))
}

const verdictAccept, verdictRelease = 1, 2

func TestW52PartitionsTakeTurnsWhateverElseIsSent(t *testing.T) {
	f := func(what, want string, between func(q *workQueue)) {
		t.Helper()
		q := backlogs(t, 2, 10)
		var got []string
		for range 4 {
			q.a.Take(bt.Limit(1))
			got = append(got, acquired(q.a)...)
			between(q)
		}
		bt.Want(t, what, fmt.Sprint(got), want)
	}
	const alternating = "[0:0 1:0 0:1 1:1]"
	f("a commit after each poll", alternating, func(q *workQueue) { q.commit(q.a, q.a.Last, verdictAccept) })
	f("a fetch that wants no records", alternating, func(q *workQueue) { q.a.Poll(bt.Limit(0)) })
	f("a session that is opened again", alternating, func(q *workQueue) { q.a.Epoch = 0 })
	f("a new worker for each record", alternating, func(q *workQueue) {
		q.commit(q.a, q.a.Last, verdictAccept)
		q.see("ok", q.a.Ack("", closing))
		q.a = q.worker(2)
	})
}

func TestW53PoisonTakesNoOtherRecordWithIt(t *testing.T) {
	const partitions, records = 3, 20
	// work runs workers that fail on poison records until nothing is left, and checks that all other records were accepted.
	work := func(t *testing.T, poison []string, fetchesAhead, crashes bool) {
		q, accepted := backlogs(t, partitions, records), 0
		var held []*kmsg.ShareFetchResponse
		var contents [][]string
		fetch := func() {
			q.a.Poll(bt.Limit(3 * records))
			if got := acquired(q.a); len(got) > 0 {
				held, contents = append(held, q.a.Last), append(contents, got)
			}
		}
		for fetch(); len(held) > 0; {
			if fetchesAhead && len(held) == 1 {
				fetch()
			}
			fails := slices.ContainsFunc(contents[0], func(record string) bool { return slices.Contains(poison, record) })
			switch {
			case fails && crashes:
				q.see("ok", q.a.Ack("", closing)) // like a closed connection, but the test knows when it has taken effect
				q.a, held, contents = q.worker(partitions), nil, nil
			case fails:
				q.commit(q.a, held[0], verdictRelease)
				held, contents = held[1:], contents[1:]
			default:
				q.commit(q.a, held[0], verdictAccept)
				accepted += len(contents[0])
				held, contents = held[1:], contents[1:]
			}
			if len(held) == 0 {
				fetch()
			}
		}
		bt.Want(t, "accepted records", accepted, partitions*records-len(poison))
		for p := range int32(partitions) {
			q.see(fmt.Sprint("start ", records, " lag 0"), q.conn.ShareOffset(q.a.Group, q.topic.Name, p))
		}
	}
	t.Run("the worker dies", func(t *testing.T) { work(t, []string{"0:10"}, false, true) })
	t.Run("the worker releases its poll", func(t *testing.T) { work(t, []string{"0:10"}, false, false) })
	t.Run("the worker fetches ahead and dies", func(t *testing.T) { work(t, []string{"0:10", "1:3", "2:17"}, true, true) })
}

func TestW53FetchDoesNotHoldUpTheAcknowledgementThatItWaitsFor(t *testing.T) {
	q := newWorkQueue(t, []int{3}, "share.delivery.count.limit=2")
	q.see("0-1#1, 2-2#1, ok", q.b.Take(bt.Limit(2)), q.a.Take(), q.b.Ack("", closing))
	q.see("nothing, ok, 0-0#2", q.a.Take(), q.a.Ack("2a"), q.a.Take())
	q.see("nothing, 1-1#2", q.a.Take(), q.a.Take(bt.Acking("0a")))
}
