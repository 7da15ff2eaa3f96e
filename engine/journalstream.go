package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"millrace/diskio"
	"millrace/engine/journal"
)

// journalStream is the current journal file of one group committer.
type journalStream struct {
	set *journalSet

	mu     sync.Mutex   // held over the file's I/O
	file   *journalFile // nil until the next write
	pieces [][]byte
}

type journalFile struct {
	diskio.File
	id        journal.FileID
	created   time.Time
	end, size int64              // Zeros lie between the two.
	reach     map[*segment]int64 // where each segment's entries end
}

// commit makes chunks of one part each durable, with one write and one fsync. After an error their segments must be fsynced.
func (j *journalStream) commit(chunks []*chunk) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		if err := j.createLocked(); err != nil {
			return err
		}
	}
	err := j.writeLocked(chunks)
	if err == nil {
		err = j.syncLocked()
	}
	if err != nil || j.file.end >= j.set.store.opts.JournalFileBytes { // No entry follows a torn one.
		j.sealLocked()
	} else if j.set.pressed() {
		signal(j.set.wake)
	}
	return err
}

func (j *journalStream) writeLocked(chunks []*chunk) error {
	s, f, size := j.set.store, j.file, 0
	for _, c := range chunks {
		size += journal.HeaderSize + int(c.bytes)
	}
	ahead := 0
	if f.end+int64(size) > f.size && size < len(zeros)/2 {
		ahead = len(zeros) // The next fsyncs then change no metadata, which saves a write to the device each.
	}
	buffer := s.pool.Get(size + ahead)
	defer buffer.Release()
	b := j.appendEntries(buffer.B, chunks)
	end := f.end + int64(len(b))
	grown := max(end+int64(ahead)-f.size, 0)
	f.size += grown
	s.metrics.JournalSize.Add(grown)
	_, err := f.WriteAt(append(b, zeros[:ahead]...), f.end)
	f.end = end
	s.metrics.JournalEntries.Add(int64(len(chunks)))
	s.space.wrote(grown)
	if err != nil {
		s.metrics.WriteErrors.Add(1)
		s.writeFailed(err)
	}
	return err
}

func (j *journalStream) appendEntries(b []byte, chunks []*chunk) []byte {
	for _, c := range chunks {
		p := &c.parts[0]
		for i := p.from; i < p.to; i++ {
			if e := &c.entries[i]; e.length != 0 {
				j.pieces = append(j.pieces, c.bytesOf(e))
			}
		}
		id := journal.Segment{Shard: c.shard.id, Number: p.segment.number, Created: p.segment.created}
		b = journal.AppendEntry(b, j.file.id, id, p.position, j.pieces)
		clear(j.pieces)
		j.pieces, j.file.reach[p.segment] = j.pieces[:0], p.end
		c.shard.journaled.Store(true)
	}
	return b
}

func (j *journalStream) syncLocked() error {
	s := j.set.store
	defer s.metrics.SyncDuration.observeSince(time.Now())
	if err := j.file.Sync(); err != nil {
		s.metrics.SyncErrors.Add(1)
		defer s.noteSyncFailed()
		return s.fail(fmt.Errorf("sync %s: %w", j.file.Name(), err))
	}
	s.metrics.Syncs.Add(1)
	s.metrics.JournalSyncs.Add(1)
	return nil
}

func (j *journalStream) createLocked() error {
	s := j.set.store
	if err := s.checkPlace(); err != nil {
		return err
	}
	dir, id := filepath.Join(s.opts.Dir, journal.DirName), journal.FileID(rand.Uint64())
	if err := s.fs.MkdirAll(dir); err != nil {
		return err
	}
	file, err := s.fs.Create(filepath.Join(dir, id.Name()))
	if err != nil {
		return err
	}
	j.file = &journalFile{File: file, id: id, created: time.Now(), reach: map[*segment]int64{}}
	signal(j.set.wake)
	if err := errors.Join(s.syncDir(dir), s.syncDir(s.opts.Dir)); err != nil {
		return s.fail(err)
	}
	return nil
}

func (j *journalStream) sealLocked() {
	j.file.Close()
	j.set.addSealed(j.file)
	j.file = nil
}

// sealOlder seals the file if it has reached an age, and returns how long it is until the next one does.
func (j *journalStream) sealOlder(age time.Duration) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.file == nil {
		return time.Hour
	}
	if wait := age - time.Since(j.file.created); wait > 0 {
		return wait
	}
	j.sealLocked()
	return time.Hour
}
