package journal

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"time"

	"millrace/diskio"
)

// A file doubles in size, by steps of zeros within these limits. The writes into the zeros change no metadata, which saves
// each a commit of the file system's own journal.
const (
	zerosMin = 64 << 10
	zerosMax = 512 << 10
)

// Stream writes entries to one file after another. It belongs to one goroutine, which calls Begin and Add for each entry, and then
// Commit. Those allocate nothing in the steady state.
type Stream[Need any] struct {
	writer *Writer[Need]

	// The entries of the next commit.
	staged []staged[Need]
	pieces [][]byte
	bytes  int64 // their size in a file

	mu   sync.Mutex  // held over the file's I/O
	file *file[Need] // nil until the next write
}

// staged is an entry that is not written yet.
type staged[Need any] struct {
	segment  Segment
	position int64
	pieces   int // how many of Stream.pieces it has
	need     Need
}

// file is one file of the journal. It is closed when it is sealed.
type file[Need any] struct {
	diskio.File
	id      FileID
	created time.Time
	end     int64  // where the entries end
	size    int64  // The file holds zeros from end to size.
	tail    []byte // the bytes before end in its block
	needs   map[Segment]Need
}

// Write describes the write of a commit, even if it has failed. It is zero if there was no file to write to.
type Write struct {
	Bytes int64 // with zeros and repeated blocks
	Grown int64 // how many of them have extended the file
	Plain bool  // It took an ordinary write and an fsync, and not io_uring.
	Took  time.Duration
}

// Begin starts an entry at a position of a segment. need must also cover the segment's earlier entries.
func (s *Stream[Need]) Begin(segment Segment, position int64, need Need) {
	s.staged = append(s.staged, staged[Need]{segment: segment, position: position, need: need})
	s.bytes += HeaderSize
}

// Add appends bytes to the entry that was begun last. They must not change until Commit returns.
func (s *Stream[Need]) Add(piece []byte) {
	s.staged[len(s.staged)-1].pieces++
	s.pieces = append(s.pieces, piece)
	s.bytes += int64(len(piece))
}

// Commit makes the entries since the last call durable, with one write. After an error they are dropped, and their segments must be
// fsynced. It creates a file if there is none, and seals one that is full or whose write has failed.
func (s *Stream[Need]) Commit() (Write, error) {
	defer s.unstage()
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.file == nil {
		if err := s.createLocked(); err != nil {
			return Write{}, err
		}
	}

	w, err := s.appendLocked()
	if err != nil || s.file.end >= s.writer.opts.FileBytes { // A failed write may leave a torn entry, which none may follow.
		s.sealLocked()
	} else if s.writer.pressed() {
		// The journal is large or the disk is short of space, so files must be removed early.
		s.writer.kick()
	}
	return w, err
}

func (s *Stream[Need]) unstage() {
	clear(s.staged)
	clear(s.pieces)
	s.staged = s.staged[:0]
	s.pieces = s.pieces[:0]
	s.bytes = 0
}

// appendLocked writes the staged entries in whole blocks, which begin with the file's last partial block. The entries are durable when
// it returns nil.
func (s *Stream[Need]) appendLocked() (Write, error) {
	o := &s.writer.opts
	f := s.file
	end := f.end + s.bytes

	// The write covers [from, to). A small write that grows the file adds a step of zeros for the next ones.
	from := f.end - int64(len(f.tail))
	to := (end + diskio.BlockBytes - 1) &^ (diskio.BlockBytes - 1)
	step := min(max(f.size, zerosMin), zerosMax)
	if to > f.size && to-from < step/2 {
		to += step
	}

	buffer := o.Pool.Get(int(to - from))
	defer buffer.Release()
	b := s.encodeLocked(append(buffer.B, f.tail...))
	lastBlock := len(b) &^ (diskio.BlockBytes - 1)
	f.tail = append(f.tail[:0], b[lastBlock:]...)
	f.end = end
	clear(b[len(b) : to-from])

	grown := max(to-f.size, 0)
	f.size += grown
	o.Size.Add(grown)

	began := time.Now()
	plain, err := s.writeDurablyLocked(b[:to-from], from)
	return Write{Bytes: to - from, Grown: grown, Plain: plain, Took: time.Since(began)}, err
}

// encodeLocked appends the staged entries to b, and records that their segments now depend on the file.
func (s *Stream[Need]) encodeLocked(b []byte) []byte {
	pieces := s.pieces
	for i := range s.staged {
		e := &s.staged[i]
		b = AppendEntry(b, s.file.id, e.segment, e.position, pieces[:e.pieces])
		pieces = pieces[e.pieces:]
		s.file.needs[e.segment] = e.need
	}
	return b
}

// writeDurablyLocked writes through io_uring if it can, and otherwise with an ordinary write and fsync.
func (s *Stream[Need]) writeDurablyLocked(b []byte, position int64) (plain bool, err error) {
	o := &s.writer.opts
	f := s.file.File

	err = o.FS.WriteThrough(f, b, position)
	plain = errors.Is(err, diskio.ErrUnfinished)
	if plain {
		if _, err := f.WriteAt(b, position); err != nil {
			return plain, o.Fail(StepWrite, err)
		}
		err = f.Sync() //rule: the journal is fsynced
	}
	if err != nil {
		return plain, o.Fail(StepSync, fmt.Errorf("sync %s: %w", f.Name(), err))
	}
	return plain, nil
}

// createLocked creates the stream's next file and then its marker, and makes their directory entries durable. The marker is an empty
// file in the data directory, which tells a start that the journal file must exist.
func (s *Stream[Need]) createLocked() error {
	o := &s.writer.opts
	if err := o.InPlace(); err != nil {
		return err
	}

	dir := filepath.Join(o.DataDir, DirName)
	id := FileID(rand.Uint64())
	if err := o.FS.MkdirAll(dir); err != nil {
		return err
	}
	created, err := diskio.CreateOrRemove(o.FS, filepath.Join(dir, id.Name()))
	if err != nil {
		return err
	}
	s.file = &file[Need]{File: created, id: id, created: time.Now(), needs: map[Segment]Need{}}
	s.writer.kick()

	if err := o.SyncDir(dir); err != nil {
		return o.Fail(StepSyncDir, err)
	}

	// Without its marker the loss of a file goes unreported, but elections do not rely on that report.
	marker, err := o.FS.Create(filepath.Join(o.DataDir, id.MarkerName()))
	if err == nil {
		marker.Close()
	}
	if err := o.SyncDir(o.DataDir); err != nil {
		return o.Fail(StepSyncDir, err)
	}
	return nil
}

func (s *Stream[Need]) sealLocked() {
	s.file.Close()
	s.writer.addSealed(s.file)
	s.file = nil
}

// sealOlder seals the file if it has reached an age. It returns the time until the file does, or an hour if none is left open.
func (s *Stream[Need]) sealOlder(age time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.file == nil {
		return time.Hour
	}
	if wait := age - time.Since(s.file.created); wait > 0 {
		return wait
	}
	s.sealLocked()
	return time.Hour
}
