package engine

import (
	"syscall"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/tailcache"
	"millrace/perf"
)

func TestCacheForgetsAnAppendWhoseWriteFailed(t *testing.T) {
	disk, cache := disktest.New(1), tailcache.New(1<<20)
	s := simStore(t, disk, func(o *Options) { o.Cache = cache })
	sh := s.shard(1, ShardConfig{})
	s.append(sh, batchOf(5, 100, 1))
	view := sh.ConsumerCache().View()
	batch := tailcache.Batch{Piece: perf.Piece{Buffer: s.pool.Get(1)}, Offset: 5, Next: 10}
	defer batch.Buffer.Release()
	view.Put(batch)
	disk.Inject(disktest.Fault{Kind: disktest.KindWrite, Path: segmentPath(1, 1), Err: syscall.ENOSPC})
	if s.append(sh, batchOf(5, 100, 2)).Err == nil {
		t.Fatal("the write did not fail")
	}
	view.Put(batch) // a producer that is slower than the writer
	if held := cache.Bytes.Load(); held != 0 {
		t.Errorf("%d bytes are cached for offsets that will be reused", held)
	}
}
