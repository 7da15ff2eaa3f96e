package engine

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/evidence"
	"millrace/engine/model"
	"millrace/packed/packedtest"
)

var replicaSeeds = flag.Uint64("replica.seeds", histories(12), "number of histories of TestReplicaHistory")

// storedWaiter is a Completion to wait for.
type storedWaiter chan error

func (w storedWaiter) Stored(err error) { w <- err }

// pastMaintenance tries once more after a refusal, while no maintenance can run. Damage starts a replay in the background, whose end
// refuses appends for a moment. Backpressure of any other cause remains an error.
func pastMaintenance(sh *Shard, try func() error) error {
	if err := try(); err != ErrBackpressure {
		return err
	}
	sh.maintain.Lock()
	defer sh.maintain.Unlock()
	return try()
}

func submitPastMaintenance(sh *Shard, a *Append, e Encoder) error {
	return pastMaintenance(sh, func() error { return sh.Submit(a, e) })
}

func appendStored(sh *Shard, b []byte) error {
	done := make(storedWaiter, 1)
	if err := pastMaintenance(sh, func() error { return sh.AppendStored(b, done) }); err != nil {
		return err
	}
	return <-done
}

// testReplica is one replicated shard in a store on a simulated disk.
type testReplica struct {
	late atomic.Int64 // how far its clock has advanced
	*Shard
	t        *testing.T
	disk     *disktest.Disk
	s        *testStore
	settings ShardConfig
	boots    int

	chunkBytes int // 0 for testChunkBytes
}

func newReplica(t *testing.T, seed uint64, settings ShardConfig) *testReplica {
	r := &testReplica{t: t, disk: disktest.New(seed), settings: settings}
	r.open()
	return r
}

func (r *testReplica) must(err error) {
	r.t.Helper()
	if err != nil && !r.disk.IsCut() {
		r.t.Fatal(err)
	}
}

func (r *testReplica) open() {
	o := (&history{disk: r.disk, clock: time.UnixMilli(1e6)}).options()
	o.BootID, o.ArchiveBlock = fmt.Sprint(r.boots), 2
	o.ChunkBytes = cmp.Or(r.chunkBytes, testChunkBytes)
	o.Now = func() time.Time { return time.UnixMilli(1e6).Add(time.Duration(r.late.Load())) }
	r.s = openTest(r.t, o)
	r.ensure()
}

func (r *testReplica) ensure() {
	config := withDefaults(r.settings)
	config.DeleteRetention = 0
	var err error
	r.Shard, err = r.s.EnsureShard(testID(0), ShardSpec{TopicName: "t", Config: config, Replicated: true})
	r.must(err)
}

// crash simulates a killed process for CrashKeep, and a power cut for the other modes.
func (r *testReplica) crash(mode disktest.CrashMode) {
	r.disk.Cut()
	r.s.Close()
	r.disk = r.disk.Crash(mode)
	if mode != disktest.CrashKeep {
		r.boots++
	}
}

func (r *testReplica) restart(mode disktest.CrashMode) { r.crash(mode); r.open() }

func (r *testReplica) put(records ...string) *Append {
	return put(r.t, r.s, r.Shard, -1, 0, records...)
}

func (r *testReplica) compact() { roll(r.Shard); r.must(cleanNow(r.t, r.s, r.Shard)) }

// pull takes one step of a follower, and reports whether its log is known to match the leader's.
func (r *testReplica) pull(leader *testReplica, maxBytes int) (matched bool) {
	r.t.Helper()
	end, lastEpoch, _ := r.Tail()
	theirs, ours := leader.State(), r.State()
	epoch, epochEnd := leader.EndOffsetForEpoch(lastEpoch)
	if lastEpoch >= 0 && end >= theirs.LogStart && (epoch != lastEpoch || epochEnd < end) {
		_, ownEnd := r.EndOffsetForEpoch(epoch)
		cut := min(epochEnd, ownEnd)
		if cut < ours.HighWatermark {
			r.t.Fatalf("cut at %d in epoch %d: %+v, leader %+v", cut, lastEpoch, ours, theirs)
		}
		r.must(r.Truncate(cut))
		return false
	}
	// Uncommitted records below the leader's log start cannot be checked against the leader.
	if end <= theirs.LogStart && ours.HighWatermark < theirs.LogStart {
		r.must(r.Reset(theirs.LogStart))
		return false
	}
	var s Stored
	defer s.Release()
	leader.must(leader.Reader().ReadForReplica(&s, end, theirs.LogEnd, maxBytes))
	if AreChunks(s.Bytes()) {
		r.must(r.AppendChunks(s.Bytes()))
	} else if s.Len() > 0 {
		r.must(appendStored(r.Shard, s.Bytes()))
	}
	if got := r.State().LogEnd; got != s.Next() && !r.disk.IsCut() {
		r.t.Fatalf("log end %d after a lease up to %d", got, s.Next())
	}
	r.SetReplicatedEnd(min(theirs.HighWatermark, s.Next()))
	r.must(r.FollowLogStart(theirs.LogStart))
	return true
}

func (r *testReplica) catchUp(leader *testReplica) {
	r.t.Helper()
	for n := 0; !r.pull(leader, 1<<20) || r.State().LogEnd < leader.State().LogEnd; n++ {
		if n > 1000 {
			r.t.Fatalf("no progress: %+v, leader %+v", r.State(), leader.State())
		}
	}
}

// replicaHistory runs three replicas against a model of the committed log.
type replicaHistory struct {
	t         *testing.T
	random    *rand.Rand
	replicas  []*testReplica
	leader    *testReplica
	epoch     int32
	log       []string // the leader's records by offset, "key=value" or "key"
	epochs    []int32
	committed int64
	trace     []string
}

func TestReplicaHistory(t *testing.T) {
	for seed := range shortened(*replicaSeeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := &replicaHistory{t: t, random: rand.New(rand.NewPCG(seed, 0))}
			defer func() {
				if t.Failed() {
					t.Log(strings.Join(h.trace[max(len(h.trace)-25, 0):], "\n"))
				}
			}()
			for i := range uint64(3) {
				r := newReplica(t, seed+i, ShardConfig{CleanupCompact: seed%4 > 0, SegmentBytes: 700 << (i + seed%2*3), FlushMessages: int64(i % 2)})
				r.must(r.s.Registered(1))
				h.replicas = append(h.replicas, r)
			}
			h.leader = h.replicas[0]
			h.leader.Lead(0, 0)
			for range 300 {
				h.step()
			}
			h.converge()
		})
	}
}

func (h *replicaHistory) step() {
	i, action := h.random.IntN(3), h.random.IntN(20)
	r := h.replicas[i]
	h.trace = append(h.trace, fmt.Sprintf("replica %d, leads %v, action %d: %+v", i, r == h.leader, action, r.State()))
	crashes := r != h.leader && action < 19 && h.random.IntN(10) == 0
	if crashes {
		r.disk.CutAfter(h.random.Int64N(14))
	}
	switch {
	case action < 18 && h.random.IntN(6) == 0:
		r.compress()
	case action < 5:
		h.produce()
	case action < 7:
		r.SetTombstoneBound(min(h.replicas[0].Cleaned(), h.replicas[1].Cleaned(), h.replicas[2].Cleaned()))
		r.compact()
	case action < 8:
		r.must(r.s.checkpointer.checkpointAll(r.s.all()))
	case r == h.leader && action < 9:
		_, err := r.DeleteRecords(h.random.Int64N(r.State().HighWatermark + 1))
		r.must(err)
	case r == h.leader:
	case action < 18:
		if r.pull(h.leader, h.random.IntN(3000)) {
			h.committed = max(h.committed, r.State().LogEnd)
			h.leader.SetReplicatedEnd(h.committed)
		}
	case action < 19:
		r.must(r.Reset(h.leader.State().LogStart))
	default:
		h.elect(r)
	}
	if crashes {
		h.crash(r)
	}
	h.check(r)
}

func (h *replicaHistory) produce() {
	var records []string
	for range 1 + h.random.IntN(3) {
		record := fmt.Sprint("k", h.random.IntN(6))
		if h.random.IntN(4) > 0 {
			record += fmt.Sprint("=", len(h.trace))
		}
		records, h.epochs = append(records, record), append(h.epochs, h.epoch)
	}
	// The offset serves as the sequence, so a new leader with wrong producer state refuses the batch or calls it a retry.
	a := putPacked(h.t, h.leader.s, h.leader.Shard, packedtest.Mixed(int64(len(h.log))), 7, int32(len(h.log)), records...)
	if a.Duplicate || a.BaseOffset != int64(len(h.log)) {
		h.t.Fatalf("appended %+v, want offset %d", a, len(h.log))
	}
	h.log = append(h.log, records...)
}

func (h *replicaHistory) elect(r *testReplica) {
	for !r.pull(h.leader, 1) || r.State().LogEnd < h.committed {
	}
	h.epoch++
	for _, other := range h.replicas {
		other.Follow(h.epoch)
	}
	end := r.Lead(h.epoch, 0)
	h.leader, h.log, h.epochs = r, h.log[:end], h.epochs[:end]
}

func (h *replicaHistory) crash(r *testReplica) {
	mode, want := disktest.CrashKeep, evidence.Intact
	if h.random.IntN(2) == 0 {
		mode, want = disktest.CrashMix, evidence.Synced
	}
	before, interrupted := r.State(), r.disk.IsCut()
	r.restart(mode)
	h.trace = append(h.trace, fmt.Sprintf("crash %v, interrupted %v: %+v to %+v", mode, interrupted, before, r.State()))
	if !interrupted && (want == evidence.Intact || r.settings.FlushMessages == 1) && r.State().LogEnd != before.LogEnd {
		h.t.Fatal("confirmed records are lost")
	}
	if r.State().LogStart > max(before.LogStart, h.leader.State().LogStart) {
		h.t.Fatal("the crash raised the log start")
	}
	if got := r.s.Evidence(r.id, 1); got > want || got < want && !interrupted {
		h.t.Fatalf("evidence %d, want %d", got, want)
	}
	r.must(r.s.Registered(1))
	r.Follow(h.epoch)
}

// check compares a replica's committed records with the model, and returns the values of its keys.
func (h *replicaHistory) check(r *testReplica) map[string]string {
	st, found, table := r.State(), map[int64]bool{}, map[string]string{}
	if st.HighWatermark > h.committed || r.Fault() != nil {
		h.t.Fatalf("%+v with %d committed, fault %v", st, h.committed, r.Fault())
	}
	r.wantReplayToAgree()
	r.must(eachRecord(r.Shard, func(record *model.Record) {
		text, offset := string(record.Key), record.Offset
		if offset >= st.HighWatermark {
			return
		}
		delete(table, text)
		if record.Value != nil {
			table[text] = string(record.Value)
			text += "=" + string(record.Value)
		}
		found[offset] = true
		if text != h.log[offset] {
			h.t.Fatalf("offset %d holds %s, want %s", offset, text, h.log[offset])
		}
	}))
	for offset := st.LogStart; offset < st.HighWatermark; offset++ {
		key, _, valued := strings.Cut(h.log[offset], "=")
		sameKey := func(s string) bool { return strings.HasPrefix(s, key) }
		if valued && !found[offset] && !slices.ContainsFunc(h.log[offset+1:h.committed], sameKey) {
			h.t.Fatalf("offset %d is missing", offset)
		}
		if got := r.EpochAt(offset); got != h.epochs[offset] {
			h.t.Fatalf("offset %d is in epoch %d, want %d", offset, got, h.epochs[offset])
		}
	}
	return table
}

func (h *replicaHistory) converge() {
	h.committed = int64(len(h.log))
	h.leader.SetReplicatedEnd(h.committed)
	for _, r := range h.replicas {
		_, err := h.leader.DeleteRecords(r.State().LogStart)
		h.leader.must(err)
	}
	for _, r := range h.replicas {
		if r != h.leader {
			r.catchUp(h.leader)
		}
		if got, want := h.check(r), h.check(h.leader); !maps.Equal(got, want) {
			h.t.Fatalf("keys %v, on the leader %v", got, want)
		}
	}
}

// FuzzAppendStored damages valid appends, or rewrites their headers with valid checksums. Accepted appends must survive a kill.
func FuzzAppendStored(f *testing.F) {
	f.Add([]byte{}, int64(3), int64(9), int32(1))
	f.Add([]byte{0, 1}, int64(0), int64(1), int32(0))
	f.Add([]byte{}, int64(1)<<33, int64(-1), int32(-1))
	f.Add([]byte{}, int64(math.MaxInt64-9), int64(0), int32(0))
	f.Fuzz(func(t *testing.T, noise []byte, first, gap int64, epoch int32) {
		r := newReplica(t, 1, ShardConfig{})
		r.must(r.Reset(4))
		var all []byte
		for i, base := range []int64{first, first + 2 + gap} {
			b := encodeStored(r.identity, min(max(base, 0), math.MaxInt64-9), epoch*int32(i), batchOf(2, 16, 1))
			all = append(all, b...)
		}
		for i, c := range noise {
			all[i%len(all)] ^= c
		}
		for _, b := range [][]byte{noise, all, all[:len(all)/2], all[len(all)/2:]} {
			before := r.State()
			if err := appendStored(r.Shard, b); err != nil &&
				(r.State() != before || !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrDiverged)) {
				t.Fatalf("%v: %+v to %+v", err, before, r.State())
			}
		}
		end, want := r.State().LogEnd, readAll(t, r.Shard, 4, 1<<20)
		r.restart(disktest.CrashKeep)
		if r.State().LogEnd != end || !maps.EqualFunc(readAll(t, r.Shard, 4, 1<<20), want, slices.Equal) {
			t.Fatalf("%+v after a kill, want log end %d and the same records", r.State(), end)
		}
	})
}

func encodeStored(identity uint32, base int64, epoch int32, b *testBatch) []byte {
	var builder model.Builder
	h := appendOf(b).Header
	h.Kind, h.LeaderEpoch = model.KindData, epoch
	builder.Begin(make([]byte, 0, b.SizeBound()), identity, &h, base)
	_ = b.EncodeAppend(&builder, base)
	return builder.Finish(&h)
}
