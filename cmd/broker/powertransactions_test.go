package broker

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta"
	"millrace/meta/cluster"
	bt "millrace/test/brokertest"
)

const (
	cutPartitions = 3
	cutProducers  = 4
)

// TestT11PowerCutsLeaveTransactionsWhole cuts the power while producers of both transaction protocol versions talk to the
// broker over TCP. Most continue their transaction after the restart, since a client cannot tell a power cut from a lost
// connection. The environment variables of TestPowerCuts apply; a seed fixes the requests, but not their interleaving.
func TestT11PowerCutsLeaveTransactionsWhole(t *testing.T) {
	otherwise := uint64(8 * powerCutsPerHistory)
	if testing.Short() || raceEnabled {
		otherwise = 2 * powerCutsPerHistory
	}
	cuts, first := bt.Number(t, "MILLRACE_TEST_CUTS", otherwise), bt.Number(t, "MILLRACE_TEST_SEED", rand.Uint64()>>1)
	commits, resumed := 0, 0
	for i := uint64(0); i*powerCutsPerHistory < cuts && !t.Failed(); i++ {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) {
			h := newCutHistory(t, first+i)
			defer func() { h.broker.Close(context.Background()) }()
			h.run()
			commits, resumed = commits+h.commits, resumed+h.resumed
		})
	}
	t.Logf("%d power cuts, %d acknowledged commits, %d of transactions that spanned a cut", cuts, commits, resumed)
}

// cutHistory is a whole broker on a simulated disk, with the responses that its transactional clients received.
type cutHistory struct {
	*testing.T
	seed      uint64
	random    *rand.Rand
	disk      *disktest.Disk
	broker    *Broker
	conn      *bt.Conn
	topic     bt.Topic
	producers []*cutProducer

	mu               sync.Mutex
	transactions     map[string]*cutTransaction // by name, which is the value of its records
	commits, resumed int
}

type cutTransaction struct {
	records [cutPartitions]int
	group   string // "" if it commits no offset
	offset  int64
	may     bool // its commit was sent
	must    bool // its commit was acknowledged, or a part of it was seen as committed
}

// cutProducer has a group of its own, in which each transaction commits its serial number.
type cutProducer struct {
	bt.Transactor
	random  *rand.Rand
	old     bool // before KIP-890
	serial  int64
	pending []func() int16 // the requests of its transaction that have not succeeded
	spans   bool           // the pending requests were planned before the last cut
}

func newCutHistory(t *testing.T, seed uint64) *cutHistory {
	h := &cutHistory{
		T:            t,
		seed:         seed,
		random:       rand.New(rand.NewPCG(seed, 0)),
		disk:         disktest.New(seed),
		transactions: map[string]*cutTransaction{},
	}
	h.open()
	h.topic = (&bt.Broker{Addr: h.broker.Addresses()[0]}).NewTopic(t, cutPartitions, nil)
	for i := range uint64(cutProducers) {
		p := &cutProducer{
			Transactor: bt.Transactor{Topic: h.topic, ID: fmt.Sprint("p", i), MayBreak: true},
			random:     rand.New(rand.NewPCG(seed, i+1)),
			old:        i%2 == 1,
		}
		h.producers = append(h.producers, p)
		p.restart()
	}
	return h
}

// restart abandons the transaction, as a restarted application does.
func (p *cutProducer) restart() {
	p.pending, p.spans = []func() int16{func() int16 { return p.Init(600_000) }}, false
}

// open starts the broker. It fails only by a power cut.
func (h *cutHistory) open() bool {
	b := simulated(parse(h.T, []string{"/data", "/data,/more"}[h.seed%2]), h.disk, newPowerSink(), slog.New(slog.DiscardHandler))
	ctx := context.Background()
	simulate := b.simulate
	b.simulate = func(e *engine.Options, m *meta.Options) {
		simulate(e, m)
		if h.seed%4 < 3 { // frequent snapshots and checkpoints would hide a missing fsync
			e.CheckpointBytes, m.SnapshotEntries, m.SnapshotBytes = 1<<30, 1<<20, 1<<30
		}
	}
	h.broker = b
	endpoints := []cluster.Endpoint{{Listener: "PLAINTEXT", Host: "127.0.0.1", Port: 1}}
	err := b.openStores(ctx)
	if err == nil {
		err = b.join(ctx, endpoints)
	}
	if err == nil {
		err = b.serve(make([]cluster.Endpoint, 1))
	}
	if err != nil && !h.disk.IsCut() {
		h.Fatalf("open: %v", err)
	}
	if err == nil {
		h.conn = bt.Dial(h, b.Addresses()[0])
	}
	return err == nil
}

func (h *cutHistory) crash() {
	modes := append(disktest.CrashModes(), disktest.CrashDrop, disktest.CrashMix)
	mode := modes[h.random.IntN(len(modes))]
	h.disk.Cut()
	h.conn.NetConn.Close()
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	h.broker.Close(gone)
	h.disk = h.disk.Crash(mode)
	h.Logf("cut: %v", mode)
}

func (h *cutHistory) run() {
	for cut := 0; cut < powerCutsPerHistory && !h.Failed(); cut++ {
		h.loadUntilCut()
		h.crash()
		if h.random.IntN(4) == 0 { // while it recovers, or writes markers again
			h.disk.CutAfter(h.random.Int64N(80))
			h.open()
			h.crash()
		}
		h.open()
		if h.random.IntN(3) > 0 { // otherwise the producers start while markers are still unwritten
			h.verify()
		}
	}
	for _, p := range h.producers {
		p.Conn = h.conn
		bt.Want(h.T, "the last InitProducerId", p.Init(1000), bt.ErrNone)
	}
	h.verify()
	for p := range int32(cutPartitions) {
		bt.Eventually(h, "no transaction hangs", func() bool {
			fetched := h.conn.Fetch(h.topic, p, 0)
			return fetched.LastStableOffset == fetched.HighWatermark || h.Failed()
		})
	}
}

func (h *cutHistory) loadUntilCut() {
	for p := range int32(cutPartitions) {
		if sh := h.broker.dirs.Shard(model.ShardID{Topic: h.topic.ID, Partition: p}); h.seed%3 == 0 {
			c := sh.Config()
			c.SegmentBytes = 2 << 10
			sh.SetConfig(&c)
		}
	}
	reader := bt.Dial(h, h.broker.Addresses()[0])
	conns := []*bt.Conn{reader}
	for _, p := range h.producers {
		p.Conn = bt.Dial(h, h.broker.Addresses()[0])
		conns = append(conns, p.Conn)
	}
	h.disk.CutAfter(h.random.Int64N(150))
	var running sync.WaitGroup
	for _, p := range h.producers[:1+h.random.IntN(cutProducers)] { // the fsyncs of others would hide a missing one
		running.Go(func() { h.produce(p) })
	}
	running.Go(func() { h.watch(reader) })
	for deadline := time.Now().Add(bt.Patience); !h.disk.IsCut() && !h.Failed(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			h.Error("the producers make no progress")
		}
	}
	for _, c := range conns {
		c.NetConn.Close()
	}
	running.Wait()
	for _, p := range h.producers {
		p.spans = true
		if h.random.IntN(5) == 0 {
			p.restart()
		}
	}
	h.random.Shuffle(cutProducers, func(i, j int) { h.producers[i], h.producers[j] = h.producers[j], h.producers[i] })
}

// produce retries unanswered requests. A power cut may abort the transaction in progress, but no later one.
func (h *cutHistory) produce(p *cutProducer) {
	for !h.disk.IsCut() && !h.Failed() {
		if len(p.pending) == 0 {
			h.plan(p)
		}
		switch code := p.pending[0](); {
		case code == bt.ErrNone:
			p.pending = p.pending[1:]
			if len(p.pending) == 0 {
				p.spans = false
			}
		case h.disk.IsCut(), slices.Contains([]int16{14, 15, 16, 19, 51}, code): // retriable
		case p.spans:
			p.restart()
		default:
			h.Errorf("%s, transaction %d: error %d with %d requests to go", p.ID, p.serial, code, len(p.pending))
		}
	}
}

func (h *cutHistory) plan(p *cutProducer) {
	p.serial++
	name, x := fmt.Sprintf("%s-%d", p.ID, p.serial), &cutTransaction{offset: p.serial}
	produce, stage, end := int16(12), int16(5), int16(5)
	then := func(request func() int16) { p.pending = append(p.pending, request) }
	if p.old {
		produce, stage, end = 9, 3, 3
	}
	for range 1 + p.random.IntN(3) {
		var partitions []int32
		for _, i := range p.random.Perm(cutPartitions)[:1+p.random.IntN(2)] {
			partitions = append(partitions, int32(i))
			x.records[i]++
		}
		if p.old {
			then(func() int16 { return p.Add(partitions...) })
		}
		then(func() int16 { return p.Produce(produce, name, partitions...) })
	}
	if p.random.IntN(3) > 0 {
		x.group = p.ID
		if p.old {
			then(func() int16 { return p.AddGroup(3, x.group) })
		}
		then(func() int16 { return p.Stage(stage, x.group, x.offset) })
	}
	commit := p.random.IntN(4) > 0
	then(func() int16 {
		h.locked(func() { x.may = commit })
		code := p.End(end, commit)
		if commit && code == bt.ErrNone {
			h.locked(func() { h.acknowledged(x, p.spans) })
		}
		return code
	})
	h.locked(func() { h.transactions[name] = x })
}

func (h *cutHistory) acknowledged(x *cutTransaction, spans bool) {
	x.must, h.commits = true, h.commits+1
	if spans {
		h.resumed++
	}
}

func (h *cutHistory) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// seen records that a client has observed a transaction as committed, so no power cut may undo it.
func (h *cutHistory) seen(name, how string) {
	h.locked(func() {
		if x := h.transactions[name]; x != nil && x.may {
			x.must = true
		} else {
			h.Errorf("%s, whose commit was never sent, shows in %s", name, how)
		}
	})
}

// watch reads committed records and offsets until the connection breaks.
func (h *cutHistory) watch(c *bt.Conn) {
	from := []bt.FetchFrom{{Partition: 0}, {Partition: 1}, {Partition: 2}}
	for i := 0; ; i++ {
		group, req := fmt.Sprint("p", i%cutProducers), bt.CommittedFetch(h.topic, from...)
		req.MaxWaitMillis = 1
		fetched, _ := c.Try(req, 12).(*kmsg.FetchResponse)
		if fetched == nil {
			return
		}
		for _, p := range fetched.Topics[0].Partitions {
			records, next, _ := bt.Delivered(p, from[p.Partition].Offset)
			for _, r := range records {
				h.seen(string(r.Value), "a fetch")
			}
			from[p.Partition].Offset = next
		}
		offsets, _ := c.Try(&kmsg.OffsetFetchRequest{Group: group}, 7).(*kmsg.OffsetFetchResponse)
		if offsets != nil && len(offsets.Topics) > 0 && offsets.Topics[0].Partitions[0].Offset > 0 {
			h.seen(fmt.Sprintf("%s-%d", group, offsets.Topics[0].Partitions[0].Offset), "the offsets")
		}
	}
}

// verify reads the markers itself, since open transactions hide later commits from read_committed.
func (h *cutHistory) verify() {
	bt.Eventually(h, "all markers are written", func() bool {
		req := &kmsg.ListTransactionsRequest{StateFilters: []string{"PrepareCommit", "PrepareAbort"}, DurationFilterMillis: -1}
		resp := h.conn.Request(req, 1).(*kmsg.ListTransactionsResponse)
		return resp.ErrorCode == bt.ErrNone && len(resp.TransactionStates) == 0
	})
	found := map[string][cutPartitions]int{}
	for p := range int32(cutPartitions) {
		for _, name := range h.committedIn(p) {
			h.seen(name, "the log")
			counts := found[name]
			counts[p]++
			found[name] = counts
		}
	}
	offsets := map[string]int64{}
	for name, x := range h.transactions {
		if x.must && found[name] != x.records {
			h.Errorf("%s is committed with %v records in the partitions, of %v", name, found[name], x.records)
		}
		if x.must {
			offsets[x.group] = max(offsets[x.group], x.offset)
		}
	}
	for _, p := range h.producers {
		bt.Want(h.T, "the offset of "+p.ID+" against its output", max(h.conn.Committed(p.ID, h.topic).Offset, 0), offsets[p.ID])
	}
}

// committedIn returns the values that a commit marker follows, and checks that read_committed agrees.
func (h *cutHistory) committedIn(partition int32) (names []string) {
	fetched := h.conn.FetchParts(bt.CommittedFetch(h.topic, bt.FetchFrom{Partition: partition}))[0]
	delivered, end, err := bt.Delivered(fetched, 0)
	if err != nil || fetched.ErrorCode != bt.ErrNone {
		h.Fatalf("partition %d: error %d, %v", partition, fetched.ErrorCode, err)
	}
	var committed []bt.Record
	var trace []string
	open := map[int64][]bt.Record{}
	for _, b := range h.conn.Batches(h.topic, partition, 0) {
		trace = append(trace, fmt.Sprintf("%d: %d/%d %q", b.BaseOffset, b.ProducerID, b.ProducerEpoch, b.Records[0].Key))
		if b.Attributes&bt.ControlBit == 0 {
			open[b.ProducerID] = append(open[b.ProducerID], b.Records...)
			continue
		}
		if b.Commits() {
			committed = append(committed, open[b.ProducerID]...)
		}
		delete(open, b.ProducerID)
	}
	below := 0
	for _, r := range committed {
		names = append(names, string(r.Value))
		if r.Offset < end {
			below++
		}
	}
	for _, r := range delivered {
		h.seen(string(r.Value), "a fetch")
	}
	if len(delivered) != below {
		h.Errorf("partition %d: read_committed has %d of %d records in\n%s", partition, len(delivered), below, strings.Join(trace, "\n"))
	}
	return names
}
