package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// workload runs the clients of one topic. Everything that they observe is recorded in the history.
type workload struct {
	*history
	l        *lab
	topic    brokertest.Topic
	replicas [][]int32                 // by partition
	consumed map[string][]atomic.Int64 // by group and partition: all offsets below were delivered

	leaders map[int32]*brokertest.Conn // by partition, for fetchReplica; nil unless the topic is tiered
	commits bool                       // there is a committer
	// finishSparse checks a replica of a topic that removes records. It is nil for one that keeps them all.
	finishSparse func(by string, partition int32, log sparseLog)
	removal      string // how it removes them

	clients                   []*kgo.Client
	producers                 []*kgo.Client
	producing                 sync.WaitGroup
	reading                   sync.WaitGroup
	whileProducing, whileOpen context.Context
	stopProducing             context.CancelFunc
	close                     func()
}

// newWorkload creates a topic in which each node leads one or two partitions. A single broker has as many as three nodes.
func (l *lab) newWorkload(led int, configs map[string]string) *workload {
	w := &workload{history: newHistory(), l: l, consumed: map[string][]atomic.Int64{}}
	w.postpone = l.postpone
	nodes := int32(len(l.Nodes))
	for i := range nodes {
		a, b, c := i+1, (i+1)%nodes+1, (i+2)%nodes+1
		w.replicas = append(w.replicas, [][]int32{{a, b, c}, {a, c, b}}[:led]...)
	}
	all := map[string]string{"min.insync.replicas": "2", "segment.bytes": "1048576", "millrace.keep.compressed": "true",
		"file.delete.delay.ms": "0", "message.timestamp.after.max.ms": "86400000"}
	if nodes == 1 {
		w.replicas, all["min.insync.replicas"] = slices.Repeat([][]int32{{1}}, 3*led), "1"
	}
	maps.Copy(all, configs)
	if all["remote.storage.enable"] == "true" {
		w.leaders = map[int32]*brokertest.Conn{}
	}
	w.topic = l.NewTopic(l.t, all, w.replicas...)
	ctx, cancel := context.WithCancel(l.t.Context())
	w.whileOpen = ctx
	w.whileProducing, w.stopProducing = context.WithCancel(ctx)
	w.close = sync.OnceFunc(func() {
		cancel()
		w.producing.Wait()
		w.reading.Wait()
		for _, client := range w.clients {
			client.Close()
		}
	})
	return w
}

// startWorkload runs a topic that keeps all its records, with every kind of producer and reader.
func (l *lab) startWorkload() *workload {
	w := l.newWorkload(2, nil)
	ctx := w.whileOpen
	for i, g := range []guarantee{exactlyOnce, exactlyOnce, atLeastOnce, bestEffort} {
		w.startProducer(recordID{Producer: uint8(i), Guarantee: g}, func(id recordID) *kgo.Record { return &kgo.Record{Value: id.value()} })
	}
	w.startGroup(ctx, "classic", kgo.WithContext(ctx))
	w.startGroup(ctx, "consumer", kgo.WithContext(ctx), kgo.ServerSideBalancer())
	w.startCommitter(ctx)
	for _, n := range l.Nodes {
		w.startObserver(ctx, n)
	}
	return w
}

func (w *workload) options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat(brokertest.ClientOptions(), []kgo.Opt{
		kgo.SeedBrokers(w.l.Addrs()...), kgo.MetadataMinAge(200 * time.Millisecond), kgo.RequestTimeoutOverhead(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		// Otherwise the client assumes that a node killed before its first response requires SASL.
		kgo.AlwaysRetryEOF(),
	}, more)
}

// client returns a client that is closed with the workload.
func (w *workload) client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(w.options(options...)...)
	w.l.check(err)
	w.clients = append(w.clients, client)
	return client
}

// direct returns a handle that sends requests to one node, without retries.
func (w *workload) direct(n *brokertest.Node) *kgo.Broker {
	return w.client(kgo.SeedBrokers(n.Addr)).SeedBrokers()[0]
}

func repeatUntilDone(ctx context.Context, owner *sync.WaitGroup, pause time.Duration, step func()) {
	owner.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			step()
		}
	})
}

// value repeats the id, so that a reader can verify every byte.
func (id recordID) value() []byte {
	return bytes.Repeat(binary.BigEndian.AppendUint32([]byte{id.Producer, byte(id.Guarantee)}, id.Number), 1+int(id.Number%100))
}

func (w *workload) readValue(by string, at logSlot, value []byte) (id recordID) {
	if _, err := binary.Decode(value, binary.BigEndian, &id); err != nil || !bytes.Equal(value, id.value()) {
		w.report("corrupt", "%+v is %.30x for %s", at, value, by)
	}
	w.read(by, at, id)
	return id
}

func (w *workload) startProducer(next recordID, record func(recordID) *kgo.Record) {
	options := []kgo.Opt{
		kgo.DefaultProduceTopic(w.topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond),
		kgo.ProduceRequestTimeout(2 * time.Second), kgo.UnknownTopicRetries(-1), kgo.StopProducerOnDataLossDetected(),
	}
	if next.Producer%2 == 0 { // the others write packed appends
		options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	if next.Guarantee != exactlyOnce {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if next.Guarantee == bestEffort {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	client := w.client(options...)
	w.producers = append(w.producers, client)
	repeatUntilDone(w.whileProducing, &w.producing, w.l.paced(40*time.Millisecond), func() {
		partition := rand.Int32N(int32(len(w.replicas)))
		for range 1 + rand.IntN(10) {
			next.Number++
			id, r := next, record(next)
			r.Partition = partition
			client.TryProduce(context.Background(), r, func(r *kgo.Record, err error) {
				if err == nil {
					w.ack(logSlot{partition, r.Offset}, id)
				} else if !errors.Is(err, kgo.ErrMaxBuffered) {
					w.report("producer gave up", "%+v for partition %d: %v", id, partition, err)
				}
			})
		}
	})
}

func (w *workload) startGroup(ctx context.Context, protocol string, options ...kgo.Opt) {
	by, next := "the "+protocol+" group", make([]atomic.Int64, len(w.replicas))
	w.consumed[by] = next
	client := w.client(append(options, kgo.ConsumerGroup(w.topic.Name+protocol), kgo.ConsumeTopics(w.topic.Name),
		kgo.AutoCommitInterval(time.Second), kgo.FetchMaxWait(time.Second),
		kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second))...)
	repeatUntilDone(ctx, &w.reading, w.l.paced(200*time.Millisecond), func() {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) {
			if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
				w.report("lost", "%s: %v", by, err)
			}
		})
		fetches.EachRecord(func(r *kgo.Record) { w.deliver(by, next, logSlot{r.Partition, r.Offset}, r.Value) })
	})
}

// deliver records that a group received a record, and reports whether that was the first delivery.
func (w *workload) deliver(by string, next []atomic.Int64, at logSlot, value []byte) bool {
	w.readValue(by, at, value)
	want := next[at.partition].Load()
	if at.offset > want {
		w.report("skipped", "%s got offset %d of partition %d and never %d", by, at.offset, at.partition, want)
	}
	next[at.partition].Store(max(want, at.offset+1))
	return at.offset >= want
}

// startCommitter commits rising offsets for a group named after the topic, at whichever node accepts them.
func (w *workload) startCommitter(ctx context.Context) {
	w.commits = true
	var nodes []*kgo.Broker
	for _, n := range w.l.Nodes {
		nodes = append(nodes, w.direct(n))
	}
	at, offset := 0, int64(0)
	repeatUntilDone(ctx, &w.reading, w.l.paced(100*time.Millisecond), func() {
		offset++
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group = w.topic.Name
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: w.topic.Name, TopicID: w.topic.ID,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}}}
		resp, err := req.RequestWith(ctx, nodes[at])
		ok := err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
		w.commit(offset, ok)
		if !ok {
			at = (at + 1) % len(nodes)
		}
	})
}

// startObserver asks one node for records and offsets, whatever its role. The node may refuse, but any answer must be correct.
func (w *workload) startObserver(ctx context.Context, n *brokertest.Node) {
	by, node := fmt.Sprint("node ", n.ID), w.direct(n)
	from := make([]brokertest.FetchFrom, len(w.replicas))
	for p := range from {
		from[p].Partition = int32(p)
	}
	latest := w.listOffsetsRequest(-1)
	commits := w.offsetFetchRequest()
	repeatUntilDone(ctx, &w.reading, w.l.paced(150*time.Millisecond), func() {
		before := w.mark()
		if resp, err := commits.RequestWith(ctx, node); err == nil {
			w.checkFetchedCommit(n, before, resp)
		}
		if resp, err := latest.RequestWith(ctx, node); err == nil {
			for _, p := range resp.Topics[0].Partitions {
				if p.ErrorCode == 0 && p.Offset < before.ends[p.Partition] && w.l.upToDate(n) {
					w.listedLatest(by, before, logSlot{p.Partition, p.Offset})
				}
			}
		}
		if resp, err := brokertest.FetchRequest(12, 0, w.topic, from...).RequestWith(ctx, node); err == nil && len(resp.Topics) == 1 {
			for _, p := range resp.Topics[0].Partitions {
				from[p.Partition].Offset += int64(len(w.readFetched(by, p, from[p.Partition].Offset)))
			}
		}
	})
}

// offsetFetchRequest asks for the committer's offset.
func (w *workload) offsetFetchRequest() *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: w.topic.Name, MemberEpoch: -1,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: w.topic.Name, TopicID: w.topic.ID, Partitions: []int32{0}}}}}
	return req
}

func (w *workload) checkFetchedCommit(n *brokertest.Node, before historyMark, resp *kmsg.OffsetFetchResponse) {
	if resp == nil || resp.Groups[0].ErrorCode != 0 {
		return
	}
	if p := resp.Groups[0].Topics[0].Partitions[0]; p.ErrorCode == 0 {
		w.fetchedCommit(fmt.Sprint("node ", n.ID), before, p.Offset)
	}
}

// upToDate reports whether a node's answers as a leader must be fresh. They may be stale for up to a session timeout in two
// cases: the node has no controller and is not ready, or its firewall rejects the controller, which fences it without its
// knowledge.
func (l *lab) upToDate(n *brokertest.Node) bool {
	_, unaware := l.unaware.Load(n)
	return !unaware && n.Ready()
}

// listOffsetsRequest asks about every partition.
func (w *workload) listOffsetsRequest(timestamp int64) *kmsg.ListOffsetsRequest {
	req := brokertest.ListOffsetsRequest(w.topic, 0, timestamp)
	for asked := req.Topics[0].Partitions[0]; int(asked.Partition) < len(w.replicas)-1; {
		asked.Partition++
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, asked)
	}
	return req
}

// readFetched returns the records of a fetch from an offset on.
func (w *workload) readFetched(by string, p kmsg.FetchResponseTopicPartition, from int64) (ids []recordID) {
	batches, err := brokertest.DecodeBatches(p.RecordBatches)
	if err != nil {
		w.report("corrupt", "partition %d from %d at %s: %v", p.Partition, from, by, err)
	}
	for _, batch := range batches {
		for _, r := range batch.Records {
			if want := from + int64(len(ids)); r.Offset == want {
				ids = append(ids, w.readValue(by, logSlot{p.Partition, r.Offset}, r.Value))
			} else if r.Offset > want {
				w.report("skipped", "%s served offset %d of partition %d in place of %d", by, r.Offset, p.Partition, want)
				return ids
			}
		}
	}
	return ids
}
