//go:build sim

package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// fillStrides appends small batches of two records over about ten strides of the index.
func (sh *shard) fillStrides() []storedAppend {
	for range 1500 {
		sh.submit(batchOf(2))
	}
	sh.fill(2)
	return sh.appends()
}

// leasedOf returns the size and the end of what ReadStored must lease of the appends of one segment.
func leasedOf(all []storedAppend, offset, upTo int64, most int) (bytes int, next int64) {
	next = offset
	for _, a := range all {
		if size := int(a.To - a.From); a.End > offset && offset < upTo {
			if a.Base >= upTo || bytes > 0 && bytes+size > most {
				break
			}
			bytes, next = bytes+size, a.End
		}
	}
	return bytes, next
}

func TestStoreLeasesExactlyTheAppendsThatAFollowerAsksFor(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		all := sh.fillStrides()
		end, size := sh.State().LogEnd, int(all[0].To-all[0].From)
		var lease engine.Stored // Each read has to release what the one before has leased.
		defer lease.Release()
		for range 300 {
			offset := bt.Pick(0, end-1, end, lease.Next(), rand.Int64N(end))
			upTo, most := bt.Pick(offset, offset+1, end, end+1, rand.Int64N(end)), bt.Pick(1, size*rand.IntN(len(all)), rand.IntN(size*len(all)))
			what, touched := fmt.Sprintf("%d bytes of the offsets %d to %d", most, offset, upTo), b.node.Disk().Count(disktest.KindTouch)
			b.Check(sh.Reader().ReadStored(&lease, offset, upTo, most))
			b.sees(what, fmt.Sprint(leasedOf(all, offset, upTo, most)), lease.Len(), lease.Next())
			b.between(what+": the headers that it reads", float64(b.node.Disk().Count(disktest.KindTouch)-touched), 0, float64(2*ondisk.IndexStride/size+10))
		}
	})
}

func TestStoreReadsOnlyWithinItsBounds(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.fill(2, 2, 2, 2)
		_, err := sh.DeleteRecords(3)
		b.Check(err)
		var span engine.Span
		var lease engine.Stored
		for _, upTo := range []int64{5, 8, 20} {
			for offset := range int64(10) {
				what, want := fmt.Sprint("from ", offset, " to ", upTo), error(nil)
				if offset < 3 || offset > 8 {
					want = engine.ErrOffsetOutOfRange
				}
				b.wantError(what, sh.Reader().ReadBlocking(&span, offset, upTo, 1), want)
				b.wantError(what+", as stored", sh.Reader().ReadStored(&lease, offset, upTo, 1), want)
				some := want == nil && offset < min(upTo, 8)
				b.sees(what+": whether there are bytes", fmt.Sprint(some, some), span.Len() > 0, lease.Len() > 0)
			}
		}
	})
}

func TestStoreLoadsAColdLeaseOnce(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.fillStrides()
		var lease engine.Stored
		defer lease.Release()
		for _, load := range []func(){lease.Load, func() { lease.Bytes() }} {
			b.evict()
			b.Check(sh.Reader().ReadStored(&lease, 0, math.MaxInt64, 1<<20))
			b.between("the reads of a cold lease", float64(b.operations(disktest.KindRead, sh.folder(), load)), 1, 4)
			b.sees("the reads of a warm one", "0", b.operations(disktest.KindRead, sh.folder(), load))
		}
	})
}

func TestStoreContinuesWhereALargeReadHasEnded(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		all := sh.fillStrides()
		var span engine.Span
		defer span.Release()
		b.Check(sh.Reader().ReadBlocking(&span, 0, math.MaxInt64, 8*ondisk.IndexStride+8000))
		next := all[span.Len()/int(all[0].To-all[0].From)].Base
		b.passes("the next read", counts{"read: from a cursor": 1, "read: from the index": 0}, func() {
			b.Check(sh.Reader().Read(&span, next, math.MaxInt64, 1))
		})
	})
}

// readers returns the ways to read the append that holds an offset. Each returns the base offset of what it has found.
func (sh *shard) readers() []func(offset int64) (int64, error) {
	return []func(int64) (int64, error){
		func(offset int64) (int64, error) {
			var span engine.Span
			defer span.Release()
			err := sh.Reader().ReadLoaded(&span, offset, math.MaxInt64, 1)
			return span.Header.BaseOffset, err
		},
		func(offset int64) (int64, error) {
			var lease engine.Stored
			defer lease.Release()
			var h model.AppendHeader
			err := sh.Reader().ReadStored(&lease, offset, math.MaxInt64, 1)
			if err == nil {
				sh.b.Check(h.Verify(lease.Bytes(), sh.Identity()))
			}
			return h.BaseOffset, err
		},
	}
}

func TestStoreReportsEachFailureOfAColdRead(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.fillStrides()
		for _, read := range sh.readers() {
			kinds := []disktest.Kind{disktest.KindOpen, disktest.KindMap, disktest.KindRead}
			b.failEachOperation(kinds, syscall.ENOMEM, func(what string, arm func(string), disarm func()) {
				b.coolDown()
				sh.reopen()
				arm(sh.folder())
				base, err := read(2001)
				if disarm(); err != nil {
					b.wantError(what, err, engine.ErrStorage)
					base, err = read(2001)
				}
				b.sees(what+": the append, the rebuilt indexes and the damage", "2000 <nil> 0 0",
					base, err, b.store.Metrics().IndexRebuilds.Load(), len(sh.Damage()))
			})
		}
	})
}

func TestStoreListsADamagedHeaderAndReadsAroundIt(t *testing.T) {
	onStore(t, func(b *bare) {
		for way := range 2 {
			sh := b.newShard(oneSegment)
			sh.fill(2, 2, 2, 2, 2)
			read := sh.readers()[way]
			sh.damageHeader(2)
			for offset := range int64(10) {
				base, err := read(offset)
				if offset/2 == 2 {
					b.wantError("the damaged append", err, engine.ErrCorrupt)
				} else {
					b.sees("an intact append", fmt.Sprint(offset/2*2, nil), base, err)
				}
				b.sees("whether the damage is listed", fmt.Sprint(offset >= 4), len(sh.Damage()) == 1)
			}
		}
	})
}

func TestStoreListsABadSectorThatAReadMeets(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		large := batchOf(1)
		large.bytes = 400_000
		sh.append(large)
		a := sh.appends()[0]
		b.Check(b.node.Disk().BreakSector(a.path, a.To-10_000))
		_, err := sh.readers()[0](0)
		b.wantError("the read", err, engine.ErrStorage)
		b.sees("the damage", "1", len(sh.Damage()))
	})
}

// The read has chosen its segment, and waits for the file while that leaves the log.
func TestStoreAnswersAReadThatAChangeOvertakesAsALaterOne(t *testing.T) {
	changes := []struct {
		do   func(*shard) error
		want error
	}{
		{func(sh *shard) error { return sh.Truncate(1) }, engine.ErrOffsetOutOfRange},
		{func(sh *shard) error { return sh.Reset(0) }, engine.ErrOffsetOutOfRange},
		{func(sh *shard) error { return sh.FollowLogStart(7) }, engine.ErrOffsetOutOfRange},
		{func(sh *shard) error { return sh.b.store.DropShards(sh.ID()) }, engine.ErrShardDeleted},
		{func(sh *shard) error {
			err := sh.Truncate(1)
			sh.fill(1, 1, 1, 1)
			return err
		}, nil},
	}
	onStore(t, func(b *bare) {
		for way := range 2 {
			for i, change := range changes {
				sh := b.newShard()
				sh.fill(1, 1, 1, 1, 1, 1, 1, 1)
				b.coolDown()
				sh.reopen()
				release := b.hold(disktest.KindOpen, sh.folder()+ondisk.SegmentName(2))
				read := later(func() error {
					_, err := sh.readers()[way](3)
					return err
				})
				b.Check(change.do(sh))
				time.Sleep(atOnce) // The files are removed.
				release()
				b.wantError(fmt.Sprint("reader ", way, " and change ", i), read(), change.want)
			}
		}
	})
}

func TestStoreNamesTheOffsetAtWhichAReadContinues(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(compacted, func(c *engine.ShardConfig) { c.SegmentBytes = 3000 })
		sh.put("a b c c c d e")
		time.Sleep(2 * time.Second) // The first segment is compacted.
		sh.fill(2)
		var span engine.Span
		defer span.Release()
		for offset, want := range []int64{0, 1, 4, 4, 4, 5, 6, 7, 8} {
			b.Check(sh.Reader().ReadBlocking(&span, int64(offset), math.MaxInt64, 1))
			b.sees(fmt.Sprint("a read of offset ", offset), fmt.Sprint(want), span.Offset)
		}
	}, compactsEachSecond)
}

func TestStoreLeasesNoDamagedHeaderWhereALeaseHasEnded(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.fill(1, 1, 1)
		var lease engine.Stored
		b.Check(sh.Reader().ReadStored(&lease, 0, 1, 1<<20))
		sh.damageHeader(1)
		b.wantError("the next lease", sh.Reader().ReadStored(&lease, 1, 3, 1<<20), engine.ErrCorrupt)
	})
}
