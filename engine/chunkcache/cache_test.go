package chunkcache

import (
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/chunkformat"
)

func TestLoneReplayKeepsTheLastChunkOfEachLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const chunks = 5
		c := newCache(t, 256<<20)
		var logs [16]testLog
		for i := range int64(chunks) {
			for j := range logs {
				l := &logs[j]
				l.chunkBytes, l.chunks = chunkformat.ChunkBytes, chunks
				chunk, err := c.Load(l.key(), i*l.chunkBytes, 0 /* end: nothing is prefetched */, Wait)
				if err != nil {
					t.Fatal(err)
				}
				chunk.Finish()
				chunk.Release()
			}
		}
		if bytes, _ := c.Usage(); bytes != int64(len(logs))*chunkformat.ChunkBytes {
			t.Fatalf("the cache has %d bytes", bytes)
		}
	})
}

// The readers never call Finish, like those of the object store.
func TestPrefetchingHidesTheLatencyOfAStore(t *testing.T) {
	const chunks, latency = 400, 100 * time.Millisecond
	for _, pause := range []time.Duration{time.Millisecond, 20 * time.Millisecond, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			p := &replay{t: t, limit: 112 << 20, source: &testSource{latency: latency}, leased: map[*Chunk]int{}}
			p.cache = New(t.Context(), p.source, p.limit, Window{Bytes: 128 << 20, RangeBytes: 8 << 20})
			l := &testLog{chunkBytes: chunkformat.ChunkBytes, chunks: chunks}
			began := time.Now()
			p.run([]*reader{{replay: p, log: l, upTo: l.end(), step: l.chunkBytes, ifFull: stay, pause: pause}})

			waited, requests := time.Since(began)-chunks*pause, p.source.reads.Load()
			t.Logf("with a pause of %v, the reader has waited for %v, and caused %d requests", pause, waited, requests)
			if waited > 10*latency || requests > chunks*2/3 || p.cache.Decodes() != chunks {
				t.Errorf("that is too much, or %d decodes are", p.cache.Decodes())
			}
		})
	}
}

func TestForgetMakesAWaitingLoadLocateAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(t, 3<<20)
		held, l := mustLoad(t, c, oneChunk(2<<20), Wait), oneChunk(2<<20)
		loaded := make(chan *Chunk)
		go func() { loaded <- mustLoad(t, c, l, Try) }()
		synctest.Wait()

		l.chunkBytes = 1 << 19
		c.Forget(l.key())
		if chunk := <-loaded; chunk.Bytes != l.chunkBytes {
			t.Errorf("the reader has got a chunk of %d bytes", chunk.Bytes)
		}
		held.Release()
	})
}
