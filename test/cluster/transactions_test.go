package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/test/brokertest"
)

func TestT10T12T13T14TransactionsUnderKillsOfOneBroker(t *testing.T)  { killUnderTransactions(t, 1) }
func TestT10T12T13T14TransactionsUnderKillsOfThreeNodes(t *testing.T) { killUnderTransactions(t, 3) }

// killUnderTransactions sends SIGKILL MILLRACE_TEST_KILLS times, or as often as MILLRACE_TEST_TIME allows. At least every other
// kill hits the coordinator.
func killUnderTransactions(t *testing.T, nodes int) {
	t.Parallel()
	l := &lab{Cluster: brokertest.NewCluster(t, nodes), t: t}
	l.allowShortSessions()
	l.set("log.cleaner.backoff.ms", "200")
	if nodes == 1 {
		l.startAlone()
	} else {
		l.start()
	}
	w := l.startTransactions()
	defer w.close()
	var pauses []time.Duration
	kills, began, limit := 0, time.Now(), brokertest.TimeLimit(t)
	for round := 0; round == 0 ||
		kills < int(brokertest.Number(t, "MILLRACE_TEST_KILLS", 4)) && (limit == 0 || time.Since(began) < limit); round++ {
		if round%10 == 0 { // a new coordinator restarts the sessions of dead workers, so their groups need a break
			w.chain.awaitOutput()
		}
		w.ledger.awaitCommits()
		time.Sleep(rand.N(300 * time.Millisecond))
		victim := l.Controller(t, l.Nodes[0])
		coordinator := victim
		if round%2 == 1 {
			victim = l.Nodes[rand.IntN(nodes)]
		}
		killed := time.Now()
		victim.Kill(t)
		kills++
		if nodes == 1 {
			victim.Spawn(t)
		}
		if next := w.ledger.awaitCommits(); victim == coordinator {
			pauses = append(pauses, next.Sub(killed).Round(time.Millisecond))
		}
		if round%8 == 2 { // once more, while it starts
			if victim.Alive() {
				victim.Kill(t)
				kills++
			}
			victim.Spawn(t)
			time.Sleep(rand.N(100 * time.Millisecond))
			victim.Kill(t)
			kills++
		}
		l.Start(t)
		for _, topic := range w.workloads() {
			topic.failOnAnomaly()
			topic.awaitInSync()
		}
	}
	w.verify()
	slices.Sort(pauses)
	t.Logf("%d kills; from %d of the coordinator to the commit of a new transaction: median %v, 90th percentile %v, longest %v",
		kills, len(pauses), pauses[len(pauses)/2], pauses[len(pauses)*9/10], pauses[len(pauses)-1])
}

// allowShortSessions lets the groups of the chain expel a dead worker quickly.
func (l *lab) allowShortSessions() {
	for name, value := range brokertest.ConsumerSettings() {
		l.set(name, value)
	}
}

// transactionLoad runs all the transaction checkers at once.
type transactionLoad struct {
	ledger *ledger
	chain  *chain
}

func (l *lab) startTransactions() *transactionLoad {
	w := &transactionLoad{l.startLedger(), l.startChain()}
	w.ledger.startRawProducers()
	return w
}

func (d *ledger) startRawProducers() {
	for _, old := range []bool{false, true} {
		d.startRaw(rawProducer{old: old, late: true})
		d.startRaw(rawProducer{old: old})
	}
}

func (w *transactionLoad) workloads() []*workload {
	return append([]*workload{w.ledger.workload}, w.chain.topics...)
}

func (w *transactionLoad) close() {
	for _, topic := range w.workloads() {
		topic.close()
	}
}

// verify stops the producers, once each kind of disturbance has happened. All nodes must be up.
func (w *transactionLoad) verify() {
	w.ledger.awaitCounts(framesDelayed, framesRepeated, zombiesFenced, leftOpen)
	w.chain.awaitCounts(workersKilled, workersFrozen)
	w.ledger.stopProducing()
	w.chain.stopProducing()
	w.ledger.verify()
	w.chain.verify()
	w.ledger.checkNoneHung()
	w.ledger.l.t.Logf("no anomaly in transactions: %v, %v", w.ledger.counted(), w.chain.counted())
}

// checkNoneHung fails if a node had to end a transaction. That repair is meant for unclean elections; here it would hide a bug.
func (d *ledger) checkNoneHung() {
	for _, n := range d.l.Nodes {
		if strings.Contains(n.Log(), "a hanging transaction was ended in one partition: its marker or its enrolment had been lost") {
			d.l.t.Fatalf("node %d had to end a hanging transaction", n.ID)
		}
	}
}

// transactional returns the options of a transactional producer, using the protocol from before KIP-890 if old is set. Such a
// producer must not retry a request that is still in flight, since its protocol cannot tell the late copy from a request of the
// next transaction.
func (w *workload) transactional(id string, old bool, more ...kgo.Opt) []kgo.Opt {
	options := w.options(kgo.TransactionalID(id), kgo.TransactionTimeout(5*time.Second), kgo.DefaultProduceTopic(w.topic.Name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))
	if old {
		options = append(options, kgo.MaxVersions(kversion.V3_5_0()), kgo.RequestTimeoutOverhead(2*transactionPatience))
	}
	return append(options, more...)
}

// transactionPatience is how long a client tries to finish a transaction before it is replaced.
const transactionPatience = 10 * time.Second

// produceAll is like ProduceSync, but returns when ctx is canceled, which an idempotent producer's ProduceSync does not.
func produceAll(ctx context.Context, c *kgo.Client, records []*kgo.Record) bool {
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

// readCommitted passes each record of the topic to a function, in small fetches.
func (w *workload) readCommitted(each func(*kgo.Record)) {
	c := w.client(kgo.ConsumeTopics(w.topic.Name), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxPartitionBytes(8000), kgo.FetchMaxWait(time.Second/2))
	repeatUntilDone(w.whileOpen, &w.reading, w.l.paced(20*time.Millisecond), func() { c.PollFetches(w.whileOpen).EachRecord(each) })
}

func (w *workload) awaitCounts(kinds ...string) {
	for _, kind := range kinds {
		w.await("there are "+kind, func() bool { return w.counted()[kind] > 0 })
	}
}

// committedOffset returns a group's committed offset for a partition of the topic, once no transaction has one staged.
func (w *workload) committedOffset(group string, partition int32) (offset int64) {
	w.await("the offset of "+group+" is stable", func() bool {
		req := &kmsg.OffsetFetchRequest{
			Group:         group,
			RequireStable: true,
			Topics:        []kmsg.OffsetFetchRequestTopic{{Topic: w.topic.Name, Partitions: []int32{partition}}},
		}
		resp := w.l.Controller(w.l.t, w.l.Nodes[0]).Request(w.l.t, req, 7).(*kmsg.OffsetFetchResponse)
		if resp.ErrorCode != 0 {
			return false
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return resp.Topics[0].Partitions[0].ErrorCode == 0
	})
	return offset
}
