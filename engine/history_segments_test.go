package engine

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
)

// changeSegments takes one of the steps that replace, move or copy segments.
func (h *history) changeSegments(i int) {
	switch p := h.random.IntN(100); {
	case p < 10:
		roll(h.shard(i))
	case p < 42:
		h.start(h.compression(), h.disturb)
	case p < 51:
		h.start(h.compaction(0), h.disturb)
	case p < 58:
		h.start(h.cutDown(i), h.disturb)
	case p < 72:
		h.collide(i * h.random.IntN(2)) // Shard 0 has all kinds of rewrites.
	case p < 77:
		h.move(i)
	case p < 83:
		h.copyBack(i)
	case p < 90:
		h.damageAndRepair(1 + i%2) // A donor for a compacted log would have to be compacted as far.
	default:
		h.lease(i)
	}
}

// compression compresses, extends and unpacks what is due in all shards.
func (h *history) compression() *segmentJob {
	store := h.store.Store
	extends := func(kind disktest.Kind, path string) bool {
		_, generation, _ := ondisk.ParseSegmentName(filepath.Base(path))
		return kind == disktest.KindWrite && generation > 1
	}
	return &segmentJob{
		name:    "compression",
		waitsAt: func(kind disktest.Kind, path string) bool { return writesUnfinished(kind, path) || extends(kind, path) },
		run: func() error {
			before := store.metrics.CompressionErrors.Load()
			compressNow(store)
			if store.metrics.CompressionErrors.Load() > before {
				return errors.New("a job has failed")
			}
			return nil
		},
	}
}

// compaction compacts a shard if its policy says so. From then on, any record but the last of its key may be missing.
func (h *history) compaction(i int) *segmentJob {
	sh, m := h.shard(i), h.shards[i]
	plan, _ := sh.planCompaction(h.clock.UnixMilli())
	if len(plan.segments) == 0 {
		return nil
	}

	last := map[string]int64{}
	for o := m.start; o < plan.segments[len(plan.segments)-1].next.Load(); o++ {
		if v := m.values[o]; v != nil {
			if before, ok := last[string(keyOf(v))]; ok {
				m.replaced[before] = true
			}
			last[string(keyOf(v))] = o
		}
	}
	store := h.store.Store
	return &segmentJob{name: "compaction", waitsAt: writesUnfinished, run: func() error { return store.cleanPlanned(&plan) }}
}

// cutDown rewrites the first segment without its deleted records.
func (h *history) cutDown(i int) *segmentJob {
	sh := h.shard(i)
	s, start := sh.partlyDeleted(), sh.logStart.Load()
	if s == nil || s.next.Load() <= start || len(sh.Damage()) > 0 {
		return nil
	}
	return &segmentJob{name: "cutting down", waitsAt: writesUnfinished, run: func() error { return sh.dropHead(s, start, s.diskBytes()) }}
}

// move moves a shard to another directory, compresses it there, and moves it back. After a power cut, endMove does the rest.
func (h *history) move(i int) {
	if h.running != "" {
		return
	}
	sh := h.shard(i)
	h.made++
	h.movedTo = fmt.Sprint("/other-", h.made)
	other, err := h.openBeside(h.movedTo, h.disk)
	if err != nil {
		return
	}
	defer other.Close()

	// Only the first pass is sure to be outside the swap, which keeps all other steps out.
	var begun atomic.Bool
	hasFiles := sh.Reader().DiskBytes() > 0
	home := h.store.Store
	h.start(&segmentJob{
		name: moveJob,
		waitsAt: func(kind disktest.Kind, path string) bool {
			return hasFiles && kind == disktest.KindWrite && strings.Contains(path, futureSuffix) && !begun.Swap(true)
		},
		run: func() error {
			if err := sh.Move(context.Background(), other, nil, new(MoveProgress)); err != nil {
				return err
			}
			compressNow(other)
			return other.Shard(sh.id).Move(context.Background(), home, nil, new(MoveProgress))
		},
	}, h.disturb)

	if !h.disk.IsCut() {
		h.movedTo = ""
		h.saw("moves")
		h.compare(i, h.shard(i), h.shards[i].start, 1<<20)
	}
}

// endMove brings home the shard of a move that a power cut has interrupted. It precedes the first EnsureShard of a start.
func (h *history) endMove() {
	other, err := h.openBeside(h.movedTo, h.disk)
	if err != nil {
		h.t.FailNow()
	}
	defer other.Close()
	h.movedTo = ""

	err = ResolveMoves([]*Store{h.store.Store, other})
	for _, m := range h.shards {
		if err == nil && other.Holds(m.id) {
			var sh *Shard
			if sh, err = other.EnsureShard(m.id, ShardSpec{TopicName: "t", LeaderEpoch: h.epoch, Config: withDefaults(m.config)}); err == nil {
				err = sh.Move(context.Background(), h.store.Store, nil, new(MoveProgress))
			}
		}
	}
	if err != nil {
		h.t.Fatalf("end a move: %v", err)
	}
}

// openBeside opens a further store, which takes no appends from producers.
func (h *history) openBeside(dir string, disk *disktest.Disk) (*Store, error) {
	o := h.options()
	o.Dir = dir
	o.FS, o.IndexFS = disk, disk.PebbleFS()
	s, err := Open(context.Background(), o)
	if err != nil && !disk.IsCut() {
		h.t.Errorf("open %s: %v", dir, err)
	}
	return s, err
}

// replicate returns a new replica of a shard on a disk of its own, or nil after a power cut. It has the chunks that it was sent, and may
// have compressed the rest. The caller closes its store.
func (h *history) replicate(i int) *Shard {
	sh, m := h.shard(i), h.shards[i]
	store, err := h.openBeside("/replica", disktest.New(h.seed))
	if err != nil {
		return nil
	}

	config := m.config
	config.CompressAfter = 0
	replica, err := store.EnsureShard(m.id, ShardSpec{TopicName: "t", Config: withDefaults(config), Replicated: true})
	if err == nil {
		replica.Follow(h.epoch)
		err = errors.Join(replica.Reset(m.start), h.fetch(replica, sh, m.end))
	}
	if err != nil {
		if !h.disk.IsCut() {
			h.t.Errorf("replicate shard %d: %v", i, err)
		}
		store.Close()
		return nil
	}

	replica.SetReplicatedEnd(m.start + h.random.Int64N(m.end-m.start+1))
	h.compareTimes(i, replica, replica.State().HighWatermark)
	replica.SetReplicatedEnd(m.end)
	if h.random.IntN(2) == 0 {
		compressNow(store)
	}
	h.compare(i, replica, m.start, 1<<20)
	return replica
}

// fetch has a follower copy its leader's log up to an offset.
func (h *history) fetch(follower, leader *Shard, end int64) error {
	var s Stored
	defer s.Release()
	for next := follower.State().LogEnd; next < end; next = s.Next() {
		err := leader.Reader().ReadForReplica(&s, next, end, 1<<(8+h.random.IntN(12)))
		if err == nil && AreChunks(s.Bytes()) {
			h.saw("shipments of chunks")
			err = follower.AppendChunks(s.Bytes())
		} else if err == nil {
			err = appendStored(follower, s.Bytes())
		}
		if err != nil {
			return fmt.Errorf("fetch at %d: %w", next, err)
		}
	}
	return nil
}

// copyBack has a shard give up the end of its log, and fetch it from a replica, in whatever form that has it.
func (h *history) copyBack(i int) {
	m := h.shards[i]
	if m.start == m.end {
		return
	}
	replica := h.replicate(i)
	if replica == nil {
		return
	}
	defer replica.store.Close()

	sh := h.shard(i)
	at := m.start + h.random.Int64N(m.end-m.start)
	h.note("shard %d fetches from %d on again (%d to %d)", i, at, m.start, m.end)
	sh.Follow(h.epoch)
	err := sh.Truncate(at)
	emptied := err == nil && sh.State().LogEnd == m.start
	if err == nil {
		m.durable = min(m.durable, sh.State().LogEnd)
		err = h.fetch(sh, replica, m.end)
	}
	h.epoch++
	h.forget(i)

	if h.disk.IsCut() {
		m.durable = min(m.durable, m.start)
		m.maybe[m.start] = append(m.maybe[m.start], m.values[m.start]) // Not even a kill keeps the log end.
		m.resetting = emptied                                          // An empty log is reset for an append that straddles its start.
		return
	}
	if err != nil {
		h.t.Errorf("shard %d: %v", i, err)
	}
	h.compare(i, h.shard(i), m.start, 1<<20)
}

// endReset gives a shard its log start again, as its leader would, if an interrupted reset has left an empty log that begins at 0.
func (h *history) endReset(i int) {
	sh, m := h.shard(i), h.shards[i]
	if m.resetting && m.start > 0 && sh.State().LogEnd == 0 {
		h.saw("interrupted resets")
		sh.Follow(h.epoch)
		if err := sh.Reset(m.start); err != nil {
			h.t.Fatalf("shard %d: %v", i, err)
		}
	}
	m.resetting = false
}

// damageAndRepair flips a stored bit of a shard or of its replica, and repairs it from the other. Either may have been compressed since.
func (h *history) damageAndRepair(i int) {
	m := h.shards[i]
	if m.start == m.end || h.running != "" {
		return
	}
	replica := h.replicate(i)
	if replica == nil {
		return
	}
	h.endLeases()
	if h.random.IntN(2) == 0 {
		compressNow(h.store.Store)
	}

	if h.random.IntN(3) == 0 {
		defer replica.store.Close()
		h.damage(replica, m)
		h.repair(replica, h.shard(i).Offer)
		h.compare(i, replica, m.start, 1<<20)
		return
	}

	// If a power cut interrupts the repair, the next start goes on with it. Damage behind the checkpoint would end the log.
	h.mend = func() {
		h.repair(h.shard(i), replica.Offer)
		if !h.disk.IsCut() {
			h.mend = nil
			replica.store.Close()
		}
	}
	if h.store.checkpointer.checkpointAll(h.store.all()) == nil {
		h.damage(h.shard(i), m)
	}
	h.mend()
	h.compare(i, h.shard(i), m.start, 1<<20)
}

// damage flips a bit of the append or the chunk that holds a drawn offset.
func (h *history) damage(sh *Shard, m *modelShard) {
	offset := m.start + h.random.Int64N(m.end-m.start)
	where := h.random.Int64N(1 << (4 + h.random.IntN(16)))
	path, position, err := placeOnDisk(sh, offset, where)
	if err == nil {
		h.note("damage at offset %d: %s at %d", offset, path, position)
		err = flipStored(sh.store.fs, path, position)
	}
	if err != nil && !h.disk.IsCut() {
		h.t.Errorf("damage offset %d: %v", offset, err)
	}
}

// repair repairs all damage of a shard. Meanwhile, appends, rolls and compression go on in the history's store.
func (h *history) repair(sh *Shard, donors ...Donor) {
	meanwhile := func(string) {
		switch i := h.random.IntN(len(h.shards)); h.random.IntN(3) {
		case 0:
			h.appendSome(i)
		case 1:
			roll(h.shard(i))
		default:
			compressNow(h.store.Store)
		}
	}

	err := sh.Reader().VerifyAll()
	for attempts := 0; attempts < 100 && len(sh.Damage()) > 0 && !h.disk.IsCut(); attempts++ {
		d := sh.Damage()[0]
		job := &segmentJob{name: "a repair", waitsAt: writesUnfinished, run: func() error { return sh.Repair(d, donors) }}
		if sh.store == h.store.Store && len(donors) > 0 && !h.starting {
			_, err = h.overlap(job, meanwhile)
		} else {
			err = job.run()
		}
		h.note("repair of %d to %d, compressed %v: %v", d.Base, d.End, d.segment.compressed, err)
		h.saw("repairs")
		err = errors.Join(err, sh.Reader().VerifyAll())
	}
	if damage := sh.Damage(); len(damage) > 0 && !h.disk.IsCut() {
		h.t.Errorf("the damage %+v stays: %v", damage[0], err)
	}
}
