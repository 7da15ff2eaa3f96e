//go:build sim

package scenario

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// copied describes an append of a leader's log. An empty one fills a gap.
type copied struct {
	base, last int64
	epoch      int32
	empty      bool
}

func (sh *shard) encode(run ...copied) (stored []byte) {
	for _, c := range run {
		if c.empty {
			h := ondisk.GapHeader(sh.Identity(), c.epoch, c.base, c.last+1)
			stored = append(stored, make([]byte, model.HeaderSize)...)
			h.Put(stored[len(stored)-model.HeaderSize:])
			continue
		}
		a, builder := batchOf(c.last-c.base+1), new(model.Builder)
		h := a.Header
		h.Kind, h.LeaderEpoch = model.KindData, c.epoch
		builder.Begin(slices.Grow(stored, a.SizeBound()), sh.Identity(), &h, c.base)
		sh.b.Check(a.EncodeAppend(builder, c.base))
		stored = builder.Finish(&h)
	}
	return stored
}

type completion chan error

// Stored implements engine.Completion.
func (c completion) Stored(err error) { c <- err }

// copy returns why a follower refuses appends. Those that it takes must be stored.
func (sh *shard) copy(run ...copied) error {
	done := make(completion, 1)
	err := sh.AppendStored(sh.encode(run...), done)
	if err == nil {
		sh.b.Check(<-done)
	}
	return err
}

// newFollower returns a follower that has the offsets 0 to 3 of epoch 2.
func (b *bare) newFollower() *shard {
	sh := b.newShard()
	sh.Follow(2)
	b.Check(sh.copy(copied{0, 1, 2, false}, copied{2, 3, 2, false}))
	return sh
}

func TestStoreCopiesOnlyWhatContinuesItsLog(t *testing.T) {
	onStore(t, func(b *bare) {
		f := func(want error, end int64, epoch int32, run ...copied) {
			b.T.Helper()
			sh := b.newFollower()
			b.wantError(fmt.Sprint(run), sh.copy(run...), want)
			gotEnd, gotEpoch, _ := sh.Tail()
			b.sees(fmt.Sprint(run, ": the end, its epoch and the shard's"), fmt.Sprint(end, epoch, epoch), gotEnd, gotEpoch, sh.State().LeaderEpoch)
			sh.bases()
		}
		const data, gap = false, true
		f(nil, 6, 3, copied{4, 4, 2, data}, copied{5, 5, 3, data})
		f(nil, 9, 3, copied{8, 8, 3, data})
		f(nil, 8, 2, copied{2, 7, 2, gap})
		f(nil, 7, 2, copied{4, 5, 1, gap}, copied{6, 6, 2, data})
		f(nil, 8, 3, copied{4, 4, 3, data}, copied{5, 7, 2, gap})
		f(engine.ErrCorrupt, 4, 2)
		f(engine.ErrCorrupt, 4, 2, copied{4, 5, 2, data}, copied{5, 6, 2, data})
		f(engine.ErrCorrupt, 4, 2, copied{4, 4, 3, data}, copied{5, 5, 2, data})
		f(engine.ErrCorrupt, 4, 2, copied{4, 4, 3, data}, copied{5, 5, 2, gap}, copied{6, 6, 2, data})
		f(engine.ErrDiverged, 4, 2, copied{2, 3, 2, data})
		f(engine.ErrDiverged, 4, 2, copied{3, 4, 2, data})
		f(engine.ErrDiverged, 4, 2, copied{4, 4, 1, data}, copied{5, 5, 3, data})
		f(engine.ErrDiverged, 4, 2, copied{1 << 50, 1 << 50, 2, data})

		sh := b.newFollower()
		sh.Lead(2, 0)
		b.sees("whether a leader refuses a copy", "true", sh.copy(copied{4, 4, 2, data}) != nil)
	})
}

func TestStoreCopiesAnAppendThatStraddlesTheStartOfAnEmptyLog(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newFollower()
		sh.SetReplicatedEnd(4)
		b.Check(sh.FollowLogStart(3))
		b.wantError("while the log has a record", sh.copy(copied{2, 4, 2, false}), engine.ErrDiverged)
		b.sees("the appends", "[2]", sh.bases())

		sh = b.newFollower()
		b.Check(sh.Truncate(2))
		sh.SetReplicatedEnd(2)
		b.Check(errors.Join(sh.FollowLogStart(2), sh.copy(copied{1, 2, 2, false})))
		b.sees("the appends of a log that was empty", "[1]", sh.bases())
	})
}

func TestStoreThatHasFailedRefusesCopies(t *testing.T) {
	onStore(t, func(b *bare) {
		follower, leader := b.newFollower(), b.newShard()
		leader.fill(1)
		b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindSync, Path: leader.folder()})
		b.wantError("the append whose fsync fails", leader.submit(batchOf(1).durable())(), engine.ErrStorage)
		b.wantError("a copy", follower.copy(copied{4, 4, 2, false}), engine.ErrStorage)
		b.crash(disktest.CrashKeep)
	})
}

func TestStoreChecksTheEpochAndTheOffsetThatAnAppendExpects(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.Lead(1, engine.Unreplicated)
		for epoch, want := range []error{engine.ErrFencedEpoch, nil, engine.ErrUnknownEpoch} {
			a := batchOf(1)
			a.ExpectedEpoch = int32(epoch)
			b.wantError(fmt.Sprint("epoch ", epoch), sh.submit(a)(), want)
		}
		for offset, want := range []error{engine.ErrDiverged, nil, nil} {
			b.wantError(fmt.Sprint("a mirrored append for offset ", offset), sh.submit(batchOf(1).mirroredTo(int64(offset)))(), want)
		}
		b.wantError("one behind a gap", sh.submit(batchOf(1).mirroredTo(4))(), engine.ErrDiverged)
	})
}

func (a *batch) mirroredTo(offset int64) *batch {
	a.Mirrored, a.Header.BaseOffset, a.Header.LastOffset = true, offset, offset
	return a
}

func TestStoreKnowsOnlyTheLatestRunOfAProducersSequences(t *testing.T) {
	onStore(t, func(b *bare) {
		f := func(what string, next *batch, want error, source ...*batch) {
			b.T.Helper()
			sh := b.newShard()
			for offset, a := range source {
				sh.append(a.mirroredTo(int64(offset)))
			}
			b.wantError(what, sh.submit(next)(), want)
			b.sees(what+": whether it is a retry", "false", next.Duplicate)
		}
		f("a sequence of the epoch before", batchBy(7, 1, 0), engine.ErrOutOfOrderSequence, batchBy(7, 0, 0), batchBy(7, 1, 1))
		f("a sequence that begins again", batchBy(7, 0, 1), nil, batchBy(7, 0, 0), batchBy(7, 0, 1), batchBy(7, 0, 0))
		f("the first sequence", batchBy(7, 0, 5), nil, batchBy(7, 0, -1))
	})
}

func TestStoreFsyncsForARetryThatAsksForIt(t *testing.T) {
	onStore(t, func(b *bare) {
		sh, a := b.newShard(), batchBy(7, 0, 0)
		sh.append(a)
		sh.append(a.durable())
		b.sees("whether it is a retry", "true", a.Duplicate)
		b.crash(disktest.CrashDrop)
		sh.reopen()
		a.Header = batchBy(7, 0, 1).Header
		sh.append(a)
		b.sees("the appends, and whether the reused one is a retry", "[0 1] false", sh.bases(), a.Duplicate)
	})
}

func inTransaction(producer int64, ticket *engine.Ticket) *batch {
	a := batchBy(producer, 0, 0)
	a.Header.Flags, a.Ticket = model.FlagTransactional, ticket
	return a
}

// commit ends a producer's transaction of epoch 0.
func (sh *shard) commit(producer int64) *batch {
	a := batchOf(1)
	a.Owner, a.done = a, make(chan struct{})
	sh.b.Check(sh.SubmitMarker(&a.Append, &engine.Marker{Marker: model.Marker{Commit: true}, ProducerID: producer, ProducerEpoch: 1, Raises: true}))
	<-a.done
	return a
}

func oneProducer(o *engine.Options) { o.ProducersMax = 1 }

func TestStoreVoidsATicketWhoseMarkerItHasForgotten(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		ticket := sh.Ticket()
		sh.commit(7)
		other := batchBy(8, 0, 0)
		other.Refusable = true
		sh.append(other)
		b.sees("whether another producer crowds the table, and its size", "true 1", other.Crowds, len(sh.Producers()))
		b.wantError("a batch from before the marker", sh.submit(inTransaction(7, &ticket))(), engine.ErrNotEnrolled)
	}, oneProducer)
}

func TestStoreUndoesAnEvictionAndAnEpochStartWithTheirWrite(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.append(batchBy(7, 0, 0))
		b.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: sh.folder(), Err: syscall.ENOSPC})
		second, evicting := sh.submit(batchBy(7, 0, 1)), sh.submit(batchBy(8, 0, 0))
		sh.Lead(1, engine.Unreplicated)
		b.wantError("the producer's second append", second(), engine.ErrStorage)
		b.wantError("the append that evicts it", evicting(), engine.ErrStorage)
		b.awaitCheckpoint()
		retry := batchBy(7, 0, 0)
		sh.append(retry)
		b.sees("whether a retry is known, and the start of the epoch", "true 1", retry.Duplicate, sh.EpochStart())
	}, oneProducer)
}

// The invariants at rest check that the table has given its memory back.
func TestStoreExpiresHalfOfItsProducers(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		for id := range int64(32) {
			if id == 16 {
				time.Sleep(20 * time.Minute) // The first half grows idle.
			}
			sh.append(batchBy(id, 0, 0))
		}
		time.Sleep(10 * time.Minute) // It expires.
		b.sees("the producers", "16", len(sh.Producers()))
	}, func(o *engine.Options) { o.ProducerExpiration = 20 * time.Minute })
}

func TestStoreStoresAnAppendWhollyOrNotAtAll(t *testing.T) {
	onStore(t, func(b *bare) {
		kinds := []disktest.Kind{disktest.KindMkdir, disktest.KindCreate, disktest.KindWrite}
		b.failEachOperation(kinds, syscall.ENOSPC, func(what string, arm func(string), disarm func()) {
			sh, waits, stored := b.newShard(), []func() error{}, 0
			arm(sh.ID().String())
			for range 7 { // They need three segments.
				waits = append(waits, sh.submit(batchOf(1)))
			}
			for _, wait := range waits {
				if err := wait(); err == nil {
					stored++
				} else {
					b.wantError(what, err, syscall.ENOSPC)
				}
			}
			disarm()
			sh.append(batchOf(1).durable())
			b.crash(disktest.CrashDrop)
			sh.reopen()
			b.sees(what+": the appends after one more and a power cut", fmt.Sprint(stored+1), len(sh.bases()))
		})
	})
}

func TestStoreGivesAGapOfAnOlderEpochTheEpochBeforeIt(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newFollower()
		b.Check(sh.copy(copied{4, 5, 1, true}, copied{6, 6, 2, false}))
		b.crash(disktest.CrashKeep) // Recovery ends a log where its epoch falls.
		sh.reopen()
		b.sees("the appends after a kill", "[0 2 6]", sh.bases())
	})
}
