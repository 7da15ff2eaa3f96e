package checker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// AllowShortSessions lets the groups of the chain expel a dead worker quickly.
func AllowShortSessions(l *lab.Lab) {
	for name, value := range brokertest.ConsumerSettings() {
		l.Set(name, value)
	}
}

// TransactionLoad runs all the transaction checkers at once.
type TransactionLoad struct {
	Ledger *Ledger
	Chain  *Chain
}

func StartTransactions(l *lab.Lab) *TransactionLoad {
	w := &TransactionLoad{StartLedger(l), StartChain(l)}
	w.Ledger.StartRawProducers()
	return w
}

func (d *Ledger) StartRawProducers() {
	for _, old := range []bool{false, true} {
		d.startRaw(rawProducer{old: old, late: true})
		d.startRaw(rawProducer{old: old})
	}
}

func (w *TransactionLoad) Workloads() []*Workload {
	return append([]*Workload{w.Ledger.Workload}, w.Chain.Topics...)
}

func (w *TransactionLoad) Close() {
	for _, topic := range w.Workloads() {
		topic.Close()
	}
}

// Verify stops the producers, once each kind of disturbance has happened. All nodes must be up.
func (w *TransactionLoad) Verify() {
	w.Ledger.awaitCounts(framesDelayed, framesRepeated, zombiesFenced, leftOpen)
	w.Chain.awaitCounts(workersKilled, workersFrozen)
	w.Ledger.StopProducing()
	w.Chain.StopProducing()
	w.Ledger.Verify()
	w.Chain.Verify()
	w.Ledger.CheckNoneHung()
	w.Ledger.Lab.T.Logf("no anomaly in transactions: %v, %v", w.Ledger.Counted(), w.Chain.Counted())
}

// CheckNoneHung fails if a node had to end a transaction. That repair is meant for unclean elections; here it would hide a bug.
func (d *Ledger) CheckNoneHung() {
	for _, n := range d.Lab.Nodes {
		if strings.Contains(n.Log(), "a hanging transaction was ended in one partition: its marker or its enrolment had been lost") {
			d.Lab.T.Fatalf("node %d had to end a hanging transaction", n.ID)
		}
	}
}

// transactional returns the options of a transactional producer, using the protocol from before KIP-890 if old is set. Such a
// producer must not retry a request that is still in flight, since its protocol cannot tell the late copy from a request of the
// next transaction.
func (w *Workload) transactional(id string, old bool, more ...kgo.Opt) []kgo.Opt {
	options := w.Options(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Second), kgo.DefaultProduceTopic(w.Topic.Name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	options = append(options, w.drawCodec()...)
	if old {
		options = append(options, kgo.MaxVersions(kversion.V3_5_0()), kgo.RequestTimeoutOverhead(2*transactionPatience))
	}
	return append(options, more...)
}

// transactionPatience is how long a client tries to finish a transaction before it is replaced.
const transactionPatience = 10 * time.Second

// ProduceAll is like ProduceSync, but returns when ctx is canceled, which an idempotent producer's ProduceSync does not.
func ProduceAll(ctx context.Context, c *kgo.Client, records []*kgo.Record) bool {
	results := make(chan error, len(records))
	for _, r := range records {
		c.Produce(ctx, r, func(_ *kgo.Record, err error) { results <- err })
	}
	for range records {
		select {
		case err := <-results:
			if err != nil {
				return false
			}
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// readCommitted passes each record of the topic to a function, in small fetches unless the options say otherwise.
func (w *Workload) readCommitted(each func(*kgo.Record), more ...kgo.Opt) {
	options := []kgo.Opt{kgo.ConsumeTopics(w.Topic.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxPartitionBytes(8000), kgo.FetchMaxWait(time.Second / 2)}
	c := w.Client(slices.Concat(options, more, w.drawLogin())...)
	lab.RepeatUntilDone(w.WhileOpen, &w.Reading, time.Millisecond, func() {
		c.PollFetches(w.WhileOpen).EachRecord(each)
		w.restWhileProducing(20 * time.Millisecond)
	})
}

func (w *Workload) awaitCounts(kinds ...string) {
	for _, kind := range kinds {
		w.Await("there are "+kind, func() bool { return w.Counted()[kind] > 0 })
	}
}

// CommittedOffset returns a group's committed offset for a partition of the topic, once no transaction has one staged.
func (w *Workload) CommittedOffset(group string, partition int32) (offset int64) {
	w.Await("the offset of "+group+" is stable", func() bool {
		req := &kmsg.OffsetFetchRequest{
			Group:         group,
			RequireStable: true,
			Topics:        []kmsg.OffsetFetchRequestTopic{{Topic: w.Topic.Name, Partitions: []int32{partition}}},
		}
		resp := w.Lab.Controller(w.Lab.T, w.Lab.Nodes[0]).Request(w.Lab.T, req, 7).(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode != 0 {
			return false
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return offset
}
