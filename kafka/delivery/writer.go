package delivery

import (
	"time"

	"millrace/internal/fifo"
	"millrace/kafka/sharestate"
	"millrace/netio"
	"millrace/node/rpc"
	"millrace/node/work"
)

// writeBytesMax is the size at which a batch of state entries is closed.
const writeBytesMax = 256 << 10

// Every write contains a share-partition's whole state, which is large while many unfinished records lie between finished ones.
// A state above largeStateBytes is therefore written at no more than largeStateBytesPerSecond. Acknowledgements then take
// longer, and more of them share a write.
const (
	largeStateBytes          = 16 << 10
	largeStateBytesPerSecond = 8 << 20
)

// Writer stores the share-partitions that one loop has changed. One batch is in flight while the next accumulates.
type Writer struct {
	service *Service
	loop    work.Loop
	out     *sharestate.Writer
	written func()
	flush   func()

	dirty   fifo.Queue[*Partition]
	queued  map[*Partition]struct{}
	busy    bool
	batch   []*Partition
	entries []sharestate.Entry // Parallel to batch.
	began   time.Duration
	pause   time.Duration
}

// NewWriter returns a writer for a loop; net is nil unless that is an event loop. written runs on the loop whenever the result
// of Durable may have changed.
func (s *Service) NewWriter(loop work.Loop, net *netio.Loop, written func()) *Writer {
	w := &Writer{service: s, loop: loop, written: written, queued: map[*Partition]struct{}{}}
	w.out, w.flush = s.state.NewWriter(loop, net, w.done), w.send
	return w
}

func (w *Writer) add(p *Partition) {
	if _, queued := w.queued[p]; !queued {
		w.queued[p] = struct{}{}
		w.dirty.Push(p)
	}
	if !w.busy {
		w.busy = true
		w.loop.Later(w.flush)
	}
}

func (w *Writer) send() {
	w.batch, w.began = w.batch[:0], w.service.now()
	for bytes := 0; w.dirty.Len() > 0 && bytes < writeBytesMax; {
		p := w.dirty.Take(0)
		if pause := p.nextWrite() - w.began; pause > 0 {
			w.postpone(p, pause)
			continue
		}
		delete(w.queued, p)
		if len(w.entries) == len(w.batch) {
			w.entries = append(w.entries, sharestate.Entry{})
		}
		if e := &w.entries[len(w.batch)]; p.snapshot(e) {
			w.batch, bytes = append(w.batch, p), bytes+len(e.Key)+len(e.Window)
		}
	}
	w.busy = len(w.batch) > 0
	if w.busy {
		w.out.Write(w.entries[:len(w.batch)])
	} else {
		w.written()
	}
}

// postpone adds p again after a pause. Meanwhile p stays in w.queued, so that it gets only one timer.
func (w *Writer) postpone(p *Partition, pause time.Duration) {
	work.After(w.loop, pause, func() {
		delete(w.queued, p)
		w.add(p)
	})
}

func (w *Writer) done(err error) {
	for i, p := range w.batch {
		switch e := &w.entries[i]; {
		case err != nil:
			w.add(p)
		case e.Refused:
			p.drop()
		default:
			p.stored(e.Sequence)
		}
	}
	clear(w.batch)
	if err != nil {
		w.pause = rpc.Backoff(w.pause)
		if w.pause == rpc.PauseMax {
			w.service.repairState()
		}
		work.After(w.loop, w.pause, w.flush)
	} else {
		w.service.writeMicros.Observe((w.service.now() - w.began).Microseconds())
		w.pause = 0
		w.loop.Later(w.flush)
	}
	w.written()
}

// snapshot fills e with the durable part of the state, unless p was dropped.
func (p *Partition) snapshot(e *sharestate.Entry) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.window == nil {
		return false
	}
	*e = sharestate.Entry{Key: p.key, StateEpoch: p.entry.StateEpoch, Fence: p.found.LeaderEpoch, LeaderEpoch: p.found.LeaderEpoch,
		Sequence: p.service.sequence.Add(1), Window: p.window.AppendState(e.Window[:0])}
	if size := len(e.Window); size > largeStateBytes {
		p.writeAt = p.service.now() + time.Duration(size)*time.Second/largeStateBytesPerSecond
	}
	return true
}

func (p *Partition) nextWrite() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writeAt
}

func (p *Partition) stored(sequence int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.durable = max(p.durable, sequence)
	p.startLettersLocked()
}
