package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/cmd/broker/brokertest"
)

const ledgerPartitions = 4

// ledger runs transactions that write their name to every partition, and keeps what their producers were told.
type ledger struct {
	operated
	stop      atomic.Bool
	commits   atomic.Int64
	mu        sync.Mutex
	committed map[string]bool // false: aborted. Those of unknown outcome are missing
}

func (l *ledger) client(options ...kgo.Opt) *kgo.Client {
	soon := func(int) time.Duration { return 20 * time.Millisecond }
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(l.Addrs()...), kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryBackoffFn(soon))...)
	if err != nil {
		panic(err)
	}
	return c
}

// produce starts a new client after any error, which fences the old one and ends its transaction.
func (l *ledger) produce(id int) {
	versions := kversion.Stable()
	if id%2 == 1 {
		versions = kversion.V3_5_0() // before KIP-890
	}
	for serial := 0; !l.stop.Load(); {
		c := l.client(kgo.TransactionalID(fmt.Sprint("ledger", id)), kgo.MaxVersions(versions), kgo.TransactionTimeout(5*time.Second),
			kgo.DefaultProduceTopic("ledger"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
		for ok := true; ok && !l.stop.Load(); time.Sleep(5 * time.Millisecond) {
			serial++
			ok = l.transact(c, fmt.Sprintf("%d-%07d", id, serial), serial%3 != 0)
		}
		c.Close()
	}
}

func (l *ledger) transact(c *kgo.Client, name string, commit bool) bool {
	ctx, cancel := context.WithTimeout(l.Context(), 10*time.Second)
	defer cancel()
	defer context.AfterFunc(ctx, c.Close)() // an idempotent produce outlasts its context
	var records []*kgo.Record
	for p := range int32(ledgerPartitions) {
		records = append(records, &kgo.Record{Partition: p, Value: []byte(name)})
	}
	if c.BeginTransaction() != nil {
		return false
	}
	produced := c.ProduceSync(ctx, records...).FirstErr() == nil
	ended := produced && c.EndTransaction(ctx, kgo.TransactionEndTry(commit)) == nil
	l.mu.Lock()
	defer l.mu.Unlock()
	if ended || !produced || !commit {
		l.committed[name] = ended && commit
	}
	if ended && commit {
		l.commits.Add(1)
	}
	return ended
}

// read returns how often each transaction was seen, once every partition has shown the record "end".
func (l *ledger) read() map[string]int {
	c := l.client(kgo.ConsumeTopics("ledger"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxPartitionBytes(2000), kgo.FetchMaxWait(100*time.Millisecond))
	defer c.Close()
	seen, last := map[string]int{}, map[string]string{}
	for seen["end"] < ledgerPartitions && l.Context().Err() == nil {
		c.PollFetches(l.Context()).EachRecord(func(r *kgo.Record) {
			name := string(r.Value)
			producer, _, _ := strings.Cut(name, "-")
			key := fmt.Sprint(producer, "/", r.Partition)
			if name <= last[key] {
				l.Errorf("partition %d: %s follows %s", r.Partition, name, last[key])
			}
			seen[name], last[key] = seen[name]+1, name
		})
	}
	return seen
}

// MILLRACE_TEST_KILLS sets the number of kills.
func TestT10TransactionsAreAtomicUnderKills(t *testing.T) {
	l, kills := &ledger{operated: operate(t), committed: map[string]bool{}}, 4
	fmt.Sscan(os.Getenv("MILLRACE_TEST_KILLS"), &kills)
	l.awaitOutput("cluster status", "voters [1 2 3]")
	l.cli(0, fmt.Sprintf("topic create ledger -p %d -r 3 -c min.insync.replicas=2", ledgerPartitions))
	var running sync.WaitGroup
	defer running.Wait()
	defer l.stop.Store(true)
	for id := range 4 {
		running.Go(func() { l.produce(id) })
	}
	live := make(chan map[string]int, 1)
	go func() { live <- l.read() }()
	progress := func() {
		goal := l.commits.Load() + 10
		brokertest.Eventually(t, "transactions commit", func() bool { return l.commits.Load() >= goal })
	}
	for i := range kills {
		progress()
		victim := l.Nodes[rand.IntN(3)]
		if i%2 == 0 {
			victim = l.Controller(t, victim)
		}
		victim.Kill(t)
		progress()
		victim.Restart(t)
		l.awaitOutput("cluster status", " 0 offline, 0 under-replicated")
	}
	l.stop.Store(true)
	running.Wait()
	l.verify(live)
}

// verify also waits out the transactions that were left open.
func (l *ledger) verify(live chan map[string]int) {
	c := l.client(kgo.DefaultProduceTopic("ledger"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer c.Close()
	for p := range int32(ledgerPartitions) {
		l.is("end", c.ProduceSync(l.Context(), &kgo.Record{Partition: p, Value: []byte("end")}).FirstErr(), nil)
	}
	brokertest.Eventually(l, "the reader gets past all transactions", func() bool { return len(live) > 0 })
	for _, seen := range []map[string]int{<-live, l.read()} {
		for name, n := range seen {
			if committed, known := l.committed[name]; n != ledgerPartitions || known && !committed {
				l.Errorf("%s was seen %d times; known %v, committed %v", name, n, known, committed)
			}
		}
		for name, committed := range l.committed {
			if committed && seen[name] == 0 {
				l.Errorf("%s is lost", name)
			}
		}
	}
	l.Logf("%d transactions committed, %d of known outcome", l.commits.Load(), len(l.committed))
}
