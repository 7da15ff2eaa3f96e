package checker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// Ledger runs transactions that write their name to some partitions, and compares the outcomes reported to the producers with
// the records that readers get.
type Ledger struct {
	*Workload
	groups []string // one per producer that commits its serial numbers as offsets, with the same name
	live   *ledgerView

	guard   sync.Mutex
	entries map[string]*ledgerEntry  // by name
	records map[string]*ledgerRecord // by key
	begun   time.Time                // when the latest committed franz-go transaction began
	ended   time.Time                // when that transaction was acknowledged
}

// ledgerEntry is one transaction.
type ledgerEntry struct {
	producer   string
	serial     int64
	partitions []int32 // of each record
	unchecked  bool    // its protocol does not guarantee atomicity under the injected faults
	outcome    outcome
}

type outcome uint8

const (
	notCommitted outcome = iota // no commit was sent, or it was refused
	inDoubt
	committed
)

func (e *ledgerEntry) name() string { return fmt.Sprintf("%s/%d", e.producer, e.serial) }

func (e *ledgerEntry) key(record int) string { return fmt.Sprintf("%s/%d", e.name(), record) }

// ledgerRecord is one record of a transaction.
type ledgerRecord struct {
	entry *ledgerEntry
	place int64             // rises with each record of a producer
	sent  brokertest.Record // without a timestamp if that is not known
}

const transactionRecordsMax = 40

// ledgerView holds the records that one reader received.
type ledgerView struct {
	by    string
	seen  map[string][]int32 // partitions, by the name of the transaction
	last  []map[string]int64 // place, by partition and producer
	reach []int64            // by partition, the offset after the last record
}

func StartLedger(l *lab.Lab) *Ledger {
	// Keys are unique, so compaction may remove only aborted records and markers.
	configs := map[string]string{
		"cleanup.policy":            "compact",
		"segment.ms":                "3000",
		"min.cleanable.dirty.ratio": "0",
		"delete.retention.ms":       "0",
	}
	return startLedgerOn(l, NewWorkload(l, 2, configs))
}

func startLedgerOn(l *lab.Lab, w *Workload) *Ledger {
	d := &Ledger{Workload: w, entries: map[string]*ledgerEntry{}, records: map[string]*ledgerRecord{}}
	d.live = d.newView("the live reader")
	d.readCommitted(func(r *kgo.Record) { d.see(d.live, r.Partition, recordOf(r)) }, d.drawFetching()...)
	d.startClients(false)
	d.startClients(true)
	return d
}

func (d *Ledger) newView(by string) *ledgerView {
	v := &ledgerView{by: by, seen: map[string][]int32{}, reach: make([]int64, len(d.Replicas))}
	for range d.Replicas {
		v.last = append(v.last, map[string]int64{})
	}
	return v
}

// begin records a new transaction of one to four partitions. In a varied lab it may write to each several times, up to a total
// number of records.
func (d *Ledger) begin(e ledgerEntry, recordsMax int) *ledgerEntry {
	for _, p := range rand.Perm(len(d.Replicas))[:1+rand.IntN(4)] {
		e.partitions = append(e.partitions, int32(p))
	}
	for more := upTo(recordsMax - 3); more > 0 && d.shape != nil; more-- {
		e.partitions = append(e.partitions, pick(e.partitions...))
	}
	d.guard.Lock()
	defer d.guard.Unlock()
	d.entries[e.name()] = &e
	for i := range e.partitions {
		key := []byte(e.key(i))
		sent := brokertest.Record{Key: key, Value: key, Timestamp: noTimestamp}
		d.records[e.key(i)] = &ledgerRecord{&e, e.serial*transactionRecordsMax + int64(i), sent}
	}
	return &e
}

func (d *Ledger) settle(e *ledgerEntry, o outcome) {
	d.guard.Lock()
	defer d.guard.Unlock()
	e.outcome = o
	if o == committed {
		d.Count("transactions committed", 1)
	}
}

// startClients runs franz-go, and replaces it after any error. That fences the old client and ends its transaction.
func (d *Ledger) startClients(old bool) {
	id, serial := brokertest.FreshName("client"), int64(0)
	lab.RepeatUntilDone(d.WhileProducing, &d.Producing, 20*time.Millisecond, func() {
		c, err := kgo.NewClient(d.transactional(id, old)...)
		if err != nil {
			d.Report("client", "%v", err)
			return
		}
		defer c.Close()
		for ok := true; ok && d.WhileProducing.Err() == nil; time.Sleep(d.Lab.Paced(30 * time.Millisecond)) {
			serial++
			ok = d.transact(c, d.begin(ledgerEntry{producer: id, serial: serial}, transactionRecordsMax), serial%3 != 0)
		}
	})
}

func (d *Ledger) transact(c *kgo.Client, e *ledgerEntry, commit bool) bool {
	ctx, cancel := context.WithTimeout(d.WhileOpen, transactionPatience)
	defer cancel()
	records, begun := d.recordsOf(e), time.Now()
	first := len(records) // The others follow in batches of their own.
	if d.shape != nil {
		first = 1 + rand.IntN(len(records))
	}
	if c.BeginTransaction() != nil || !ProduceAll(ctx, c, records[:first]) || !ProduceAll(ctx, c, records[first:]) {
		return false
	}
	if !commit {
		return c.EndTransaction(ctx, kgo.TryAbort) == nil
	}
	d.settle(e, inDoubt)
	if c.EndTransaction(ctx, kgo.TryCommit) != nil {
		return false
	}
	d.settle(e, committed)
	d.guard.Lock()
	defer d.guard.Unlock()
	if begun.After(d.begun) {
		d.begun, d.ended = begun, time.Now()
	}
	return true
}

func (d *Ledger) recordsOf(e *ledgerEntry) (records []*kgo.Record) {
	d.guard.Lock()
	defer d.guard.Unlock()
	for i, p := range e.partitions {
		key := []byte(e.key(i))
		r := &kgo.Record{Partition: p, Key: key, Value: key}
		if d.shape != nil {
			d.shape.fill(r, key, 500<<10)
			d.records[e.key(i)].sent = recordOf(r)
		}
		records = append(records, r)
	}
	return records
}

// AwaitCommits waits for the commit of a transaction that has not begun yet, and returns when it was acknowledged.
func (d *Ledger) AwaitCommits() (at time.Time) {
	from := time.Now()
	d.Await("a new transaction commits", func() bool {
		d.guard.Lock()
		defer d.guard.Unlock()
		at = d.ended
		return d.begun.After(from)
	})
	return at
}

func (d *Ledger) see(v *ledgerView, partition int32, r brokertest.Record) {
	d.guard.Lock()
	defer d.guard.Unlock()
	v.reach[partition] = r.Offset + 1
	at, known := LogSlot{partition, r.Offset}, d.records[string(r.Key)]
	if known == nil {
		if string(r.Key) != sealKey {
			d.Report("corrupt", "%s got the unknown key %.30q at %+v", v.by, r.Key, at)
		}
		return
	}
	if known.sent.Timestamp == noTimestamp {
		r.Timestamp = noTimestamp
	}
	if wrong := d.difference(r, known.sent); wrong != "" {
		d.Report("corrupt", "%+v, which is %s, has %s for %s", at, r.Key, wrong, v.by)
	}
	e := known.entry
	if e.unchecked {
		return
	}
	if e.outcome == notCommitted {
		d.Report("aborted read", "%s got %s at %+v", v.by, r.Key, at)
	}
	if last := v.last[partition][e.producer]; known.place <= last {
		d.Report("repeated or reordered", "%s got %s after %d/%d at %+v",
			v.by, r.Key, last/transactionRecordsMax, last%transactionRecordsMax, at)
	}
	v.seen[e.name()], v.last[partition][e.producer] = append(v.seen[e.name()], partition), known.place
}

// Verify waits out the transactions that were left open, and then reads every replica.
func (d *Ledger) Verify() {
	d.Producing.Wait()
	views := []*ledgerView{d.live}
	for i := range d.Replicas[0] {
		views = append(views, d.newView(fmt.Sprint("the reader of replica ", i)))
	}
	for p, replicas := range d.Replicas {
		end := d.Seal(int32(p))
		reach := func() int64 {
			d.guard.Lock()
			defer d.guard.Unlock()
			return d.live.reach[p]
		}
		for from := reach(); from < end; from = reach() { // A reader with tiny limits may need long, so only a standstill fails.
			d.Await(fmt.Sprintf("no transaction hangs in partition %d", p), func() bool { return reach() > from })
		}
		for i, id := range replicas {
			d.readReplica(views[1+i], d.Lab.Node(id), int32(p), end)
		}
	}
	last := d.compare(views)
	for _, group := range d.groups {
		if offset := max(d.CommittedOffset(group, 0), 0); offset != last[group] {
			d.Report("offset", "%s has committed offset %d, and its output ends with %d", group, offset, last[group])
		}
	}
	d.FailOnAnomaly()
}

func (d *Ledger) readReplica(v *ledgerView, n *brokertest.Node, partition int32, end int64) {
	c := brokertest.Dial(d.Lab.T, n.Addr)
	defer c.NetConn.Close()
	for from := int64(0); from < end; {
		d.Await(fmt.Sprintf("node %d serves offset %d of partition %d", n.ID, from, partition), func() bool {
			req := brokertest.CommittedFetch(d.Topic, brokertest.FetchFrom{
				Partition: partition,
				Offset:    from,
				BytesMax:  1 + rand.Int32N(20_000),
			})
			records, next, err := brokertest.Delivered(d.fetchReplica(c, req), from)
			d.Lab.Check(err)
			for _, r := range records {
				d.see(v, partition, r)
			}
			moved := next > from
			from = next
			return moved
		})
	}
}

// compare returns each producer's last committed serial number. The first view decides the outcome of in-doubt transactions.
func (d *Ledger) compare(views []*ledgerView) map[string]int64 {
	d.guard.Lock()
	defer d.guard.Unlock()
	last := map[string]int64{}
	for name, e := range d.entries {
		var want []int32
		if !e.unchecked && (e.outcome == committed || e.outcome == inDoubt && views[0].seen[name] != nil) {
			want, last[e.producer] = slices.Sorted(slices.Values(e.partitions)), max(last[e.producer], e.serial)
		}
		for _, v := range views {
			slices.Sort(v.seen[name])
			if !slices.Equal(v.seen[name], want) {
				d.Report("lost or torn", "%s got %s from partitions %v, not %v", v.by, name, v.seen[name], want)
			}
		}
	}
	return last
}
