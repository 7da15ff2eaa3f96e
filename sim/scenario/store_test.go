//go:build sim

package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/sim/heap"
	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
)

// bare is an exact script that calls a store of package engine, without a broker around it. Replication and the protocols check much of
// what the store checks, and retry after most of its errors, so a client would not notice if one of the two layers were wrong.
type bare struct {
	*exact
	store   *engine.Store
	options engine.Options // of the next start
	log     bytes.Buffer
	woken   map[*engine.Shard]int
	shards  byte
}

// onStore runs a script on a host that has an open store. Afterwards the store must come to rest, and close all of its files.
func onStore(t *testing.T, script func(b *bare), tune ...func(*engine.Options)) {
	simulate(t, nodes(1), func(s *simulation) {
		b := &bare{exact: &exact{simulation: s, node: s.Nodes[0]}, woken: map[*engine.Shard]int{}}
		b.options = engine.Options{Dir: b.node.DataDir, Sinks: []engine.Sink{b}, Writers: 1, IndexCacheBytes: 1 << 20,
			Logger: slog.New(slog.NewTextHandler(&b.log, nil))}
		b.options.JournalRoundMin = math.MaxInt32 // Scripts of the journal ask for it.
		for _, change := range tune {
			change(&b.options)
		}
		host := b.node.Host()
		host.DriftPPM, host.YieldOneIn, host.StallOneIn = 0, 0, 0 // Calls that follow each other then share a write.
		kernel.SetCalm(true)
		s.runFor(time.Hour)
		s.Check(bt.RunOn(host, func() error {
			b.open()
			script(b)
			b.wantIdle()
			b.close()
			return nil
		}))
	})
}

// Complete implements engine.Sink.
func (b *bare) Complete(done *engine.Append, advanced []*engine.Shard) {
	for _, sh := range advanced {
		b.woken[sh]++
	}
	engine.DirectSink{}.Complete(done, nil)
}

func (b *bare) open() {
	var err error
	b.options.FS, b.options.IndexFS = b.node.Disk(), b.node.Disk().PebbleFS()
	b.store, err = engine.Open(b.T.Context(), b.options)
	b.Check(err)
}

func (b *bare) close() {
	b.T.Helper()
	b.Check(b.store.Close())
	b.sees("the files that a closed store keeps open", "0 0", b.node.Disk().Opens(), b.node.Disk().UsedByRemoved())
}

// crash ends the store as a kill or a power cut does, and opens what is left after some damage.
func (b *bare) crash(mode disktest.CrashMode, damage ...func(*bt.Node)) {
	left := b.node.Disk().Crash(mode)
	b.node.Disk().Cut()
	_ = b.store.Close() // It only ends the goroutines.
	b.node.SetDisk(left)
	for _, do := range damage {
		do(b.node)
	}
	b.open()
}

// coolDown restarts the store, so that no file is open and no segment or index is in memory.
func (b *bare) coolDown() {
	b.close()
	b.open()
	b.evict()
}

func (b *bare) awaitCheckpoint() { time.Sleep(time.Minute + time.Second) }

func (b *bare) wantIdle() {
	time.Sleep(7 * time.Minute) // Checkpoints and retention end, and the journal is removed.
	b.node.BeforeDiskOperation = func(_ disktest.Kind, path string) { b.T.Errorf("an idle store works on %s", path) }
	b.awaitCheckpoint()
	b.node.BeforeDiskOperation = nil
	b.sees("what is not at rest", "[]", heap.Check(b.store, brokerHeap))
}

func (b *bare) wantError(what string, got, want error) {
	b.T.Helper()
	if !errors.Is(got, want) {
		b.T.Errorf("%s: got the error %v, want %v", what, got, want)
	}
}

// later starts an action that may wait, and returns a function that waits for its end.
func later(do func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() { done <- do() }()
	time.Sleep(atOnce) // It ends, or waits.
	return func() error { return <-done }
}

// shard is a log of a bare store.
type shard struct {
	*engine.Shard
	b    *bare
	spec engine.ShardSpec
}

// newShard returns a leader without followers, whose segments hold three appends of the usual size.
func (b *bare) newShard(tune ...func(*engine.ShardConfig)) *shard {
	config := &engine.ShardConfig{SegmentBytes: 1700, SegmentAge: 24 * time.Hour, FlushMessages: math.MaxInt64, FlushInterval: math.MaxInt64,
		MaxCompactionLag: math.MaxInt64, CompressAfter: engine.Forever}
	for _, change := range tune {
		change(config)
	}
	b.shards++
	sh := &shard{b: b, spec: engine.ShardSpec{TopicName: "t", Config: config}}
	sh.ensure(model.ShardID{Topic: model.TopicID{b.shards}})
	return sh
}

func oneSegment(c *engine.ShardConfig) { c.SegmentBytes = 1 << 30 }

func (sh *shard) ensure(id model.ShardID) {
	var err error
	sh.Shard, err = sh.b.store.EnsureShard(id, sh.spec)
	sh.b.Check(err)
	sh.Watch(0)
}

// reopen finds the shard in a store that has restarted.
func (sh *shard) reopen() { sh.ensure(sh.ID()) }

func (sh *shard) folder() string { return sh.ID().String() + "/" }

func (sh *shard) appends() []storedAppend { return appendsOf(sh.b.node, sh.ID()) }

// damageHeader flips a bit in the header of the shard's append with an index.
func (sh *shard) damageHeader(index int) {
	a := sh.appends()[index]
	sh.b.flipBitAt(sh.b.node, a.path, a.From+inHeader)
}

// batch is an append with its records.
type batch struct {
	engine.Append
	key       []byte
	bytes     int // of all values
	timestamp int64
	encoding  func() // if set, it runs while the append is encoded
	done      chan struct{}
}

// batchOf returns an append of the usual size.
func batchOf(records int64) *batch {
	h := model.AppendHeader{LastOffset: records - 1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}
	return &batch{Append: engine.Append{ExpectedEpoch: -1, Header: h}, bytes: 300, timestamp: bt.Now()}
}

// batchBy returns one record of a producer.
func batchBy(producer int64, epoch int16, sequence int32) *batch {
	a := batchOf(1)
	a.Header.ProducerID, a.Header.ProducerEpoch, a.Header.BaseSequence, a.Header.LastSequence = producer, epoch, sequence, sequence
	return a
}

func (a *batch) durable() *batch {
	a.Durable = true
	return a
}

func (a *batch) records() int64 { return a.Header.LastOffset - a.Header.BaseOffset + 1 }

// SizeBound implements engine.Encoder.
func (a *batch) SizeBound() int {
	return model.SizeBound(int(a.records()), a.bytes+int(a.records())*len(a.key))
}

// EncodeAppend implements engine.Encoder.
func (a *batch) EncodeAppend(to *model.Builder, base int64) error {
	if a.encoding != nil {
		a.encoding()
	}
	to.Header.BaseTimestamp, to.Header.MaxTimestamp = a.timestamp, a.timestamp
	for i := range a.records() {
		to.Add(&model.Record{Offset: base + i, Key: a.key, Value: make([]byte, a.bytes/int(a.records()))})
	}
	return nil
}

// Appended implements engine.Owner.
func (a *batch) Appended(*engine.Append) { close(a.done) }

func (a *batch) completed() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// submit returns a function that waits for the append's result, or returns the refusal.
func (sh *shard) submit(a *batch) (wait func() error) {
	a.Owner, a.done = a, make(chan struct{})
	submit := sh.Submit
	if a.encoding != nil {
		submit = sh.SubmitLong
	}
	if err := submit(&a.Append, a); err != nil {
		return func() error { return err }
	}
	return func() error {
		<-a.done
		return a.Err
	}
}

func (sh *shard) append(batches ...*batch) {
	sh.b.T.Helper()
	for _, a := range batches {
		sh.b.Check(sh.submit(a)())
	}
}

// fill appends batches of the usual size, with so many records.
func (sh *shard) fill(records ...int64) {
	for _, n := range records {
		sh.append(batchOf(n))
	}
}

// bases verifies the log, and returns the base offsets of its appends with records.
func (sh *shard) bases() (all []int64) {
	sh.b.T.Helper()
	var lease engine.Stored
	defer lease.Release()
	for at := sh.State().LogStart; at < sh.State().LogEnd; at = lease.Next() {
		sh.b.Check(sh.Reader().ReadStored(&lease, at, math.MaxInt64, 1))
		var h model.AppendHeader
		if sh.b.Check(h.Verify(lease.Bytes(), sh.Identity())); h.RecordCount > 0 {
			all = append(all, h.BaseOffset)
		}
	}
	return all
}

// failEachOperation repeats an attempt with a fault in the first operation of a kind, then in the second, and so on for each kind. The
// attempt calls arm before the work that is to fail, and disarm after it.
func (b *bare) failEachOperation(kinds []disktest.Kind, err error, attempt func(what string, arm func(path string), disarm func())) {
	for _, kind := range kinds {
		for before, reached := int64(0), true; reached; before++ {
			var counted int64
			attempt(fmt.Sprintf("operation %d of kind %d fails", before, kind), func(path string) {
				counted = b.node.Disk().Count(kind)
				b.node.Disk().Inject(disktest.Fault{Kind: kind, Path: path, After: before, Err: err})
			}, func() {
				reached = b.node.Disk().Count(kind)-counted > before
				b.node.Disk().ClearFaults()
			})
		}
	}
}
