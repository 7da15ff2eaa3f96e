package packed

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/model"
)

// numbered is a packed append whose records have their offsets as values.
type numbered struct {
	model.AppendHeader
	stored []byte
}

// newNumbered returns an append with a record at every step-th offset from base on.
func newNumbered(t *testing.T, base int64, records, step int) *numbered {
	var list []byte
	for i := range records {
		delta := int64(i * step)
		list = AppendRecord(list, &model.Record{Value: fmt.Appendf(nil, "%20d", base+delta)}, delta)
	}

	var b model.Builder
	b.Begin(nil, identity, &model.AppendHeader{Kind: model.KindData, Codec: model.CodecZstd, LastOffset: int64(records*step - 1),
		ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}, base)
	b.AddPacked(model.CodecZstd, records, len(list), compressBody(t, model.CodecZstd, list))
	n := new(numbered)
	n.stored = b.Finish(&n.AppendHeader)
	return n
}

// read returns how many records there are at the offsets [from, upTo), after checking each.
func (n *numbered) read(t *testing.T, c *Cache, from, upTo int64) (records int) {
	var r Reader
	defer r.Close()
	for r.Reset(Source{Bytes: n.stored, Identity: identity, From: from, UpTo: upTo, Cache: c}); r.Next(); records++ {
		if want := fmt.Sprintf("%20d", r.Record.Offset); string(r.Record.Value) != want {
			t.Errorf("offset %s has the value %s", want, r.Record.Value)
		}
	}
	if r.Err() != nil {
		t.Error(r.Err())
	}
	return records
}

func (n *numbered) cached(c *Cache) bool {
	_, found := c.contents[contentKey{base: n.BaseOffset}]
	return found
}

func TestCacheDecompressesOnceAndSeeks(t *testing.T) {
	for _, records := range []int{1, markRecords, markRecords + 1, 200} {
		c := NewCache(1 << 20)
		n := newNumbered(t, 1000, records, 3)
		for from := n.BaseOffset; from <= n.LastOffset; from++ {
			for _, upTo := range []int64{from + 1, from + 50} {
				want := n.read(t, nil, from, upTo)
				if got := n.read(t, c, from, upTo); got != want {
					t.Fatalf("%d records in [%d, %d), and %d without a cache", got, from, upTo, want)
				}

				content := c.Cached(model.ShardID{}, &n.AppendHeader)
				var own, others int
				for list, _ := content.Range(from, upTo); len(list) > 0; {
					delta, size := ParseRecord(list, new(model.Record))
					if offset := n.BaseOffset + delta; from <= offset && offset < upTo {
						own++
					} else {
						others++
					}
					list = list[size:]
				}
				content.Release(false)
				if own != want || others > 2*markRecords {
					t.Fatalf("the range [%d, %d) has %d of its %d records, and %d others", from, upTo, own, want, others)
				}
			}
		}
		if c.UnpackedBytes() != int64(n.ContentLength) {
			t.Errorf("decompressed %d bytes for a content of %d", c.UnpackedBytes(), n.ContentLength)
		}
	}
}

func TestCacheKeepsWhatIsBegunWithinItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 64 << 10
		c := NewCache(limit)
		begun := newNumbered(t, 0, 500, 1)
		begun.read(t, c, 0, 1)
		for i := range int64(50) {
			n := newNumbered(t, 1000*(i+1), 200, 1)
			n.read(t, c, 0, n.LastOffset+1)
			if c.Bytes() > limit || !begun.cached(c) || c.WouldEvict(&n.AppendHeader) {
				t.Fatalf("after %d finished appends: %d bytes, has the begun one: %t", i+1, c.Bytes(), begun.cached(c))
			}
		}

		large := newNumbered(t, 100_000, 2000, 1)
		evicts := c.WouldEvict(&large.AppendHeader)
		time.Sleep(keepBegun + 1)
		if later := c.WouldEvict(&large.AppendHeader); !evicts || later {
			t.Errorf("would evict while the reader is expected: %t, and afterwards: %t", evicts, later)
		}

		large.read(t, c, large.BaseOffset, large.BaseOffset+1)
		if len(c.contents) != 1 || !large.cached(c) {
			t.Errorf("%d contents, want only the one that is larger than the cache", len(c.contents))
		}
		time.Sleep(keepIdle + 1)
		if c.Expire(); c.Bytes() != 0 || c.pool.Leased() != 0 {
			t.Errorf("an idle cache counts %d bytes and holds %d", c.Bytes(), c.pool.Leased())
		}
	})
}

func TestCacheMakesReadersWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(1 << 10)
		first := newNumbered(t, 0, 500, 1)
		held, _ := c.Unpack(model.ShardID{}, &first.AppendHeader, first.stored, true /* wait */)

		second := newNumbered(t, 1000, 500, 1)
		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() { second.read(t, c, 1000, 1001) })
		}
		synctest.Wait()
		before := c.UnpackedBytes()
		held.Release(true)
		readers.Wait()
		if after := c.UnpackedBytes() - before; before != int64(first.ContentLength) || after != int64(second.ContentLength) {
			t.Errorf("decompressed %d bytes while the cache was leased, and then %d for four readers; want one append each", before, after)
		}
	})
}

func TestCacheTellsReplacedAndDamagedAppends(t *testing.T) {
	c := NewCache(1 << 20)
	newNumbered(t, 0, 100, 1).read(t, c, 0, 1)
	compacted := newNumbered(t, 0, 50, 2)
	if got := compacted.read(t, c, 0, 100); got != 50 {
		t.Errorf("read %d records of an append that has replaced a cached one, want 50", got)
	}

	before := c.Bytes()
	damaged := newNumbered(t, 100, 100, 1)
	damaged.stored[len(damaged.stored)-1] ^= 1
	for range 2 {
		if _, err := c.Unpack(model.ShardID{}, &damaged.AppendHeader, damaged.stored, true /* wait */); !errors.Is(err, model.ErrChecksum) {
			t.Errorf("a damaged append gives %v", err)
		}
	}
	if c.Bytes() != before || len(c.contents) != 1 {
		t.Errorf("%d contents of %d bytes, want one of %d", len(c.contents), c.Bytes(), before)
	}
}

func TestCachedAppendsCostNoBudgetAndNoAllocation(t *testing.T) {
	c := NewCache(1 << 20)
	n := newNumbered(t, 0, 500, 1)
	var r Reader
	read := func() {
		r.Reset(Source{Bytes: n.stored, Identity: identity, From: 250, UpTo: 251, UnpackBytesMax: 100, Cache: c})
		r.Next()
		r.Close()
	}
	if read(); r.Err() != ErrBudget {
		t.Errorf("a miss beyond the budget gives %v", r.Err())
	}
	n.read(t, c, 0, 1)
	if allocations := testing.AllocsPerRun(100, read); r.Err() != nil || allocations > 0 {
		t.Errorf("a hit gives %v, with %v allocations", r.Err(), allocations)
	}
}
