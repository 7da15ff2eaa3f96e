package chunkcache

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"millrace/engine/chunkformat"
)

var seeds = flag.Uint64("seeds", 100, "the number of replays that TestDrawnReplays draws")

// replay is one cache, with readers and faults that a seed has drawn. The order of goroutines that are ready at once is not drawn.
type replay struct {
	t      *testing.T
	cache  *Cache
	source *testSource
	limit  int64
	logs   []*testLog
	// insists is whether some loads cannot be refused.
	insists bool

	served atomic.Int64
	// excused is what may be decoded besides: a chunk for each read that misses its turn, and the window of a reader that leaves.
	excused atomic.Int64

	mu     sync.Mutex
	leased map[*Chunk]int
}

// reader reads a log from some offset on.
type reader struct {
	*replay
	log         *testLog
	from, upTo  int64
	step        int64
	ifFull      IfFull // stay stands for Lease
	finishes    bool
	second      *testLog      // Unless nil, each read also takes from this log what it can get without waiting.
	hold, pause time.Duration // for how long it keeps a lease, and then stays away
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func drawReplay(t *testing.T, seed uint64) (*replay, []*reader) {
	r := rand.New(rand.NewPCG(seed, 0))
	p := &replay{t: t, limit: int64(1<<20) << r.IntN(7), insists: r.IntN(3) == 0, leased: map[*Chunk]int{}}
	p.source = &testSource{seed: seed, latency: pick(r, 0, time.Millisecond, 80*time.Millisecond), flaky: pick(r, 0, 0, 0.2)}
	p.source.onDecode = p.checkMemory
	p.cache = New(t.Context(), p.source, p.limit, pick(r, Window{}, Window{8 << 20, 2 << 20}, Window{128 << 20, 8 << 20}))

	readers := make([]*reader, pick(r, 1, 2, 5, 20, 96))
	largest := pick[int64](r, 16<<10, 300<<10, 1<<20, 1<<20, 1<<20, 7<<20)
	faulty, slow := r.IntN(3) == 0, r.IntN(3) == 0
	for i := range 1 + r.IntN(len(readers)) {
		l := &testLog{number: int32(i), chunkBytes: largest - r.Int64N(largest/2), lost: map[int64]bool{}}
		l.chunks = 1 + r.Int64N(2+40/int64(len(readers)))
		if faulty && r.IntN(4) == 0 {
			l.lost[r.Int64N(l.chunks)*l.chunkBytes] = true
		}
		if faulty && r.IntN(4) == 0 {
			*pick(r, &l.preparesAt, &l.readsAt) = time.Now().Add(40 * time.Second)
		}
		p.logs = append(p.logs, l)
	}

	for i := range readers {
		l := p.logs[i%len(p.logs)]
		d := &reader{replay: p, log: l, from: pick(r, 0, 0, r.Int64N(l.end())), upTo: l.end(), step: 1 + l.chunkBytes>>r.IntN(5),
			ifFull: pick(r, Try, Try, stay), finishes: r.IntN(4) > 0, hold: pick(r, 0, time.Millisecond), pause: time.Millisecond}
		if p.insists && r.IntN(4) == 0 {
			d.ifFull = pick(r, Wait, Exceed)
		}
		if r.IntN(8) == 0 {
			d.upTo = d.from + 1 + r.Int64N(l.end()-d.from)
		}
		if r.IntN(8) == 0 {
			d.second = pick(r, p.logs...)
		}
		if slow {
			d.hold = pick(r, 0, 0, 50*time.Millisecond, 3*turn)
			d.pause = pick(r, time.Millisecond, 100*time.Millisecond, 2*absenceMax)
		}
		readers[i] = d
	}
	return p, readers
}

// checkMemory checks the bound of the package's comment, and that the cache counts what readers hold.
func (p *replay) checkMemory() {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.cache
	c.mu.Lock()
	defer c.mu.Unlock()

	var held int64
	for chunk := range p.leased {
		held += chunk.Bytes
	}
	if held > c.used {
		p.t.Errorf("readers hold %d bytes, and the cache counts %d", held, c.used)
	}

	var chunks, unused int
	for _, l := range c.logs {
		for _, chunk := range l.chunks {
			chunks++
			if chunk.leases == 0 && chunk.appends != nil {
				unused++
			}
		}
	}
	if c.used > p.limit && chunks > 1 && (!p.insists || unused > 0) {
		p.t.Errorf("%d bytes in a cache of %d: %d chunks, of which %d are not in use", c.used, p.limit, chunks, unused)
	}
}

// use keeps a lease while it calls during, and checks the chunk's bytes before and afterwards.
func (p *replay) use(l *testLog, chunk *Chunk, offset int64, during func()) {
	p.mu.Lock()
	p.leased[chunk]++
	p.mu.Unlock()
	p.checkMemory()

	before := l.holds(chunk, offset)
	during()
	if after := l.holds(chunk, offset); !before || !after {
		p.t.Errorf("log %d, offset %d: the right bytes at the lease: %t, and at the release: %t", l.number, offset, before, after)
	}

	p.mu.Lock()
	if p.leased[chunk]--; p.leased[chunk] == 0 {
		delete(p.leased, chunk)
	}
	p.mu.Unlock()
	chunk.Release()
	p.checkMemory()
}

// ask returns the chunk of an offset, or errLost.
func (d *reader) ask(offset int64) (*Chunk, error) {
	for {
		var chunk *Chunk
		var err error
		began := time.Now()
		if d.ifFull == stay {
			woken := d.log.nextWake()
			if chunk, err = d.cache.Lease(d.log.key(), offset, d.log.end()); chunk == nil && err == nil {
				<-woken // There is no timer to make up for a lost wake-up.
			}
		} else {
			chunk, err = d.cache.Load(d.log.key(), offset, d.log.end(), d.ifFull)
		}

		if errors.Is(err, ErrNoRoom) {
			// It may also have waited for the loads of others that have failed.
			waited := time.Since(began)
			if d.ifFull != Try || (waited > 3*turn && began.After(d.log.preparesAt) && began.After(d.log.readsAt)) {
				d.t.Errorf("a load with IfFull %d was refused after %v", d.ifFull, waited)
			}
		} else if chunk != nil || errors.Is(err, errLost) {
			return chunk, err
		}
	}
}

// glance reads a whole chunk of the second log while it holds a lease, if there is room for that.
func (d *reader) glance(offset int64) {
	l := d.second
	offset %= l.end()
	if d.cache.LacksRoom(l.key(), offset) {
		return
	}
	if chunk, err := d.cache.Load(l.key(), offset, 0, Skip); err == nil {
		d.served.Add(l.chunkBytes)
		d.use(l, chunk, offset, chunk.Finish)
	}
}

func (d *reader) run() {
	l := d.log
	for at := d.from; at < d.upTo; time.Sleep(d.pause) {
		base := at - at%l.chunkBytes
		chunk, err := d.ask(at)
		if (err != nil) != l.lost[base] {
			d.t.Errorf("log %d, offset %d, lost: %t: %v", l.number, at, l.lost[base], err)
		}
		if err != nil {
			at = base + l.chunkBytes
			continue
		}

		next := min(at+d.step, base+l.chunkBytes)
		began := time.Now()
		d.use(l, chunk, at, func() {
			if d.finishes && next == chunk.End {
				chunk.Finish()
			}
			if d.second != nil {
				d.glance(at)
			}
			time.Sleep(d.hold)
		})
		d.served.Add(next - at)
		if d.pause > pausePerMiB/4 || time.Since(began) > turn/16 || (at == d.from && at > base) {
			d.excused.Add(l.chunkBytes)
		}
		at = next
	}

	if d.upTo < l.end() {
		d.excused.Add(min(l.chunkBytes+d.cache.window.Bytes, l.end()-d.upTo))
	}
}

// The cache stays within its bound, leased bytes never change, every reader is served or told of a loss, and the work is in proportion.
func TestDrawnReplays(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, readers := drawReplay(t, seed)
				p.run(readers)

				served, excused, decoded := p.served.Load(), p.excused.Load(), p.source.decoded.Load()
				t.Logf("%d readers were served %d bytes, %d are excused, and %d were decoded", len(readers), served, excused, decoded)
				// Prefetched chunks may lose their room, and so may one that another reader has finished.
				if !p.insists && decoded > 3*(served+excused) {
					t.Error("that is out of proportion")
				}

				time.Sleep(keepIdle + time.Second)
				c := p.cache
				c.Expire()
				if c.used != 0 || c.ahead != 0 || c.misses != 0 || len(c.waiting)+len(c.logs) != 0 {
					t.Errorf("at rest: %d bytes, %d prefetched, %d misses, %d waiters, %d logs",
						c.used, c.ahead, c.misses, len(c.waiting), len(c.logs))
				}
			})
		})
	}
}

// run returns when the readers and all loads have ended.
func (p *replay) run(readers []*reader) {
	var all sync.WaitGroup
	for i, d := range readers {
		all.Go(func() {
			time.Sleep(time.Duration(i) * 700 * time.Microsecond)
			d.run()
		})
	}
	done := make(chan struct{})
	go func() {
		all.Wait()
		p.source.jobs.Wait()
		close(done)
	}()

	for deadline := time.Now().Add(4 * time.Hour); time.Now().Before(deadline); p.cache.Expire() {
		select {
		case <-done:
			return
		case <-time.After(time.Second):
		}
	}
	panic(p.t.Name() + ": some reader was neither served nor told")
}

// Consumers that come back at once take turns by the chunk, however many they are and however little each read takes.
func TestQuickReadersHaveEachChunkDecodedOnce(t *testing.T) {
	for _, limit := range []int64{1 << 20, 32 << 20, 256 << 20} {
		for _, chunkBytes := range []int64{chunkformat.ChunkBytes, 7 << 20} {
			synctest.Test(t, func(t *testing.T) {
				p := &replay{t: t, limit: limit, source: &testSource{}, leased: map[*Chunk]int{}}
				p.source.onDecode = p.checkMemory
				p.cache = New(t.Context(), p.source, limit, Window{})
				var readers []*reader
				for i := range int32(96) {
					l := &testLog{number: i, chunkBytes: chunkBytes, chunks: 1}
					d := &reader{replay: p, log: l, upTo: l.end(), step: 200_000, ifFull: Try, finishes: true, pause: time.Millisecond}
					readers = append(readers, d)
				}

				p.run(readers)
				if decodes := p.cache.Decodes(); decodes != 96 {
					t.Errorf("96 chunks of %d bytes were decoded %d times in a cache of %d", chunkBytes, decodes, limit)
				}
			})
		}
	}
}
