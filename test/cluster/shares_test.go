package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// TestShareGroupUnderKills sends SIGKILL to one node after the other, MILLRACE_TEST_KILLS times or as often as MILLRACE_TEST_TIME
// allows. So it hits the leaders of the records, of their delivery state and of the dead letters, and the coordinator.
func TestShareGroupUnderKills(t *testing.T) {
	t.Parallel()
	l := &lab{Cluster: brokertest.NewCluster(t, 3), t: t}
	l.allowShortLocks()
	l.start()
	w := l.startShares()
	defer w.close()
	pauses := map[string][]time.Duration{}
	kills, began, limit := 0, time.Now(), brokertest.TimeLimit(t)
	for ; kills == 0 || kills < int(brokertest.Number(t, "MILLRACE_TEST_KILLS", 3)) && (limit == 0 || time.Since(began) < limit); kills++ {
		partition := int32(kills % len(w.replicas))
		w.watchDeliveries()
		w.firstDelivery(rawConsumer, partition)
		w.firstDelivery(kgoConsumer, partition)
		time.Sleep(rand.N(200 * time.Millisecond))
		victim := l.Node(l.Nodes[0].AwaitPartition(t, w.topic, partition, brokertest.InSync).Leader)
		killed := time.Now()
		victim.Kill(t)
		w.watchDeliveries()
		for _, by := range []string{rawConsumer, kgoConsumer} {
			pauses[by] = append(pauses[by], w.firstDelivery(by, partition).Sub(killed).Round(time.Millisecond))
		}
		l.Start(t)
		w.awaitRecovery()
		l.Nodes[0].Request(t, kmsg.NewPtrElectLeadersRequest(), 2)
	}
	w.verify()
	if got := brokertest.Dial(t, l.Nodes[0].Addr).TopicConfig(t, shareStateTopic, "min.insync.replicas"); *got.Value != "2" {
		t.Errorf("the delivery state has min.insync.replicas=%s", *got.Value)
	}
	for by, list := range pauses {
		slices.Sort(list)
		t.Logf("%d kills of a leader, until %s goes on: median %v, 90th percentile %v, longest %v",
			kills, by, list[kills/2], list[kills*9/10], list[kills-1])
	}
}

func (l *lab) allowShortLocks() {
	l.set("group.share.min.record.lock.duration.ms", "1000")
	l.set("errors.deadletterqueue.topic.name.prefix", "")
}

const (
	rawConsumer = "a consumer that tries each node" // counts as recovered when an acknowledgement is confirmed
	kgoConsumer = "franz-go"                        // counts as recovered when it gets a newly produced record

	shareDeliveryLimit = 5
	shareStateTopic    = "__share_group_state"

	acceptsConfirmed = "confirmed accepts"
	redeliveries     = "redeliveries"
	lettersOfRejects = "dead letters of rejected records"
	lettersAtLimit   = "dead letters at the delivery limit"
)

// shareLoad is a share group with a dead-letter topic, whose consumers accept, release, reject and forget records.
type shareLoad struct {
	*workload
	letters      *workload
	stalledUntil atomic.Int64 // Unix nanoseconds; see awaitDatabase

	mu      sync.Mutex
	fates   map[logSlot]*fate
	watched time.Time                      // see watchDeliveries
	first   map[string]map[int32]time.Time // first progress since watched, by consumer and partition
}

// fate is the clients' knowledge of the outcome of one record.
type fate struct {
	accepts  int       // accepts sent, less those that were definitely refused
	rejected bool      // a reject was sent
	finished time.Time // when an accept or a reject was first confirmed
	lettered bool
}

func (l *lab) startShares() *shareLoad {
	w := &shareLoad{workload: l.newWorkload(1, nil),
		letters: l.newWorkload(1, map[string]string{"errors.deadletterqueue.group.enable": "true"}),
		fates:   map[logSlot]*fate{}}
	w.watchDeliveries()
	c := brokertest.Dial(l.t, l.Nodes[0].Addr)
	defer c.NetConn.Close()
	for name, value := range map[string]string{"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": "1000",
		"errors.deadletterqueue.topic.name": w.letters.topic.Name, "errors.deadletterqueue.copy.record.enable": "true"} {
		w.await(name+" is set", func() bool { return c.SetGroupConfig(w.topic.Name, name, value) == 0 })
	}
	for i := range 2 {
		w.startProducer(recordID{Producer: uint8(i)}, func(id recordID) *kgo.Record { return &kgo.Record{Value: id.value()} })
	}
	w.startKgoConsumer()
	for i := range 2 * len(w.replicas) {
		c := &shareConsumer{shareLoad: w, id: fmt.Sprint("raw-", i), partition: int32(i / 2), nodes: w.client().SeedBrokers()}
		repeatUntilDone(w.whileOpen, &w.reading, l.paced(20*time.Millisecond), c.step)
	}
	letters := w.letters.client(kgo.ConsumeTopics(w.letters.topic.Name), kgo.FetchMaxWait(time.Second/2))
	repeatUntilDone(w.letters.whileOpen, &w.letters.reading, l.paced(100*time.Millisecond), func() {
		letters.PollFetches(w.letters.whileOpen).EachRecord(w.readLetter)
	})
	return w
}

func (w *shareLoad) workloads() []*workload { return []*workload{w.workload, w.letters} }

func (w *shareLoad) close() {
	w.workload.close()
	w.letters.close()
}

// with calls f with a record's fate, under the lock.
func (w *shareLoad) with(at logSlot, f func(*fate)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fates[at] == nil {
		w.fates[at] = &fate{}
	}
	f(w.fates[at])
}

// judge chooses how a consumer acknowledges a record, and records that choice. Some records are never accepted.
func (w *shareLoad) judge(by string, at logSlot, value []byte) (verdict kgo.AckStatus) {
	switch id := w.readValue(by, at, value); {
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
func (w *shareLoad) startKgoConsumer() {
	c := w.client(kgo.WithContext(w.whileOpen), kgo.ShareGroup(w.topic.Name),
		kgo.ConsumeTopics(w.topic.Name), kgo.FetchMaxWait(w.l.paced(100*time.Millisecond)))
	repeatUntilDone(w.whileOpen, &w.reading, w.l.paced(10*time.Millisecond), func() {
		w.awaitDatabase()
		c.PollFetches(w.whileOpen).EachRecord(func(r *kgo.Record) {
			r.Ack(w.judge(kgoConsumer, logSlot{r.Partition, r.Offset}, r.Value))
			w.delivered(kgoConsumer, r.Partition, r.Timestamp)
		})
	})
}

// awaitDatabase stalls all consumers together, as a database that they share would. Their records then have no holder.
func (w *shareLoad) awaitDatabase() { time.Sleep(time.Until(time.Unix(0, w.stalledUntil.Load()))) }

// shareConsumer sends raw requests, so it knows when each was sent and the outcome of each acknowledgement.
type shareConsumer struct {
	*shareLoad
	id        string
	partition int32
	nodes     []*kgo.Broker // the first is the one it tries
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
	ctx, cancel := context.WithTimeout(c.whileOpen, 2*time.Second)
	defer cancel()
	verdicts, sent := c.held, time.Now()
	c.held = nil
	got, ok := c.send(ctx, verdicts)
	c.epoch++
	if !ok || got.ErrorCode != 0 {
		c.epoch, c.nodes = 0, append(c.nodes[1:], c.nodes[0])
	}
	if !ok {
		return
	}
	const invalidRecordState = 121
	for _, v := range verdicts {
		verdict := kgo.AckStatus(v.AcknowledgeTypes[0])
		c.with(logSlot{c.partition, v.FirstOffset}, func(f *fate) {
			if got.AcknowledgeErrorCode == 0 && verdict != kgo.AckRelease && f.finished.IsZero() {
				f.finished = time.Now()
			} else if got.AcknowledgeErrorCode == invalidRecordState && verdict == kgo.AckAccept {
				f.accepts--
			}
		})
		if got.AcknowledgeErrorCode == 0 && verdict == kgo.AckAccept {
			c.count(acceptsConfirmed, 1)
			c.delivered(rawConsumer, c.partition, sent)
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
		resp, err := (&kmsg.ShareAcknowledgeRequest{GroupID: &c.topic.Name, MemberID: &c.id, ShareSessionEpoch: c.epoch,
			Topics: []kmsg.ShareAcknowledgeRequestTopic{{
				TopicID:    c.topic.ID,
				Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{part},
			}}}).RequestWith(ctx, c.nodes[0])
		if err != nil || resp.ErrorCode != 0 {
			return got, false
		}
		got.AcknowledgeErrorCode = resp.Topics[0].Partitions[0].ErrorCode
		return got, true
	}
	resp, err := (&kmsg.ShareFetchRequest{GroupID: &c.topic.Name, MemberID: &c.id,
		ShareSessionEpoch: c.epoch, MaxWaitMillis: int32(c.l.paced(100)), MinBytes: 1, MaxBytes: 1 << 20,
		MaxRecords: 1 + rand.Int32N(40), BatchSize: 40, ShareAcquireMode: int8(rand.IntN(2)),
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.topic.ID,
			Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: c.partition,
				AcknowledgementBatches: verdicts}}}}}).RequestWith(ctx, c.nodes[0])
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
	batches, err := brokertest.DecodeBatches(got.Records)
	if err != nil {
		c.report("corrupt", "records of partition %d: %v", c.partition, err)
	}
	values := map[int64][]byte{}
	for _, b := range batches {
		for _, r := range b.Records {
			values[r.Offset] = r.Value
		}
	}
	for _, a := range got.AcquiredRecords {
		for at := (logSlot{c.partition, a.FirstOffset}); at.offset <= a.LastOffset; at.offset++ {
			var finished time.Time
			c.with(at, func(f *fate) { finished = f.finished })
			if !finished.IsZero() && finished.Before(sent) {
				c.report("came back", "%+v, delivery %d, for a fetch sent %v after it was confirmed as finished",
					at, a.DeliveryCount, sent.Sub(finished))
			}
			if a.DeliveryCount > shareDeliveryLimit {
				c.report("over the limit", "%+v has delivery count %d", at, a.DeliveryCount)
			} else if a.DeliveryCount > 1 {
				c.count(redeliveries, 1)
			}
			if rand.IntN(200) > 0 {
				c.held = append(c.held,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: at.offset, LastOffset: at.offset,
						AcknowledgeTypes: []int8{int8(c.judge(rawConsumer, at, values[at.offset]))}})
			}
		}
	}
}

func (w *shareLoad) readLetter(r *kgo.Record) {
	numbers := map[string]int64{}
	for _, h := range r.Headers {
		numbers[h.Key], _ = strconv.ParseInt(string(h.Value), 10, 64) // the others are text
	}
	at := logSlot{int32(numbers["__dlq.errors.partition"]), numbers["__dlq.errors.offset"]}
	deliveries := numbers["__dlq.errors.delivery.count"]
	w.readValue("a dead letter", at, r.Value)
	rejected := false
	w.with(at, func(f *fate) { f.lettered, rejected = true, f.rejected })
	switch {
	case rejected:
		w.count(lettersOfRejects, 1)
	case deliveries >= shareDeliveryLimit:
		w.count(lettersAtLimit, 1)
	default:
		w.report("given up early", "%+v is a dead letter after %d deliveries, and nobody rejected it", at, deliveries)
	}
}

// watchDeliveries starts recording when each consumer first makes progress on work that begins after this call.
func (w *shareLoad) watchDeliveries() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.watched, w.first = time.Now(), map[string]map[int32]time.Time{rawConsumer: {}, kgoConsumer: {}}
}

func (w *shareLoad) delivered(by string, partition int32, began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if began.After(w.watched) && w.first[by][partition].IsZero() {
		w.first[by][partition] = time.Now()
	}
}

func (w *shareLoad) firstDelivery(by string, partition int32) (at time.Time) {
	w.l.t.Helper()
	w.await(fmt.Sprintf("%s goes on in partition %d", by, partition), func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		at = w.first[by][partition]
		return !at.IsZero()
	})
	return at
}

func (w *shareLoad) awaitDeliveries() {
	w.watchDeliveries()
	for p := range int32(len(w.replicas)) {
		w.firstDelivery(rawConsumer, p)
	}
}

// awaitRecovery waits until all partitions are consumed, and one more node may lose its data.
func (w *shareLoad) awaitRecovery() {
	w.l.t.Helper()
	w.awaitDeliveries()
	w.awaitInSync()
	w.letters.awaitInSync()
	for _, n := range w.l.Nodes {
		w.await("the delivery state is in sync", func() bool {
			partitions := n.Metadata(w.l.t, shareStateTopic).Topics[0].Partitions
			return len(partitions) > 0 &&
				!slices.ContainsFunc(partitions, func(p brokertest.Partition) bool { return !brokertest.InSync(p) })
		})
	}
}

// verify stops the producers, and checks that every record is eventually accepted or dead-lettered. All nodes must be up.
func (w *shareLoad) verify() {
	w.l.t.Helper()
	w.awaitCounts(acceptsConfirmed, redeliveries, lettersOfRejects, lettersAtLimit)
	w.workload.verify()
	for p, end := range w.mark().ends {
		w.await(fmt.Sprintf("the group has no lag in partition %d", p), func() bool { return w.lag(p) == 0 })
		for at := (logSlot{p, 0}); at.offset < end; at.offset++ {
			done := func() (done bool) {
				w.with(at, func(f *fate) { done = f.accepts > 0 || f.lettered })
				return done
			}
			if !done() {
				w.await(fmt.Sprintf("%+v, which is finished and was not accepted, is a dead letter", at), done)
			}
		}
	}
	w.failOnAnomaly()
	w.l.t.Logf("no anomaly in the share group: %v", w.counted())
}

// lag returns the number of unfinished records, or -1.
func (w *shareLoad) lag(partition int32) int64 {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: w.topic.Name,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: w.topic.Name, Partitions: []int32{partition}}}}}}
	g := w.l.Controller(w.l.t, w.l.Nodes[0]).Request(w.l.t, req, 1).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
	if g.ErrorCode != 0 || g.Topics[0].Partitions[0].ErrorCode != 0 {
		return -1
	}
	return g.Topics[0].Partitions[0].Lag
}
