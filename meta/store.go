package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"millrace/diskio"
	"millrace/diskio/lsm"
)

// The keys of the store: one letter, and for entries their index.
//
//	i              the identity of the directory
//	h              Raft's hard state
//	s              the snapshot: length of its metadata u32, metadata, state of the machines or the name of its file
//	e index u64    a log entry after the snapshot
const (
	keyIdentity  = 'i'
	keyHardState = 'h'
	keySnapshot  = 's'
	keyEntry     = 'e'
)

const (
	memTableBytes = 1 << 20
	// The cache must be far larger than three memtables, because Pebble charges memtables against it.
	cacheBytes = 8 << 20
)

// lockFile is the file that pebble.LockDirectory creates.
const lockFile = "LOCK"

// store keeps the log, the hard state and the snapshot in Pebble. It belongs to the node's goroutine, but a save may write a
// snapshot meanwhile.
type store struct {
	db      lsm.DB
	lock    *pebble.Lock
	scratch []byte
	metrics *Metrics
	held    *heldLogs
	durable *durable // nil unless Options.Sync is set

	fs           vfs.FS
	fence        *lsm.Fence
	dir          string
	snapshotFile string // The name of the stored snapshot's file, if it has one.
}

// openStore opens or creates the store. Damage and failed compactions freeze the fence, as failed writes do. It locks the directory
// until close. A frozen fence stops all changes to the files, and fails the node.
func openStore(o *Options, fence *lsm.Fence, metrics *Metrics) (*store, error) {
	if err := diskio.MakeDir(dirs{o.FS}, o.Dir); err != nil {
		return nil, fmt.Errorf("make %s: %w", o.Dir, err)
	}
	lock, err := lockDir(o)
	if err != nil {
		return nil, err
	}

	s := &store{lock: lock, metrics: metrics, held: &heldLogs{fs: fence}, fs: o.FS, fence: fence, dir: o.Dir}
	err = markFormat(fence, o.Dir)
	if err == nil {
		s.db, err = lsm.Open(o.Dir, lsm.Options{
			Name:  "meta store",
			Fence: fence,
			FS: storeFS{
				Fence:    fence,
				syncLogs: o.Sync, //rule: the Raft log is fsynced; off: false
				held:     s.held,
			},
			Lock:          lock,
			CacheBytes:    cacheBytes,
			MemTableBytes: memTableBytes,
			MemTablesMax:  2,
			OpenFilesMax:  64,
			OnDamage: func(info pebble.DataCorruptionInfo) {
				fence.Freeze(o.advise(fmt.Errorf("%w: %s: %w", ErrDamaged, info.Path, info.Details)))
			},
			OnCompactionError: func(err error) { fence.Freeze(o.advise(err)) },
		})
	}

	if err != nil {
		// Pebble marks only some corruption as such, so treat every error that is not an errno as damage. A missing file is
		// damage too, since another file refers to it.
		_, isErrno := errors.AsType[syscall.Errno](err)
		if errors.Is(err, fs.ErrNotExist) || (!isErrno && !errors.Is(err, errNewer)) {
			err = fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return nil, errors.Join(fmt.Errorf("open %s: %w", o.Dir, err), lock.Close())
	}
	return s, nil
}

// lockDir takes the directory's lock. Any failure is ErrInUse, except a lack of permission to open the lock file.
func lockDir(o *Options) (*pebble.Lock, error) {
	lock, err := pebble.LockDirectory(o.Dir, o.FS)
	_, cannotOpen := errors.AsType[*fs.PathError](err)
	if cannotOpen && errors.Is(err, fs.ErrPermission) {
		return nil, o.advise(err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: lock %s: %w", ErrInUse, o.Dir, err)
	}
	return lock, nil
}

// removed returns an error if the directory or its contents were deleted while the store was open. Writes would keep succeeding
// in that case, but the next startup would find none of them.
func (s *store) removed() error {
	if _, err := s.fs.Stat(s.fs.PathJoin(s.dir, lockFile)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the cluster state was removed while it was in use: %w", err)
	}
	return nil
}

// dirs adapts a Pebble file system to diskio.Maker.
type dirs struct{ fs vfs.FS }

// Size implements diskio.Maker.
func (d dirs) Size(path string) (int64, error) {
	info, err := d.fs.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// MkdirAll implements diskio.Maker.
func (d dirs) MkdirAll(path string) error { return d.fs.MkdirAll(path, 0o750) }

// SyncDir implements diskio.Maker.
func (d dirs) SyncDir(path string) error { return syncDir(d.fs, path) }

// errNewer means that a later version of millrace wrote the store.
var errNewer = errors.New("the cluster state is of a later version")

// markFormat marks a new directory as having lsm.Format, and refuses a directory with a later format. Left to itself, Pebble
// starts at its oldest format and upgrades with a new file and two fsyncs per step, which took most of a first startup (20 of
// 27 ms).
func markFormat(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	if err != nil {
		return lsm.MarkUnreadable(err)
	}
	marker, value, err := atomicfs.LocateMarker(fs, dir, "format-version")
	if err != nil {
		return err
	}

	if len(names) <= 1 { // The directory holds only the lock file.
		err = marker.Move(lsm.Format.String())
	} else if format, _ := strconv.Atoi(value); format > int(lsm.Format) {
		err = fmt.Errorf("%w: format %s, known up to %s", errNewer, value, lsm.Format)
	}
	return errors.Join(err, marker.Close())
}

func (s *store) close() error {
	return errors.Join(s.durable.close(), s.db.Close(), s.lock.Close())
}

// get returns a copy of the value, nil if there is none.
func (s *store) get(key byte) ([]byte, error) {
	value, closer, err := s.db.Get([]byte{key})
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{}, value...), closer.Close()
}

// identity returns nil for a new directory.
func (s *store) identity() (*identity, error) {
	b, err := s.get(keyIdentity)
	if err != nil || b == nil {
		return nil, err
	}
	id, err := parseIdentity(b)
	return &id, err
}

// bootstrap initializes a new directory with an identity and a first snapshot, whose metadata defines the membership.
func (s *store) bootstrap(id identity, metadata *raftpb.SnapshotMetadata, state []byte) error {
	b := s.db.NewBatch()
	if err := s.putSnapshot(b, metadata, state); err != nil {
		return err
	}
	if err := s.putHardState(b, &raftpb.HardState{Term: metadata.Term, Commit: metadata.Index}); err != nil {
		return err
	}
	if err := b.Set([]byte{keyIdentity}, id.append(nil), nil); err != nil {
		return err
	}
	return s.commit(b)
}

// append stores entries and, if it is not nil, the hard state, in one write. Older entries that follow them, up to last, are
// removed: a new leader has overwritten that suffix. With Options.Sync it then records the new end as the durable index, by which a
// later start detects lost entries.
func (s *store) append(hard *raftpb.HardState, entries []*raftpb.Entry, last uint64) error {
	b := s.db.NewBatch()
	if n := len(entries); n > 0 {
		if err := s.cut(b, entries[n-1].GetIndex(), last); err != nil {
			return err
		}
	}

	for _, e := range entries {
		var err error
		s.scratch, err = (proto.MarshalOptions{}).MarshalAppend(s.scratch[:0], e)
		if err != nil {
			return fmt.Errorf("encode entry %d: %w", e.GetIndex(), err)
		}
		if err := b.Set(entryKey(e.GetIndex()), s.scratch, nil); err != nil {
			return err
		}
	}
	if hard != nil {
		if err := s.putHardState(b, hard); err != nil {
			return err
		}
	}

	if err := s.commit(b); err != nil {
		return err
	}
	if n := len(entries); n > 0 {
		return s.durable.set(entries[n-1].GetIndex())
	}
	return nil
}

// cut removes the entries after end, up to last.
func (s *store) cut(b lsm.Batch, end, last uint64) error {
	if last <= end {
		return nil
	}
	if err := s.durable.lower(end, s.fence.WaitFS); err != nil {
		return err
	}
	return b.DeleteRange(entryKey(end+1), entryKey(last+1), nil)
}

// snapshot writes the identity and a new snapshot, and deletes the entries up to last. The stored commit index must be neither
// before the snapshot nor past the end of the log, so the hard state is written in the same batch; it may be nil if the store's
// already fits. snapshot returns the name of the snapshot file that is no longer needed, or "".
func (s *store) snapshot(id identity, hard *raftpb.HardState, metadata *raftpb.SnapshotMetadata, state storedState,
	last uint64,
) (replaced string, err error) {
	b := s.db.NewBatch()
	err = errors.Join(
		b.Set([]byte{keyIdentity}, id.append(nil), nil),
		s.cut(b, metadata.GetIndex(), last),
		b.DeleteRange(entryKey(0), entryKey(metadata.GetIndex()+1), nil),
	)
	if err == nil && hard != nil {
		err = s.putHardState(b, &raftpb.HardState{Term: hard.Term, Vote: hard.Vote, Commit: metadata.Index})
	}
	if err == nil {
		err = s.putSnapshot(b, metadata, state.value()) // Last, since a batch that grows is copied.
	}
	if err == nil {
		err = s.commit(b)
	}
	if err != nil {
		return "", err
	}

	replaced = s.snapshotFile
	s.snapshotFile = state.file
	return replaced, nil
}

func (s *store) putSnapshot(b lsm.Batch, metadata *raftpb.SnapshotMetadata, state []byte) error {
	m, err := proto.Marshal(metadata)
	if err != nil {
		return fmt.Errorf("encode snapshot metadata: %w", err)
	}

	op := b.SetDeferred(1, 4+len(m)+len(state))
	op.Key[0] = keySnapshot
	binary.BigEndian.PutUint32(op.Value, uint32(len(m)))
	copy(op.Value[4:], m)
	copy(op.Value[4+len(m):], state)
	return op.Finish()
}

func (s *store) putHardState(b lsm.Batch, hard *raftpb.HardState) error {
	value, err := proto.Marshal(hard)
	if err != nil {
		return fmt.Errorf("encode hard state: %w", err)
	}
	return b.Set([]byte{keyHardState}, value, nil)
}

// commit writes the batch. It always asks for an fsync, which storeFS drops unless Options.Sync is set.
func (s *store) commit(b lsm.Batch) error {
	s.metrics.Writes.Add(1)
	return s.db.Commit(b, true /* sync */)
}

// loaded holds the contents of a store when it was opened.
type loaded struct {
	hard     *raftpb.HardState
	metadata *raftpb.SnapshotMetadata
	state    []byte // of the machines
	entries  []*raftpb.Entry
	bytes    int64 // total size of entries
}

// load reads the hard state, the snapshot and the entries after it. It sets s.snapshotFile if the snapshot's state is in a file.
func (s *store) load() (*loaded, error) {
	l := &loaded{hard: &raftpb.HardState{}, metadata: &raftpb.SnapshotMetadata{}}
	b, err := s.get(keyHardState)
	if err != nil {
		return nil, fmt.Errorf("read hard state: %w", err)
	}
	if err := proto.Unmarshal(b, l.hard); err != nil {
		return nil, fmt.Errorf("decode hard state: %w: %w", ErrDamaged, err)
	}

	b, err = s.get(keySnapshot)
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	if len(b) < 4 || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-4) {
		return nil, fmt.Errorf("%w: snapshot of %d bytes", ErrDamaged, len(b))
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	if err := proto.Unmarshal(b[4:end], l.metadata); err != nil {
		return nil, fmt.Errorf("decode snapshot metadata: %w: %w", ErrDamaged, err)
	}

	l.state = b[end:]
	if len(l.state) > 0 && l.state[0] == stateInFile {
		s.snapshotFile = string(l.state[1:])
		l.state, err = s.readSnapshotFile(s.snapshotFile, l.metadata.GetIndex())
		if err != nil {
			return nil, fmt.Errorf("read snapshot: %w", err)
		}
	}
	return l, s.loadEntries(l)
}

// loadEntries reads the log into l. It must continue the snapshot without a gap.
func (s *store) loadEntries(l *loaded) (err error) {
	it, err := s.db.Range([]byte{keyEntry}, []byte{keyEntry + 1})
	if err != nil {
		return fmt.Errorf("read log: %w", err)
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	next := l.metadata.GetIndex() + 1
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return fmt.Errorf("read entry %d: %w", next, err)
		}
		e := &raftpb.Entry{}
		if err := proto.Unmarshal(value, e); err != nil {
			return fmt.Errorf("decode entry %d: %w: %w", next, ErrDamaged, err)
		}
		if e.GetIndex() != next {
			return fmt.Errorf("%w: log has entry %d where %d was expected", ErrDamaged, e.GetIndex(), next)
		}

		next++
		l.entries = append(l.entries, e)
		l.bytes += int64(len(value))
	}
	return it.Error()
}

func entryKey(index uint64) []byte {
	key := make([]byte, 0, 1+8)
	key = append(key, keyEntry)
	return binary.BigEndian.AppendUint64(key, index)
}
