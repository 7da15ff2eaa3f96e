package checker

import (
	"cmp"
	"context"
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
	"millrace/test/lab"
)

// Workload runs the clients of one topic. Everything that they observe is recorded in the history.
type Workload struct {
	*History
	Lab      *lab.Lab
	Topic    brokertest.Topic
	Replicas [][]int32                 // by partition
	Consumed map[string][]atomic.Int64 // by group and partition: all offsets below were delivered

	shape      *shape // nil unless the lab is varied
	appendTime bool   // the brokers set the timestamps

	tiered  bool
	commits bool // there is a committer
	// finishSparse checks a replica of a topic that removes records. It is nil for one that keeps them all.
	finishSparse func(by string, partition int32, log sparseLog)
	removal      string // how it removes them

	Clients                   []*kgo.Client
	Producers                 []*kgo.Client
	Producing                 sync.WaitGroup
	Reading                   sync.WaitGroup
	WhileProducing, WhileOpen context.Context
	StopProducing             context.CancelFunc
	Close                     func()
}

// NewWorkload creates a topic in which each node leads one or two partitions. A single broker has as many as three nodes.
func NewWorkload(l *lab.Lab, led int, configs map[string]string) *Workload {
	w := &Workload{History: newHistory(), Lab: l, Consumed: map[string][]atomic.Int64{}}
	w.postpone = l.Postpone
	nodes := int32(len(l.Nodes))
	for i := range nodes {
		a, b, c := i+1, (i+1)%nodes+1, (i+2)%nodes+1
		w.Replicas = append(w.Replicas, [][]int32{{a, b, c}, {a, c, b}}[:led]...)
	}
	all := map[string]string{"min.insync.replicas": "2", "segment.bytes": "1048576",
		"file.delete.delay.ms": "0", "message.timestamp.after.max.ms": "86400000"}
	if nodes == 1 {
		w.Replicas, all["min.insync.replicas"] = slices.Repeat([][]int32{{1}}, 3*led), "1"
	}
	for p := 0; l.Unreplicated && p < len(w.Replicas); p++ {
		w.Replicas[p], all["min.insync.replicas"] = w.Replicas[p][:1], "1"
	}
	if l.Variety != nil {
		w.shape, all["max.message.bytes"] = drawShape(), fmt.Sprint(2*recordBytesMax)
		maps.Copy(all, l.Variety.TopicConfigs())
	}
	maps.Copy(all, configs)
	w.appendTime = all["message.timestamp.type"] == "LogAppendTime"
	w.tiered = all["remote.storage.enable"] == "true"
	w.Topic = l.NewTopic(l.T, all, w.Replicas...)
	return w.open()
}

func (w *Workload) open() *Workload {
	ctx, cancel := context.WithCancel(w.Lab.T.Context())
	w.WhileOpen = ctx
	w.WhileProducing, w.StopProducing = context.WithCancel(ctx)
	w.Close = sync.OnceFunc(func() {
		cancel()
		w.Producing.Wait()
		w.Reading.Wait()
		for _, client := range w.Clients {
			client.Close()
		}
	})
	return w
}

// StartLog runs a topic that keeps all its records, with every kind of producer and reader.
func StartLog(l *lab.Lab) *Workload {
	w := NewWorkload(l, 2, nil)
	ctx := w.WhileOpen
	for i, g := range []Guarantee{ExactlyOnce, ExactlyOnce, atLeastOnce, bestEffort} {
		w.startProducer(RecordID{Producer: uint8(i), Guarantee: g}, plainRecord)
	}
	w.startGroup(ctx, "classic", w.drawRelease()...)
	w.startGroup(ctx, "consumer", kgo.ServerSideBalancer())
	w.startCommitter(ctx)
	w.startRereader()
	for _, n := range l.Nodes {
		w.startObserver(ctx, n)
	}
	return w
}

func (w *Workload) Options(more ...kgo.Opt) []kgo.Opt {
	return slices.Concat(brokertest.ClientOptions(), []kgo.Opt{
		kgo.SeedBrokers(w.Lab.Addrs()...), kgo.MetadataMinAge(200 * time.Millisecond), kgo.RequestTimeoutOverhead(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		// Otherwise the client assumes that a node killed before its first response requires SASL.
		kgo.AlwaysRetryEOF(),
		// Each request that is queued for a frozen node waits for two TLS handshakes, which adds up to two minutes by default.
		kgo.DialTimeout(3 * time.Second),
	}, more)
}

// Client returns a client that is closed with the workload.
func (w *Workload) Client(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(w.Options(options...)...)
	w.Lab.Check(err)
	w.Clients = append(w.Clients, client)
	return client
}

// Direct returns a handle that sends requests to one node, without retries.
func (w *Workload) Direct(n *brokertest.Node) *kgo.Broker {
	return w.Client(kgo.SeedBrokers(n.Addr)).SeedBrokers()[0]
}

func (w *Workload) startProducer(next RecordID, record func(RecordID) *kgo.Record) {
	options := []kgo.Opt{
		kgo.DefaultProduceTopic(w.Topic.Name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(time.Millisecond),
		kgo.ProduceRequestTimeout(2 * time.Second), kgo.UnknownTopicRetries(-1), kgo.StopProducerOnDataLossDetected(),
	}
	if next.Producer%2 == 0 { // the others write packed appends
		options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()))
	}
	if next.Guarantee != ExactlyOnce {
		options = append(options, kgo.DisableIdempotentWrite())
	}
	if next.Guarantee == bestEffort {
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	drawn, sizeMax := w.drawProducer()
	client := w.Client(append(options, drawn...)...)
	w.Producers = append(w.Producers, client)
	lab.RepeatUntilDone(w.WhileProducing, &w.Producing, w.Lab.Paced(40*time.Millisecond), func() {
		partition := rand.Int32N(int32(len(w.Replicas)))
		for range w.shape.burst() {
			next.Number++
			id, r := next, w.Vary(next, record(next), sizeMax)
			r.Partition = cmp.Or(r.Partition, partition)
			client.TryProduce(context.Background(), r, func(r *kgo.Record, err error) {
				if err == nil {
					w.Ack(LogSlot{r.Partition, r.Offset}, id)
				} else if !errors.Is(err, kgo.ErrMaxBuffered) {
					w.Report("producer gave up", "%+v for partition %d: %v", id, partition, err)
				}
			})
		}
	})
}

func (w *Workload) startGroup(ctx context.Context, protocol string, options ...kgo.Opt) {
	by, next := "the "+protocol+" group", make([]atomic.Int64, len(w.Replicas))
	w.Consumed[by] = next
	options = append(options, kgo.WithContext(ctx), kgo.ConsumerGroup(w.Topic.Name+protocol), kgo.ConsumeTopics(w.Topic.Name),
		kgo.AutoCommitInterval(time.Second), kgo.FetchMaxWait(time.Second),
		kgo.SessionTimeout(10*time.Second), kgo.RebalanceTimeout(10*time.Second))
	client := w.Client(slices.Concat(options, w.drawFetching(), w.drawLogin())...)
	lab.RepeatUntilDone(ctx, &w.Reading, time.Millisecond, func() {
		defer w.restWhileProducing(200 * time.Millisecond)
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(_ string, _ int32, err error) {
			if _, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
				w.Report("lost", "%s: %v", by, err)
			}
		})
		fetches.EachRecord(func(r *kgo.Record) {
			w.ReadRecord(by, r)
			w.advance(by, next, LogSlot{r.Partition, r.Offset})
		})
	})
}

// restWhileProducing paces a reader. One with small fetches falls far behind, and catches up in the end.
func (w *Workload) restWhileProducing(pause time.Duration) {
	if w.WhileProducing.Err() == nil {
		time.Sleep(w.Lab.Paced(pause))
	}
}

// Deliver records that a group received a record, and reports whether that was the first delivery.
func (w *Workload) Deliver(by string, next []atomic.Int64, at LogSlot, value []byte) bool {
	w.ReadValue(by, at, value)
	return w.advance(by, next, at)
}

func (w *Workload) advance(by string, next []atomic.Int64, at LogSlot) bool {
	want := next[at.Partition].Load()
	if at.Offset > want {
		w.Report("skipped", "%s got offset %d of partition %d and never %d", by, at.Offset, at.Partition, want)
	}
	next[at.Partition].Store(max(want, at.Offset+1))
	return at.Offset >= want
}

// startCommitter commits rising offsets for a group named after the topic, at whichever node accepts them.
func (w *Workload) startCommitter(ctx context.Context) {
	w.commits = true
	var nodes []*kgo.Broker
	for _, n := range w.Lab.Nodes {
		nodes = append(nodes, w.Direct(n))
	}
	at, offset := 0, int64(0)
	lab.RepeatUntilDone(ctx, &w.Reading, w.Lab.Paced(100*time.Millisecond), func() {
		offset++
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group = w.Topic.Name
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: w.Topic.Name, TopicID: w.Topic.ID,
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
func (w *Workload) startObserver(ctx context.Context, n *brokertest.Node) {
	by, node := fmt.Sprint("node ", n.ID), w.Direct(n)
	from := make([]brokertest.FetchFrom, len(w.Replicas))
	for p := range from {
		from[p].Partition = int32(p)
	}
	latest := w.listOffsetsRequest(-1)
	commits := w.offsetFetchRequest()
	lab.RepeatUntilDone(ctx, &w.Reading, w.Lab.Paced(150*time.Millisecond), func() {
		before := w.Mark()
		if resp, err := commits.RequestWith(ctx, node); err == nil {
			w.checkFetchedCommit(n, before, resp)
		}
		if resp, err := latest.RequestWith(ctx, node); err == nil {
			for _, p := range resp.Topics[0].Partitions {
				if p.ErrorCode == 0 && p.Offset < before.Ends[p.Partition] && w.Lab.UpToDate(n) {
					w.listedLatest(by, before, LogSlot{p.Partition, p.Offset})
				}
			}
		}
		if resp, err := brokertest.FetchRequest(12, 0, w.Topic, from...).RequestWith(ctx, node); err == nil && len(resp.Topics) == 1 {
			for _, p := range resp.Topics[0].Partitions {
				from[p.Partition].Offset += int64(len(w.readFetched(by, p, from[p.Partition].Offset)))
			}
		}
	})
}

// offsetFetchRequest asks for the committer's offset.
func (w *Workload) offsetFetchRequest() *kmsg.OffsetFetchRequest {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{Group: w.Topic.Name, MemberEpoch: -1,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: w.Topic.Name, TopicID: w.Topic.ID, Partitions: []int32{0}}}}}
	return req
}

func (w *Workload) checkFetchedCommit(n *brokertest.Node, before HistoryMark, resp *kmsg.OffsetFetchResponse) {
	if resp == nil || resp.Groups[0].ErrorCode != 0 {
		return
	}
	if p := resp.Groups[0].Topics[0].Partitions[0]; p.ErrorCode == 0 {
		w.fetchedCommit(fmt.Sprint("node ", n.ID), before, p.Offset)
	}
}

// listOffsetsRequest asks about every partition.
func (w *Workload) listOffsetsRequest(timestamp int64) *kmsg.ListOffsetsRequest {
	req := brokertest.ListOffsetsRequest(w.Topic, 0, timestamp)
	for asked := req.Topics[0].Partitions[0]; int(asked.Partition) < len(w.Replicas)-1; {
		asked.Partition++
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, asked)
	}
	return req
}

// readFetched returns the records of a fetch from an offset on.
func (w *Workload) readFetched(by string, p kmsg.FetchResponseTopicPartition, from int64) (ids []RecordID) {
	for _, batch := range w.decode(by, p.Partition, p.HighWatermark, p.RecordBatches) {
		for _, r := range batch.Records {
			if want := from + int64(len(ids)); r.Offset == want {
				ids = append(ids, w.readRecord(by, LogSlot{p.Partition, r.Offset}, r))
				w.noteEpoch(by, LogSlot{p.Partition, r.Offset}, batch.LeaderEpoch)
			} else if r.Offset > want {
				w.Report("skipped", "%s served offset %d of partition %d in place of %d", by, r.Offset, p.Partition, want)
				return ids
			}
		}
	}
	return ids
}

func Reassignment(workloads []*Workload, target func(original []int32) []int32) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 3000
	for _, w := range workloads {
		topic := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: w.Topic.Name}
		for p, replicas := range w.Replicas {
			topic.Partitions = append(topic.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: int32(p), Replicas: target(replicas)})
		}
		req.Topics = append(req.Topics, topic)
	}
	return req
}
