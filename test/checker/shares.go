package checker

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

func AllowShortLocks(l *lab.Lab) {
	l.Set("group.share.min.record.lock.duration.ms", "1000")
	l.Set("errors.deadletterqueue.topic.name.prefix", "")
}

const (
	RawConsumer = "a consumer that tries each node" // counts as recovered when an acknowledgement is confirmed
	KgoConsumer = "franz-go"                        // counts as recovered when it gets a newly produced record

	shareDeliveryLimit = 5
	ShareStateTopic    = "__share_group_state"

	acceptsConfirmed = "confirmed accepts"
	redeliveries     = "redeliveries"
	lettersOfRejects = "dead letters of rejected records"
	lettersAtLimit   = "dead letters at the delivery limit"
)

// ShareLoad is a share group with a dead-letter topic, whose consumers accept, release, reject and forget records.
type ShareLoad struct {
	*Workload
	Letters      *Workload
	stalledUntil atomic.Int64 // Unix nanoseconds; see awaitDatabase

	mu      sync.Mutex
	fates   map[LogSlot]*fate
	watched time.Time                      // see WatchDeliveries
	first   map[string]map[int32]time.Time // first progress since watched, by consumer and partition
}

// fate is the clients' knowledge of the outcome of one record.
type fate struct {
	accepts  int       // accepts sent, less those that were definitely refused
	rejected bool      // a reject was sent
	finished time.Time // when an accept or a reject was first confirmed
	lettered bool
}

func StartShares(l *lab.Lab) *ShareLoad {
	w := &ShareLoad{Workload: NewWorkload(l, 1, nil),
		Letters: NewWorkload(l, 1, map[string]string{"errors.deadletterqueue.group.enable": "true"}),
		fates:   map[LogSlot]*fate{}}
	if w.shape != nil {
		w.shape.burstOneIn = 0 // The consumers take few records at a time.
	}
	w.WatchDeliveries()
	c := brokertest.Dial(l.T, l.Nodes[0].Addr)
	defer c.NetConn.Close()
	for name, value := range map[string]string{"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "1000",
		"errors.deadletterqueue.topic.name": w.Letters.Topic.Name, "errors.deadletterqueue.copy.record.enable": "true",
		"millrace.share.dlq.copy.headers": "true"} {
		w.Await(name+" is set", func() bool { return c.SetGroupConfig(w.Topic.Name, name, value) == 0 })
	}
	for i := range 2 {
		w.startProducer(RecordID{Producer: uint8(i)}, plainRecord)
	}
	w.startKgoConsumer()
	for i := range 2 * len(w.Replicas) {
		c := &shareConsumer{ShareLoad: w, id: fmt.Sprint("raw-", i), partition: int32(i / 2), nodes: w.Client().SeedBrokers()}
		lab.RepeatUntilDone(w.WhileOpen, &w.Reading, l.Paced(20*time.Millisecond), c.step)
	}
	letters := w.Letters.Client(kgo.ConsumeTopics(w.Letters.Topic.Name), kgo.FetchMaxWait(time.Second/2))
	lab.RepeatUntilDone(w.Letters.WhileOpen, &w.Letters.Reading, l.Paced(100*time.Millisecond), func() {
		letters.PollFetches(w.Letters.WhileOpen).EachRecord(w.readLetter)
	})
	return w
}

func (w *ShareLoad) Workloads() []*Workload { return []*Workload{w.Workload, w.Letters} }

func (w *ShareLoad) Close() {
	w.Workload.Close()
	w.Letters.Close()
}

// with calls f with a record's fate, under the lock.
func (w *ShareLoad) with(at LogSlot, f func(*fate)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fates[at] == nil {
		w.fates[at] = &fate{}
	}
	f(w.fates[at])
}

// judge chooses how a consumer acknowledges a record, and records that choice. Some records are never accepted.
func (w *ShareLoad) judge(by string, at LogSlot, r brokertest.Record) (verdict kgo.AckStatus) {
	switch id := w.readRecord(by, at, r); {
	case id.Number%50 == 1:
		verdict = kgo.AckReject
		w.with(at, func(f *fate) { f.rejected = true })
	case id.Number%50 == 2 || rand.IntN(10) == 0:
		verdict = kgo.AckRelease
	default:
		verdict = kgo.AckAccept
		w.with(at, func(f *fate) { f.accepts++ })
	}
	return verdict
}

// startKgoConsumer runs the group's one real member. It fetches ahead, so it cannot tell whether a delivery came too late.
func (w *ShareLoad) startKgoConsumer() {
	c := w.Client(kgo.WithContext(w.WhileOpen), kgo.ShareGroup(w.Topic.Name),
		kgo.ConsumeTopics(w.Topic.Name), kgo.FetchMaxWait(w.Lab.Paced(100*time.Millisecond)))
	lab.RepeatUntilDone(w.WhileOpen, &w.Reading, w.Lab.Paced(10*time.Millisecond), func() {
		w.awaitDatabase()
		c.PollFetches(w.WhileOpen).EachRecord(func(r *kgo.Record) {
			r.Ack(w.judge(KgoConsumer, LogSlot{r.Partition, r.Offset}, recordOf(r)))
			w.delivered(KgoConsumer, r.Partition, r.Timestamp)
		})
	})
}

// awaitDatabase stalls all consumers together, as a database that they share would. Their records then have no holder.
func (w *ShareLoad) awaitDatabase() { time.Sleep(time.Until(time.Unix(0, w.stalledUntil.Load()))) }

// shareConsumer sends raw requests, so it knows when each was sent and the outcome of each acknowledgement.
type shareConsumer struct {
	*ShareLoad
	id        string
	partition int32
	nodes     []*kgo.Broker // in the order of the lab's
	tried     int           // an index of nodes
	epoch     int32
	held      []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch // one for each record
}

// step sends the last verdicts with a fetch, or by themselves. After any error it begins a new session at the next node.
func (c *shareConsumer) step() {
	if len(c.held) > 0 && rand.IntN(100) == 0 {
		const beyondLock = 1200 * time.Millisecond
		if rand.IntN(3) == 0 {
			c.stalledUntil.Store(time.Now().Add(beyondLock).UnixNano())
		} else {
			time.Sleep(beyondLock)
		}
	}
	c.awaitDatabase()
	ctx, cancel := context.WithTimeout(c.WhileOpen, 2*time.Second)
	defer cancel()
	verdicts, sent := c.held, time.Now()
	c.held = nil
	got, ok := c.send(ctx, verdicts)
	c.epoch++
	if !ok || got.ErrorCode != 0 {
		c.epoch, c.tried = 0, (c.tried+1)%len(c.nodes)
	}
	if !ok {
		return
	}
	const invalidRecordState = 121
	for _, v := range verdicts {
		verdict := kgo.AckStatus(v.AcknowledgeTypes[0])
		c.with(LogSlot{c.partition, v.FirstOffset}, func(f *fate) {
			if got.AcknowledgeErrorCode == 0 && verdict != kgo.AckRelease && f.finished.IsZero() {
				f.finished = time.Now()
			} else if got.AcknowledgeErrorCode == invalidRecordState && verdict == kgo.AckAccept {
				f.accepts--
			}
		})
		if got.AcknowledgeErrorCode == 0 && verdict == kgo.AckAccept {
			c.Count(acceptsConfirmed, 1)
			c.delivered(RawConsumer, c.partition, sent)
		}
	}
	c.take(got, sent)
}

// send returns the partition's part of the response. If ok is false, the outcome of the verdicts is unknown.
func (c *shareConsumer) send(
	ctx context.Context, verdicts []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch,
) (got kmsg.ShareFetchResponseTopicPartition, ok bool) {
	if len(verdicts) > 0 && rand.IntN(2) == 0 {
		var part kmsg.ShareAcknowledgeRequestTopicPartition
		for _, v := range verdicts {
			part.Partition = c.partition
			part.AcknowledgementBatches = append(part.AcknowledgementBatches,
				kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch(v))
		}
		resp, err := (&kmsg.ShareAcknowledgeRequest{GroupID: &c.Topic.Name, MemberID: &c.id, ShareSessionEpoch: c.epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{
				TopicID:    c.Topic.ID,
				Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{part},
			}}}).RequestWith(ctx, c.nodes[c.tried])
		if err != nil || resp.ErrorCode != 0 {
			return got, false
		}
		got.AcknowledgeErrorCode = resp.Topics[0].Partitions[0].ErrorCode
		return got, true
	}
	resp, err := (&kmsg.ShareFetchRequest{GroupID: &c.Topic.Name, MemberID: &c.id,
		ShareSessionEpoch: c.epoch, MaxWaitMillis: int32(c.Lab.Paced(100)), MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: 1 + rand.Int32N(40), BatchSize: 40, ShareAcquireMode: int8(rand.IntN(2)),
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.Topic.ID,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: c.partition,
				AcknowledgementBatches: verdicts}}}}}).RequestWith(ctx, c.nodes[c.tried])
	if err != nil || resp.ErrorCode != 0 {
		return got, false
	}
	if len(resp.Topics) > 0 {
		return resp.Topics[0].Partitions[0], true
	}
	return got, len(verdicts) == 0
}

// take judges the records that a fetch has acquired, but skips a few so that their locks expire.
func (c *shareConsumer) take(got kmsg.ShareFetchResponseTopicPartition, sent time.Time) {
	_, mayBeDeposed := c.Lab.Unaware.Load(c.Lab.Nodes[c.tried]) // see W60
	records := map[int64]brokertest.Record{}
	for _, b := range c.decode(RawConsumer, c.partition, math.MaxInt64, got.Records) {
		for _, r := range b.Records {
			records[r.Offset] = r
		}
	}
	for _, a := range got.AcquiredRecords {
		for at := (LogSlot{c.partition, a.FirstOffset}); at.Offset <= a.LastOffset; at.Offset++ {
			var finished time.Time
			c.with(at, func(f *fate) { finished = f.finished })
			if !finished.IsZero() && finished.Before(sent) && !mayBeDeposed {
				c.Report("came back", "%+v, delivery %d, for a fetch sent %v after it was confirmed as finished",
					at, a.DeliveryCount, sent.Sub(finished))
			}
			if a.DeliveryCount > shareDeliveryLimit {
				c.Report("over the limit", "%+v has delivery count %d", at, a.DeliveryCount)
			} else if a.DeliveryCount > 1 {
				c.Count(redeliveries, 1)
			}
			if rand.IntN(200) > 0 {
				c.held = append(c.held,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: at.Offset, LastOffset: at.Offset,
						AcknowledgeTypes: []int8{int8(c.judge(RawConsumer, at, records[at.Offset]))}})
			}
		}
	}
}

func (w *ShareLoad) readLetter(r *kgo.Record) {
	numbers := map[string]int64{}
	for _, h := range r.Headers {
		numbers[h.Key], _ = strconv.ParseInt(string(h.Value), 10, 64) // the others are text
	}
	at := LogSlot{int32(numbers["__dlq.errors.partition"]), numbers["__dlq.errors.offset"]}
	deliveries := numbers["__dlq.errors.delivery.count"]
	copied := recordOf(r)
	copied.Timestamp = noTimestamp
	copied.Headers = slices.DeleteFunc(copied.Headers, func(h brokertest.Header) bool { return strings.HasPrefix(h.Key, "__dlq.") })
	w.readRecord("a dead letter", at, copied)
	rejected := false
	w.with(at, func(f *fate) { f.lettered, rejected = true, f.rejected })
	switch {
	case rejected:
		w.Count(lettersOfRejects, 1)
	case deliveries >= shareDeliveryLimit:
		w.Count(lettersAtLimit, 1)
	default:
		w.Report("given up early", "%+v is a dead letter after %d deliveries, and nobody rejected it", at, deliveries)
	}
}

// WatchDeliveries starts recording when each consumer first makes progress on work that begins after this call.
func (w *ShareLoad) WatchDeliveries() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched, w.first = time.Now(), map[string]map[int32]time.Time{RawConsumer: {}, KgoConsumer: {}}
}

func (w *ShareLoad) delivered(by string, partition int32, began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if began.After(w.watched) && w.first[by][partition].IsZero() {
		w.first[by][partition] = time.Now()
	}
}

func (w *ShareLoad) FirstDelivery(by string, partition int32) (at time.Time) {
	w.Lab.T.Helper()
	w.Await(fmt.Sprintf("%s goes on in partition %d", by, partition), func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		at = w.first[by][partition]
		return !at.IsZero()
	})
	return at
}

func (w *ShareLoad) AwaitDeliveries() {
	w.WatchDeliveries()
	for p := range int32(len(w.Replicas)) {
		w.FirstDelivery(RawConsumer, p)
	}
}

// AwaitRecovery waits until all partitions are consumed, and one more node may lose its data.
func (w *ShareLoad) AwaitRecovery() {
	w.Lab.T.Helper()
	w.AwaitDeliveries()
	w.AwaitInSync()
	w.Letters.AwaitInSync()
	for _, n := range w.Lab.Nodes {
		w.Await("the delivery state is in sync", func() bool {
			partitions := n.Metadata(w.Lab.T, ShareStateTopic).Topics[0].Partitions
			return len(partitions) > 0 &&
				!slices.ContainsFunc(partitions, func(p brokertest.Partition) bool { return !brokertest.InSync(p) })
		})
	}
}

// Verify stops the producers, and checks that every record is eventually accepted or dead-lettered. All nodes must be up.
func (w *ShareLoad) Verify() {
	w.Lab.T.Helper()
	w.awaitCounts(acceptsConfirmed, redeliveries, lettersOfRejects, lettersAtLimit)
	w.Workload.Verify()
	for p, end := range w.Mark().Ends {
		w.Await(fmt.Sprintf("the group has no lag in partition %d", p), func() bool { return w.lag(p) == 0 })
		for at := (LogSlot{p, 0}); at.Offset < end; at.Offset++ {
			done := func() (done bool) {
				w.with(at, func(f *fate) { done = f.accepts > 0 || f.lettered })
				return done
			}
			if !done() {
				w.Await(fmt.Sprintf("%+v, which is finished and was not accepted, is a dead letter", at), done)
			}
		}
	}
	w.FailOnAnomaly()
	w.Lab.T.Logf("no anomaly in the share group: %v", w.Counted())
}

// lag returns the number of unfinished records, or -1.
func (w *ShareLoad) lag(partition int32) int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: w.Topic.Name,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: w.Topic.Name, Partitions: []int32{partition}}}}}}
	g := w.Lab.Controller(w.Lab.T, w.Lab.Nodes[0]).Request(w.Lab.T, req, 1).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
	if g.ErrorCode != 0 || g.Topics[0].Partitions[0].ErrorCode != 0 {
		return -1
	}
	return g.Topics[0].Partitions[0].Lag
}
