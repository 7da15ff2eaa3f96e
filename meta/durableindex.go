package meta

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
	"millrace/perf"
)

const (
	// durableName is the file that records the index up to which the log has been fsynced: crc u32, index u64. It is written
	// after each fsync of the log, but is itself fsynced only when the index is lowered. After a power failure it may therefore
	// be too low but never too high, and a log that ends before it has lost entries to damage.
	durableName  = "durable"
	durableBytes = 4 + 8
)

// durable is the open durableName file. Its checksum is seeded with the cluster ID, so another cluster's file is not trusted. The
// methods of a nil or closed one do nothing.
type durable struct {
	file vfs.File
	seed uint32
	log  *slog.Logger

	failing bool // whether the last write of set has failed
}

// openDurable opens a directory's durableName file and returns the index recorded in it, or 0 if there is none. It creates a
// missing file. One that is damaged or of another cluster counts as 0 too.
func openDurable(o *Options, clusterID string) (*durable, uint64, error) {
	path := o.FS.PathJoin(o.Dir, durableName)
	f, err := o.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, 0, fmt.Errorf("open %s: %w", path, err)
	}
	d := &durable{file: f, seed: perf.UpdateCRC32C(0, []byte(clusterID)), log: o.Logger}

	var b [durableBytes]byte
	n, err := f.ReadAt(b[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, errors.Join(fmt.Errorf("read %s: %w", path, lsm.MarkUnreadable(err)), f.Close())
	}
	promised, _ := parseDurable(b[:n], clusterID)
	return d, promised, nil
}

// parseDurable returns the recorded index. ok is false if the file is damaged or belongs to another cluster.
func parseDurable(b []byte, clusterID string) (promised uint64, ok bool) {
	if len(b) < durableBytes || [durableBytes]byte(b) == [durableBytes]byte{} {
		return 0, true // Never written, or lost in a power failure.
	}

	seed := perf.UpdateCRC32C(0, []byte(clusterID))
	if binary.BigEndian.Uint32(b) != perf.UpdateCRC32C(seed, b[4:durableBytes]) {
		return 0, false
	}
	return binary.BigEndian.Uint64(b[4:]), true
}

// set records that the entries up to index are durable. If the write fails, the previous index remains, which is still correct,
// so only EIO is returned: an fsync that races with an ext4 shutdown can succeed and lose its data, and this write is the first
// operation to reveal that.
func (d *durable) set(index uint64) error {
	if d == nil || d.file == nil {
		return nil
	}

	err := d.write(index)
	if errors.Is(err, syscall.EIO) {
		return err
	}
	if err != nil && !d.failing {
		d.log.Warn("durable index of the meta log cannot be recorded", "err", err)
	}
	d.failing = err != nil // The file stays open, since a later truncation must lower the index.
	return nil
}

// lower durably reduces the recorded index. It must be called before the entries after index are removed. An index that stayed too high
// would make the log look damaged, so the write waits out a resource shortage, as the log's own writes do.
func (d *durable) lower(index uint64, wait *lsm.WaitFS) error {
	if d == nil || d.file == nil {
		return nil
	}
	if err := wait.Try(func() error { return d.write(index) }); err != nil {
		return err
	}
	return d.file.Sync()
}

func (d *durable) write(index uint64) error {
	var b [durableBytes]byte
	binary.BigEndian.PutUint64(b[4:], index)
	binary.BigEndian.PutUint32(b[:], perf.UpdateCRC32C(d.seed, b[4:]))

	_, err := d.file.WriteAt(b[:], 0)
	return err
}

func (d *durable) close() error {
	if d == nil || d.file == nil {
		return nil
	}
	f := d.file
	d.file = nil
	return f.Close()
}

// checkEnd refuses a log that ends before an entry that was durable. last is the log's last index, and promised the durable one.
// The files are read only to name the place of the damage.
func checkEnd(o *Options, last, promised uint64) error {
	if last >= promised {
		return nil
	}

	place := "a log file was removed, or files are older than they were"
	names, err := o.FS.List(o.Dir)
	if err != nil {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		path := o.FS.PathJoin(o.Dir, name)
		if position, err := logFault(o.FS, path); err != nil {
			place = fmt.Sprintf("%s is unreadable from position %d (%v)", path, position, err)
			break
		}
	}
	return fmt.Errorf("%w: changes %d to %d were acknowledged and are gone from %s: %s", ErrDamaged, last+1, promised, o.Dir, place)
}

// checkNew refuses to initialize an empty directory if there is evidence that it was in use before. The evidence is a durable
// index, or the state copy beside the directory.
func checkNew(o *Options) error {
	witness := o.FS.PathJoin(o.Dir, durableName)
	if info, err := o.FS.Stat(witness); err != nil || info.Size() == 0 {
		witness = o.Dir + copySuffix
		saved := readCopyHeader(o)
		if saved == nil {
			return nil
		}

		// anyNode is set by offline tools, which open a member's directory without its cluster.
		wasMember := saved.id.member != 0
		if o.Cluster != nil || (wasMember && o.anyNode) {
			return nil // A member gets the state back from its cluster.
		}
		if wasMember {
			return saved.id.check(o) // It says that a member cannot run alone.
		}
	}
	return fmt.Errorf("%w: nothing is left in %s, which %s says was in use (a new cluster needs another data directory)",
		ErrDamaged, o.Dir, witness)
}
