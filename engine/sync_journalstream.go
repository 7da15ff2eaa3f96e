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

// A journal file doubles in size, by steps of zeros within these limits. The writes into the zeros change no metadata, which saves
// each a commit of the file system's own journal.
const (
	journalStepMin = 64 << 10
	journalStepMax = 512 << 10
)

// journalStream is the current journal file of one group committer.
type journalStream struct {
	set *journalSet

	mu     sync.Mutex   // held over the file's I/O
	file   *journalFile // nil until the next write
	pieces [][]byte     // scratch space of appendEntries
}

// journalFile is one file of the journal. It is closed when it is sealed.
type journalFile struct {
	diskio.File
	id      journal.FileID
	created time.Time
	end     int64  // where the entries end
	size    int64  // The file holds zeros from end to size.
	tail    []byte // the bytes before end in its block
	reach   map[journal.Segment]segmentReach
}

// segmentReach is the position in a segment at which its entries in one journal file end.
type segmentReach struct {
	segment *segment
	end     int64
}

// commit makes bundles of one part each durable, with one write. After an error their segments must be fsynced. It creates a file if
// there is none, and seals one that is full or whose write has failed.
func (j *journalStream) commit(bundles []*bundle) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	if j.file == nil {
		if err := j.createLocked(); err != nil {
			return err
		}
	}

	err := j.appendLocked(bundles)
	if err != nil || j.file.end >= j.set.store.opts.JournalFileBytes { // A failed write may leave a torn entry, which none may follow.
		j.sealLocked()
	} else if j.set.pressed() {
		// The journal is large or the disk is short of space, so files must be removed early.
		signal(j.set.wake)
	}
	return err
}

// appendLocked writes the bundles' entries in whole blocks, which begin with the file's last partial block. The entries are durable when
// it returns nil.
func (j *journalStream) appendLocked(bundles []*bundle) error {
	s := j.set.store
	f := j.file
	end := f.end
	for _, c := range bundles {
		written := c.parts[0].end - c.parts[0].position // c.bytes also counts the appends that have failed.
		end += journal.HeaderSize + int64(len(c.lead)) + written
	}

	// The write covers [from, to). A small write that grows the file adds a step of zeros for the next ones.
	from := f.end - int64(len(f.tail))
	to := (end + diskio.BlockBytes - 1) &^ (diskio.BlockBytes - 1)
	step := min(max(f.size, journalStepMin), journalStepMax)
	if to > f.size && to-from < step/2 {
		to += step
	}

	buffer := s.pool.Get(int(to - from))
	defer buffer.Release()
	b := j.appendEntries(append(buffer.B, f.tail...), bundles)
	lastBlock := len(b) &^ (diskio.BlockBytes - 1)
	f.tail = append(f.tail[:0], b[lastBlock:]...)
	f.end = end
	clear(b[len(b) : to-from])

	grown := max(to-f.size, 0)
	f.size += grown
	s.metrics.JournalSize.Add(grown)
	s.metrics.JournalEntries.Add(int64(len(bundles)))
	defer s.space.Wrote(grown)
	return j.writeDurablyLocked(b[:to-from], from)
}

// appendEntries encodes one journal entry for each bundle, and records that their segments now depend on the file.
func (j *journalStream) appendEntries(b []byte, bundles []*bundle) []byte {
	for _, c := range bundles {
		p := &c.parts[0]
		j.pieces = append(j.pieces, c.lead)
		for i := p.from; i < p.to; i++ {
			if e := &c.entries[i]; e.length != 0 {
				j.pieces = append(j.pieces, c.bytesOf(e))
			}
		}

		id := journal.Segment{Shard: c.shard.id, Number: p.segment.number, Created: p.segment.created}
		b = journal.AppendEntry(b, j.file.id, id, p.position-int64(len(c.lead)), j.pieces)

		clear(j.pieces)
		j.pieces = j.pieces[:0]
		j.file.reach[id] = segmentReach{p.segment, p.segment.journaledEnd}
		c.shard.journaled.Store(true)
	}
	return b
}

// writeDurablyLocked writes through io_uring if it can, and otherwise with an ordinary write and fsync. An error stops all writes of
// the store, unless the ordinary write has met a temporary shortage.
func (j *journalStream) writeDurablyLocked(b []byte, position int64) error {
	s := j.set.store
	f := j.file.File
	defer s.metrics.SyncDuration.observeSince(time.Now())

	counter := &s.metrics.JournalRingBytes
	err := s.fs.WriteThrough(f, b, position)
	if errors.Is(err, diskio.ErrUnfinished) {
		counter = &s.metrics.JournalPlainBytes //path: fsync: journal, written and fsynced
		if _, err := f.WriteAt(b, position); err != nil {
			s.metrics.WriteErrors.Add(1)
			s.writeFailed(err)
			return err
		}
		err = f.Sync() //rule: the journal is fsynced
	}
	if err != nil {
		return s.failSync(fmt.Errorf("sync %s: %w", f.Name(), err))
	}

	counter.Add(int64(len(b))) //path: fsync: journal, written through; if counter == &s.metrics.JournalRingBytes
	s.metrics.Syncs.Add(1)
	s.metrics.JournalSyncs.Add(1)
	return nil
}

// createLocked creates the stream's next file and then its marker, and makes their directory entries durable. The marker is an empty
// file in the data directory, which tells a start that the journal file must exist.
func (j *journalStream) createLocked() error {
	s := j.set.store
	if err := s.checkPlace(); err != nil {
		return err
	}

	dir := filepath.Join(s.opts.Dir, journal.DirName)
	id := journal.FileID(rand.Uint64())
	if err := s.fs.MkdirAll(dir); err != nil {
		return err
	}
	file, err := diskio.CreateOrRemove(s.fs, filepath.Join(dir, id.Name()))
	if err != nil {
		return err
	}
	j.file = &journalFile{File: file, id: id, created: time.Now(), reach: map[journal.Segment]segmentReach{}}
	signal(j.set.wake)

	if err := s.syncDir(dir); err != nil {
		return s.fail(err)
	}

	// Without its marker the loss of a file goes unreported, but elections do not rely on that report.
	marker, err := s.fs.Create(filepath.Join(s.opts.Dir, id.MarkerName()))
	if err == nil {
		marker.Close()
	}
	if err := s.syncDir(s.opts.Dir); err != nil {
		return s.fail(err)
	}
	return nil
}

func (j *journalStream) sealLocked() {
	j.file.Close()
	j.set.addSealed(j.file)
	j.file = nil
}

// sealOlder seals the file if it has reached an age. It returns the time until the file does, or an hour if none is left open.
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
