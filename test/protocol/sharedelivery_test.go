package protocol

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// workQueue is a topic, a share group that reads it, and two consumers.
type workQueue struct {
	*testing.T
	broker *bt.Broker
	conn   *bt.Conn
	topic  bt.Topic
	member *bt.ShareMember
	a, b   *bt.ShareConsumer
	end    int
}

// newWorkQueue returns a queue whose topic has one batch of each size.
func newWorkQueue(t *testing.T, sizes []int, configs ...string) *workQueue {
	b, _ := start(t)
	return workQueueOn(t, b, b.NewTopic(t, 2, nil), sizes, configs...)
}

func workQueueOn(t *testing.T, b *bt.Broker, topic bt.Topic, sizes []int, configs ...string) *workQueue {
	group, member := b.NewQueue(t, topic, configs...)
	q := &workQueue{T: t, broker: b, conn: bt.Dial(t, b.Addr), topic: topic, member: member,
		a: b.NewShareConsumer(t, group, topic), b: b.NewShareConsumer(t, group, topic)}
	q.produce(sizes...)
	return q
}

func (q *workQueue) produce(sizes ...int) {
	for _, n := range sizes {
		q.conn.MustProduce(q.topic, 0, bt.Numbered(q.end, n))
		q.end += n
	}
}

// see compares results, which are joined by commas.
func (q *workQueue) see(want string, got ...string) {
	q.Helper()
	if joined := strings.Join(got, ", "); joined != want {
		q.Fatalf("got %s\nwant %s", joined, want)
	}
}

func (q *workQueue) awaitOffset(want string) {
	q.Helper()
	bt.Eventually(q, want, func() bool { return q.conn.ShareOffset(q.a.Group, q.topic.Name, 0) == want })
}

func atEpoch(epoch int32) bt.ShareOption {
	return func(q *kmsg.ShareFetchRequest) { q.ShareSessionEpoch = epoch }
}

func closing(q *kmsg.ShareAcknowledgeRequest) { q.ShareSessionEpoch = -1 }

func TestW08ShareSessionsCountEpochs(t *testing.T) {
	q := newWorkQueue(t, nil)
	a := q.a
	q.see("error 122, error 122, error 123, error 42", a.Poll(atEpoch(1)), a.Poll(atEpoch(-1)), a.Ack("0a"), a.Poll(bt.Acking("0a")))
	q.see("nothing, nothing, error 123, error 123, error 123, nothing", a.Poll(),
		a.Poll(), a.Poll(atEpoch(1)), a.Poll(atEpoch(5)), a.Poll(atEpoch(-2)), a.Poll())
	q.see("ok, nothing, ok, error 122", a.Ack(""), a.Poll(), a.Ack("", closing), a.Poll(atEpoch(5)))
}

func TestW09BadShareFetches(t *testing.T) {
	q := newWorkQueue(t, []int{3})
	f := func(want string, option bt.ShareOption) {
		t.Helper()
		q.see(want, q.a.Poll(atEpoch(0), option))
	}
	f("error 42", func(r *kmsg.ShareFetchRequest) { r.GroupID = nil })
	f("error 42", func(r *kmsg.ShareFetchRequest) { r.MemberID = new("") })
	f("error 42", func(r *kmsg.ShareFetchRequest) { r.MemberID = new(strings.Repeat("m", 37)) })
	f("error 42", func(r *kmsg.ShareFetchRequest) { r.ShareAcquireMode = 2 })
	f("error 42", func(r *kmsg.ShareFetchRequest) { r.Topics = append(r.Topics, r.Topics[0]) })
	f("error 42", func(r *kmsg.ShareFetchRequest) {
		for p := range int32(20_000) {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p + 1})
		}
	})
	f("!100", func(r *kmsg.ShareFetchRequest) { r.Topics[0].TopicID = [16]byte{9} })
	f("p7:!3", func(r *kmsg.ShareFetchRequest) { r.Topics[0].Partitions[0].Partition = 7 })
	f("nothing", bt.Limit(0))
	f("nothing", bt.Limit(-1))
}

func TestW09MutatedShareRequestsCostOnlyTheirConnection(t *testing.T) {
	q, random := newWorkQueue(t, []int{50}), rand.New(rand.NewPCG(9, 0))
	for range 400 {
		c := q.broker.NewShareConsumer(t, q.a.Group, q.topic)
		c.Poll(bt.Limit(0))
		var req kmsg.Request = c.AckRequest("0-1a 2-4arj")
		if random.IntN(2) == 0 {
			req = c.FetchRequest(bt.Acking("0-1a 2-4arj"), bt.Limit(0))
		}
		frame, _ := c.Frame(req, 2)
		body := frame[len(frame)-len(req.AppendTo(nil)):]
		for range 1 + random.IntN(3) {
			body[random.IntN(len(body))] = []byte{0, 1, 0x7f, 0x80, 0xff}[random.IntN(5)]
		}
		c.SendFrame(frame)
		c.NetConn.Close()
	}
	q.conn.Alive()
}

func TestW10ClosedConnectionReleasesItsRecords(t *testing.T) {
	q := newWorkQueue(t, []int{3})
	q.see("0-2#1", q.a.Take())
	q.a.NetConn.Close()
	q.a.Conn = q.conn
	q.see("0-2#2, error 122", q.b.Take(), q.a.Ack("0-2a"))
}

func TestW11NewerSessionOutlivesTheOldConnection(t *testing.T) {
	q := newWorkQueue(t, []int{3, 3})
	q.b.ID = q.a.ID
	q.see("0-2#1, 3-3#1", q.a.Take(bt.Limit(3)), q.b.Take(bt.Limit(1)))
	other := q.broker.NewShareConsumer(t, q.a.Group, q.topic)
	other.Conn = q.a.Conn // its release shows when the broker has seen the close
	q.see("4-5#1", other.Take())
	q.a.NetConn.Close()
	q.see("4-5#2, ok", q.b.Take(), q.b.Ack("0-5a"))
}

func TestW12SessionRemembersItsPartitions(t *testing.T) {
	q := newWorkQueue(t, []int{2})
	none := func(r *kmsg.ShareFetchRequest) { r.Topics = nil }
	q.a.Partitions = []int32{0, 1}
	q.see("nothing, 0-1#1", q.a.Poll(bt.Limit(0)), q.a.Take(none))
	q.see("nothing", q.a.Poll(none, func(r *kmsg.ShareFetchRequest) {
		r.ForgottenTopicsData = []kmsg.ShareFetchRequestForgottenTopicsData{{TopicID: q.topic.ID, Partitions: []int32{0}}}
	}))
	q.produce(2)
	q.conn.MustProduce(q.topic, 1, bt.Numbered(0, 2))
	q.see("p1:0-1#1, 2-3#1, ok", q.a.Take(none), q.b.Take(), q.a.Ack("0-1a"))
}

func TestW12PartitionsTakeTurns(t *testing.T) {
	q := newWorkQueue(t, []int{5})
	q.conn.MustProduce(q.topic, 1, bt.Numbered(0, 5))
	q.b.Partitions, q.a.Partitions = []int32{1}, []int32{0, 1}
	q.see("p1:0-0#1", q.b.Take(bt.Limit(1)))
	q.see("start -1 lag -1, 0-0#1, p1:1-1#1, 1-1#1", q.a.Offset(), q.a.Take(bt.Limit(1)), q.a.Take(bt.Limit(1)), q.a.Take(bt.Limit(1)))
}

func TestW13CloseAcknowledgesAndReleasesTheRest(t *testing.T) {
	q := newWorkQueue(t, []int{6})
	q.see("0-5#1, ok, 2-5#2", q.a.Take(), q.a.Ack("0-1a", closing), q.b.Take())
	q.see("nothing, 3-5#3", q.b.Poll(atEpoch(-1), bt.Acking("2a")), q.a.Take())
}

func TestW14GroupThatNobodyJoined(t *testing.T) {
	q := newWorkQueue(t, []int{3})
	q.a.Group = bt.FreshName("w14")
	q.see("!3, 0-2#1", q.a.Take(), q.b.Take())
}

func TestW15W16OnlyWhatIsAskedForIsAcquiredAndSent(t *testing.T) {
	q := newWorkQueue(t, []int{5, 5, 100})
	q.see("0-5#1", q.a.Take(func(r *kmsg.ShareFetchRequest) { r.MaxRecords = 6 }))
	q.see("6-6#1", q.b.Take(func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.Version = 1, 1 }))
	q.see("7-13#1 14-16#1", q.a.Take(bt.Limit(10), func(r *kmsg.ShareFetchRequest) { r.BatchSize = 7 }))
	q.see("17-17#1, value 17, 30000", q.a.Take(bt.Limit(1)),
		string(q.a.Records[0].Value), fmt.Sprint(q.a.Last.AcquisitionLockTimeoutMillis))
}

func TestW16PackedAppendsGoWholeOrAsSlices(t *testing.T) {
	for _, codec := range []int16{bt.Gzip, bt.Snappy, bt.LZ4, bt.Zstd} {
		b := bt.Start(t, map[string]string{"broker.rack": "a"}) // Bytes are billed.
		q := workQueueOn(t, b, b.NewPackedTopic(t), nil)
		for i := range int64(5) {
			q.conn.MustProduce(q.topic, 0, bt.LogBatch(codec, 100*i))
		}
		take := func(records, mode int, want string, codecs ...int16) {
			t.Helper()
			q.see(want, q.a.Take(func(r *kmsg.ShareFetchRequest) { r.MaxRecords, r.ShareAcquireMode = int32(records), int8(mode) }))
			batches, _ := bt.DecodeBatches(q.a.Last.Topics[0].Partitions[0].Records)
			var got []int16
			for _, batch := range batches {
				got = append(got, batch.Codec)
			}
			q.see(fmt.Sprint(codecs), fmt.Sprint(got))
			for _, r := range q.a.Records {
				q.see(fmt.Sprint("key ", r.Offset, bt.FixedTime+r.Offset), fmt.Sprint(string(r.Key), " ", r.Timestamp))
			}
		}
		take(10, 0, "0-99#1", codec)
		take(150, 0, "100-199#1", codec)
		take(3, 1, "200-202#1", bt.None)
		take(197, 1, "203-399#1", codec, codec) // The whole batch is smaller than its 97 records.
		take(98, 1, "400-497#1", codec)
		q.see("ok", q.a.Ack("0-89r"))
		take(500, 0, "0-89#2 498-499#1", bt.None, bt.None)
	}
}

func TestW17LongPollsAndByteLimits(t *testing.T) {
	q := newWorkQueue(t, []int{4, 4})
	q.see("0-0#1", q.a.Take(func(r *kmsg.ShareFetchRequest) { r.MaxBytes = 1 }))
	began := time.Now()
	q.see("1-7#1", q.a.Poll(func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxWaitMillis = 1<<20, 200 }))
	bt.Want(t, "it waited for MinBytes", time.Since(began) >= 200*time.Millisecond, true)

	answer := q.b.Begin(bt.Waiting)
	q.produce(1)
	q.see("8-8#1", answer())
	answer = q.b.Begin(bt.Waiting)
	q.see("ok, 0-3#2", q.a.Ack("0-3r"), answer())

	greedy := q.a.Begin(bt.Waiting, func(r *kmsg.ShareFetchRequest) { r.MinBytes = 2000 })
	answer = q.b.Begin(bt.Waiting)
	q.produce(1)
	q.see("9-9#1", answer())
	q.produce(200)
	q.see("10-209#1", greedy())
}

func TestW17EveryWaitingConsumerGetsItsTurn(t *testing.T) {
	q := newWorkQueue(t, nil)
	var answers []func() string
	for range 20 {
		answers = append(answers, q.broker.NewShareConsumer(t, q.a.Group, q.topic).Begin(bt.Waiting, bt.Limit(1)))
	}
	q.produce(20)
	got := map[string]bool{}
	for _, answer := range answers {
		got[answer()] = true
	}
	bt.Want(t, "different records", len(got), 20)
}

func TestW18VerdictsPerOffset(t *testing.T) {
	q := newWorkQueue(t, []int{10})
	q.see("0-9#1, ok, start 2 lag 4", q.a.Take(), q.a.Ack("0-1a 2-5rjar 8-9a"), q.a.Offset())
	q.see("2-2#2 5-5#2, ok, start 6 lag 2", q.b.Take(), q.b.Ack("2a 5a"), q.a.Offset())
	q.see("ok, start 10 lag 0", q.a.Ack("6-7a"), q.a.Offset())
}

func TestW19OnlyTheHolderAcknowledges(t *testing.T) {
	q := newWorkQueue(t, []int{15})
	a := q.a
	q.see("0-4#1, 5-9#1", a.Take(bt.Limit(5)), q.b.Take(bt.Limit(5)))
	q.see("ack!121, ack!42, ack!42", a.Ack("5a"), a.Ack("12a"), a.Ack("99a"))
	q.see("ack!121, ok, ack!121, ok, ok", a.Ack("3a 5a"), a.Ack("3a"), a.Ack("3a"), a.Ack("0-2a 4a"), a.Ack("0-4a"))
}

func TestW20MalformedAcknowledgements(t *testing.T) {
	q := newWorkQueue(t, []int{10})
	q.a.Take()
	for _, acks := range []string{"0-3a 2-5a", "4-5a 0-1a", "3-1a", "0-3aa", "0-3", "0x", "-1a", "0-9223372036854775807a"} {
		bt.Want(t, acks, q.a.Ack(acks), "ack!42")
	}
	q.see("ok", q.a.Ack("0-9a"))
}

func TestW21AcknowledgementsInsideAFetch(t *testing.T) {
	q := newWorkQueue(t, []int{9})
	q.see("0-2#1, 3-5#1, start 3 lag 6", q.a.Take(bt.Limit(3)), q.a.Take(bt.Limit(3), bt.Acking("0-2a")), q.a.Offset())
	q.see("ack!42 6-8#1, 3-3#2", q.a.Take(bt.Acking("50a")), q.a.Take(bt.Acking("3r 4-8a")))
	q.see("nothing, 1", q.a.Poll(bt.Acking("3a")), fmt.Sprint(len(q.a.Last.Topics)))
}

func TestW23RenewalsAreChecked(t *testing.T) {
	q := newWorkQueue(t, []int{4})
	q.a.Take(bt.Limit(2))
	flag := func(r *kmsg.ShareFetchRequest) { r.IsRenewAck = true }
	q.see("ack!42, ack!42", q.a.Ack("0n", func(r *kmsg.ShareAcknowledgeRequest) { r.IsRenewAck = false }),
		q.a.Ack("0n", func(r *kmsg.ShareAcknowledgeRequest) { r.Version = 1 }))
	q.see("nothing", q.a.Poll(flag, bt.Acking("0n"), func(r *kmsg.ShareFetchRequest) { r.MinBytes, r.MaxBytes, r.MaxRecords = 0, 0, 0 }))
	q.see("error 42", q.a.Poll(flag, bt.Acking("0n")))
	q.conn.SetGroupConfig(q.a.Group, "share.renew.acknowledge.enable", "false")
	q.see("ack!121", q.a.Ack("0n"))
}

func TestW25W26DeliveryLimit(t *testing.T) {
	q := newWorkQueue(t, []int{4})
	var got []string
	for claim := q.a.Take(); claim != "nothing"; claim = q.a.Poll() {
		got = append(got, claim)
		q.a.AckAll("r")
	}
	q.see("0-3#1, 0-3#2, 0-3#3, 0-1#4, 0-0#5, 1-1#5, 2-2#4, 2-2#5, 3-3#4, 3-3#5, start 4 lag 0", append(got, q.a.Offset())...)
}

func TestW27W28LockLimitCountsLockedRecords(t *testing.T) {
	q := newWorkQueue(t, []int{300}, "share.partition.max.record.locks=100")
	q.see("0-69#1, 70-99#1, nothing", q.a.Take(bt.Limit(70)), q.a.Take(), q.b.Poll())
	answer := q.b.Begin(bt.Waiting)
	q.see("ok, 100-198#1, start 0 lag 201", q.a.Ack("1-99a"), answer(), q.a.Offset())
}

func TestW29W30StartOffsets(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	for _, age := range []time.Duration{3 * time.Hour, 30 * time.Minute, 15 * time.Minute} {
		c.MustProduce(topic, 0, bt.NewBatch(bt.Values(bt.Now()-age.Milliseconds(), "x", "y")...))
	}
	queues := map[string]*workQueue{}
	for reset, want := range map[string]string{"latest": "6-6#1", "by_duration:PT1H": "2-6#1",
		"by_duration:P1D": "0-6#1", "by_duration:PT1M": "6-6#1"} {
		queues[want+" "+reset] = workQueueOn(t, b, topic, nil, "share.auto.offset.reset="+reset)
	}
	c.MustProduce(topic, 0, bt.Numbered(6, 1))
	for want, q := range queues {
		bt.Want(t, want, q.a.Take(), strings.Fields(want)[0])
	}
}

func TestW31GapsOfCompactionTakeNoLocks(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "50"})
	for _, stored := range []string{"uncompressed", "producer"} {
		topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "100", "compression.type": stored})
		q := workQueueOn(t, b, topic, nil, "share.partition.max.record.locks=100")
		for _, keys := range [][2]int64{{0, 100}, {100, 200}, {100, 200}, {1, 50}, {51, 100}} {
			batch := bt.LogBatch(bt.Zstd, keys[0])
			q.conn.MustProduce(topic, 0, bt.NewBatch(batch.Records[:keys[1]-keys[0]]...).Compressed(bt.Zstd))
		}
		bt.Eventually(t, "compaction", func() bool { return len(q.conn.Records(topic, 0, 0)) == 200 })
		q.see("0-0#1 50-50#1, 200-297#1, ok, start 298 lag 100", q.a.Take(bt.Limit(100)), q.a.Take(bt.Limit(98), bt.Acking("0a 50a")),
			q.a.AckAll("a"), q.a.Offset())
	}
}

func TestW32LogStartPassesRecords(t *testing.T) {
	q := newWorkQueue(t, []int{5, 5, 5})
	q.see("0-4#1, ok", q.a.Take(bt.Limit(5)), q.a.Ack("0-1r"))
	q.conn.Request(bt.DeleteRecordsRequest(q.topic, 0, 12), 2)
	q.see("12-14#1, ok, ok, start 15 lag 0", q.b.Take(), q.a.Ack("2-4a"), q.b.AckAll("a"), q.a.Offset())
}

func TestW33ReadCommitted(t *testing.T) {
	q := newWorkQueue(t, []int{2}, "share.isolation.level=read_committed")
	x, y := q.conn.NewTransactor(q.topic), q.conn.NewTransactor(q.topic)
	codes(t, "open", "[0 0 0]", x.Produce(12, "aborted"), y.Produce(12, "committed"), x.Produce(12, "aborted"))
	q.produce(2)
	q.see("0-1#1, ok, nothing, start 2 lag 5", q.a.Take(), q.a.AckAll("a"), q.a.Poll(), q.a.Offset())
	answer := q.a.Begin(bt.Waiting)
	codes(t, "commit", "[0]", y.End(5, true))
	y.AwaitState("CompleteCommit")
	codes(t, "abort", "[0]", x.End(5, false))
	q.see("3-3#1 5-6#1, ok, start 9 lag 0", answer(), q.a.AckAll("a"), q.a.Offset())

	for range 300 { // more than one fetch can skip in one iteration
		x.Produce(12, "aborted")
	}
	x.End(5, false)
	q.produce(1)
	q.a.Take(bt.Limit(1))
	q.see("value 4", string(q.a.Records[0].Value))

	all := workQueueOn(t, q.broker, q.topic, nil)
	all.see("0-6#1", all.a.Take(bt.Limit(9)))
}

func TestW34ReleasedRecordsBackOff(t *testing.T) {
	q := newWorkQueue(t, []int{3}, "millrace.share.retry.backoff.ms=3600000")
	q.see("0-1#1, ok, 2-2#1", q.a.Take(bt.Limit(2)), q.a.Ack("0r"), q.b.Take())
	q.conn.SetGroupConfig(q.a.Group, "millrace.share.retry.backoff.ms", "100")
	q.see("0-0#2", q.b.Take())
	began := time.Now()
	q.see("ok, 1-1#2, ok, 1-1#3", q.a.Ack("1r"), q.b.Take(), q.b.Ack("1r"), q.b.Take())
	bt.Want(t, "it waited 100 and 200 ms", time.Since(began) >= 300*time.Millisecond, true)
}

func TestW36DescribeShareOffsets(t *testing.T) {
	q := newWorkQueue(t, []int{4})
	of := q.conn.ShareOffset
	q.see("0-3#1, ok", q.a.Take(), q.a.Ack("0a"))
	q.see("start -1 lag -1, start -1 lag -1, start -1 lag -1, !3",
		of("nobody", q.topic.Name, 0), of(q.a.Group, q.topic.Name, 1), of(q.a.Group, "nowhere", 0), of(q.a.Group, q.topic.Name, 9))
	all := q.conn.Request(&kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: q.a.Group}},
	}, 1)
	p := all.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions
	q.see("2 1 3 -1", fmt.Sprint(len(p), p[0].StartOffset, p[0].Lag, p[1].Lag))
}

func TestW39ResetReachesOpenSessions(t *testing.T) {
	q := newWorkQueue(t, []int{10})
	q.see("0-9#1, ok", q.a.Take(), q.a.Ack("0-5a"))
	answer := q.b.Begin(bt.Waiting)
	codes(t, "reset", "[0 0]", q.member.Leave(), q.conn.AlterShareOffset(q.a.Group, q.topic.Name, 0, 3))
	q.see("3-9#1, ack!121, ok", answer(), q.a.Ack("6a"), q.b.AckAll("a"))

	codes(t, "beyond the end", "[0]", q.conn.AlterShareOffset(q.a.Group, q.topic.Name, 0, 12))
	q.produce(4)
	q.see("12-13#1", q.a.Take())

	codes(t, "delete", "[0]", q.conn.DeleteGroup(q.a.Group))
	q.see("!3", q.a.Take())
	q.conn.SetGroupConfig(q.a.Group, "share.auto.offset.reset", "earliest")
	q.broker.NewShareMember(t, q.a.Group, q.topic.Name).Join()
	q.see("0-13#1", q.a.Take())
}

func TestW45ShareSessionsAreBounded(t *testing.T) {
	b := bt.Start(t, map[string]string{"group.share.max.share.sessions": "1"})
	q := workQueueOn(t, b, b.NewTopic(t, 1, nil), []int{1})
	q.see("0-0#1, error 133, nothing, ok, 0-0#2", q.a.Take(), q.b.Take(), q.a.Poll(atEpoch(0)), q.a.Ack("", closing), q.b.Take())
	bt.Want(t, "sessions", b.Metric(t, "millrace_share_sessions"), 1)
	bt.Want(t, "locks", b.Metric(t, "millrace_share_locks"), 1)

	q.produce(2000)
	q.conn.SetQuota(t, "client-id", *q.b.ClientID, "consumer_byte_rate", 1024)
	bt.Eventually(t, "a throttled fetch", func() bool { q.b.Poll(); return q.b.Last.ThrottleMillis > 0 })

	state := bt.Topic{Name: "__share_group_state"}
	bt.Want(t, "produce to the state topic",
		q.conn.ProduceParts(9, -1, state, bt.Part{Records: bt.BatchOf("x").Encode()})[0].ErrorCode, bt.ErrInvalidTopic)
}

// Consumers on several event loops release, accept and hang up at random. Long polls never time out, so a lost wake-up hangs.
func TestW50ManyConsumersAcceptEachRecordOnce(t *testing.T) {
	const consumers, batches = 12, 60
	b := bt.Start(t, map[string]string{
		"millrace.net.loops":                      "4",
		"group.share.max.delivery.count.limit":    "25",
		"group.share.max.record.lock.duration.ms": "3600000",
	})
	q := workQueueOn(t, b, b.NewPackedTopic(t), nil, "share.delivery.count.limit=25",
		"share.partition.max.record.locks=150", "share.record.lock.duration.ms=3600000")
	var accepted [100 * batches]atomic.Int32
	var running sync.WaitGroup
	for seed := range uint64(consumers) {
		running.Go(func() {
			random, c := rand.New(rand.NewPCG(seed, 0)), b.NewShareConsumer(t, q.a.Group, q.topic)
			randomLimit := func(r *kmsg.ShareFetchRequest) {
				r.MaxRecords, r.ShareAcquireMode = 1+random.Int32N(40), int8(seed%2)
			}
			for c.Take(randomLimit); len(c.Records) > 0; {
				if random.IntN(30) == 0 {
					c.NetConn.Close()
					c = b.NewShareConsumer(t, q.a.Group, q.topic)
				}
				var acks strings.Builder
				for _, r := range c.Records {
					if random.IntN(10) == 0 {
						fmt.Fprintf(&acks, "%dr ", r.Offset)
						continue
					}
					fmt.Fprintf(&acks, "%da ", r.Offset)
					if accepted[r.Offset].Add(1) > 1 || string(r.Key) != fmt.Sprint("key ", r.Offset) {
						t.Errorf("offset %d with key %s came twice, or is wrong", r.Offset, r.Key)
					}
				}
				if got := c.Take(bt.Acking(acks.String()), bt.Limit(1+random.Int32N(40))); strings.Contains(got, "ack!121") {
					t.Errorf("%s after %s", got, &acks)
				}
			}
		})
	}
	for i := range int64(batches) {
		q.conn.MustProduce(q.topic, 0, bt.LogBatch([]int16{bt.None, bt.Zstd}[i%2], 100*i))
	}
	q.awaitOffset(fmt.Sprint("start ", len(accepted), " lag 0"))
	q.conn.Request(bt.DeleteTopicsRequest(q.topic.Name), 5) // ends the long polls
	running.Wait()
	for offset := range accepted {
		bt.Want(t, fmt.Sprint("accepts of ", offset), accepted[offset].Load(), 1)
	}
}
