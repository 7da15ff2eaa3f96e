package engine

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
)

var transactionSeeds = flag.Uint64("transaction.seeds", histories(12), "random histories of transactions")

// headers returns the headers of the non-empty appends from an offset on.
func (r *testReplica) headers(from int64) (list []model.AppendHeader) {
	var s Stored
	defer s.Release()
	for state := r.State(); from < state.LogEnd; from = s.Next() {
		r.must(r.Reader().ReadStored(&s, from, state.LogEnd, 1<<20))
		var h model.AppendHeader
		for b := s.Bytes(); len(b) > 0; b = b[h.Length:] {
			r.must(h.Parse(b, r.identity))
			if h.Kind != model.KindEmpty {
				list = append(list, h)
			}
		}
	}
	return list
}

// logged is what the model has at one offset.
type logged struct {
	producer       int64 // -1 outside any transaction
	key            string
	marker, commit bool
}

// transactionHistory runs a leader against a model that works everything out from the whole log.
type transactionHistory struct {
	*testReplica
	random    *rand.Rand
	log       []logged
	epoch     int32
	sequences [4]int32
	compacted int64 // no truncation goes below it
	trace     []string
}

func TestTransactionHistory(t *testing.T) {
	for seed := range shortened(*transactionSeeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			settings := ShardConfig{CleanupCompact: seed%2 == 0, SegmentBytes: 1500}
			h := &transactionHistory{testReplica: newReplica(t, seed, settings), random: rand.New(rand.NewPCG(seed, 0))}
			defer func() {
				if t.Failed() {
					t.Log(strings.Join(h.trace[max(len(h.trace)-30, 0):], "\n"))
				}
			}()
			h.lead()
			for range 400 {
				h.step()
				h.check()
			}
			h.SetReplicatedEnd(Unreplicated)
			follower := newReplica(t, seed, settings)
			follower.Follow(h.epoch)
			follower.catchUp(h.testReplica)
			h.testReplica = follower
			for range 20 {
				h.check()
			}
		})
	}
}

// lead begins a new epoch with what the log still has.
func (h *transactionHistory) lead() {
	h.epoch++
	h.log = h.log[:h.Lead(h.epoch, 0)]
	h.SetTombstoneBound(Unreplicated)
	h.sequences = [4]int32{}
	for _, p := range h.Producers() {
		h.sequences[p.ID] = p.LastSequence + 1
	}
}

func (h *transactionHistory) step() {
	state, producer, key := h.State(), h.random.Int64N(4), fmt.Sprint(h.random.IntN(6))
	between := func(from, to int64) int64 { return from + h.random.Int64N(max(to-from, 0)+1) }
	did := func(what ...any) { h.trace = append(h.trace, fmt.Sprintf("%+v: %v", state, what)) }
	switch n := h.random.IntN(100); {
	case n < 30:
		did("send", producer)
		a, err := h.send(sent{producer: producer, sequence: h.sequences[producer], key: key, ticket: new(h.Ticket())})
		h.must(err)
		if a.Duplicate {
			h.t.Fatal("a new batch counts as a retry")
		}
		h.sequences[producer]++
		h.log = append(h.log, logged{producer: producer, key: key})
	case n < 55:
		did("end", producer, n < 45)
		expect(h.t, nil)(h.end(markerOf(producer, 0, n < 45, false)))
		h.log = append(h.log, logged{producer: producer, marker: true, commit: n < 45})
	case n < 60:
		did("put")
		h.put(key + "=v")
		h.log = append(h.log, logged{producer: -1, key: key})
	case n < 80:
		did("replicate")
		h.SetReplicatedEnd(between(state.LogEnd-4, state.LogEnd))
	case n < 85:
		did("checkpoint")
		h.must(h.s.checkpointer.checkpointAll(h.s.all()))
	case n < 90:
		cut := between(max(state.LogEnd-12, state.LogStart, h.compacted), state.LogEnd)
		did("truncate", cut)
		h.Follow(h.epoch)
		h.must(h.Truncate(cut))
		h.lead()
	case n < 93:
		did("crash")
		h.restart([]disktest.CrashMode{disktest.CrashKeep, disktest.CrashDrop, disktest.CrashMix}[n-90])
		h.lead()
	case n < 95:
		did("failed marker", producer)
		h.disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ".msg", Times: -1})
		expect(h.t, ErrStorage)(h.end(markerOf(producer, 0, true, false)))
		h.check()
		h.restart(disktest.CrashKeep)
		h.lead()
	case n < 96:
		did("delete")
		_, err := h.DeleteRecords(between(state.LogStart, state.HighWatermark-20))
		h.must(err)
	case h.settings.CleanupCompact:
		did("compact")
		h.must(h.s.checkpointer.checkpointAll(h.s.all())) // a lost marker would be written again as it was, but not by this model
		h.compact()
		h.compacted = max(h.compacted, state.HighWatermark)
	}
}

// ending returns the offset of the marker that ends the transaction of the record at offset, or -1.
func (h *transactionHistory) ending(offset int64) int64 {
	i := slices.IndexFunc(h.log[offset:], func(e logged) bool { return e.marker && e.producer == h.log[offset].producer })
	if i < 0 {
		return -1
	}
	return offset + int64(i)
}

func (h *transactionHistory) check() {
	h.wantReplayToAgree()
	state := h.State()
	least, most := state.HighWatermark, state.HighWatermark // a transaction whose records are deleted may be forgotten
	committed, latest := map[int64]bool{}, map[string]int64{}
	for offset := range state.HighWatermark {
		e, end := h.log[offset], h.ending(offset)
		if e.marker {
			continue
		}
		if e.producer >= 0 && (end < 0 || end >= state.HighWatermark) {
			least = min(least, max(offset, state.LogStart))
			if offset >= state.LogStart {
				most = min(most, offset)
			}
		} else if (e.producer < 0 || h.log[end].commit) && offset < state.LastStable {
			committed[offset], latest[e.key] = true, offset
		}
	}
	if state.LastStable < least || state.LastStable > most {
		h.t.Fatalf("%+v: want a last stable offset of %d to %d", state, least, most)
	}
	from := state.LogStart + h.random.Int64N(state.LastStable-state.LogStart+1)
	upTo := from + h.random.Int64N(state.LastStable-from+1)
	seen := h.consume(from, upTo)
	for offset := from; offset < upTo; offset++ {
		needed := committed[offset] && (!h.settings.CleanupCompact || latest[h.log[offset].key] == offset)
		if seen[offset] && !committed[offset] || needed && !seen[offset] {
			h.t.Fatalf("%+v: offset %d of %d to %d: seen %v, committed %v", state, offset, from, upTo, seen[offset], committed[offset])
		}
	}
}

// consume returns the offsets that a Kafka client with read_committed delivers.
func (h *transactionHistory) consume(from, upTo int64) map[int64]bool {
	aborted, _, err := h.AppendAborted(nil, from, upTo, true)
	h.must(err)
	skipping, seen := map[int64]bool{}, map[int64]bool{}
	for _, a := range h.headers(from) {
		aborted = slices.DeleteFunc(aborted, func(x model.Aborted) bool {
			skipping[x.ProducerID] = skipping[x.ProducerID] || x.First <= a.LastOffset
			return x.First <= a.LastOffset
		})
		if a.Kind == model.KindControl && !h.log[a.BaseOffset].commit {
			delete(skipping, a.ProducerID)
		}
		seen[a.BaseOffset] = a.Kind == model.KindData && !skipping[a.ProducerID]
	}
	return seen
}
