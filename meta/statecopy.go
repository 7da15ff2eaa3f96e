package meta

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/perf"
)

// stateCopy is a copy of the machines' state in a plain file next to the directory, for use if the directory is damaged. It is
// written after each snapshot, on a clean stop, and at startup if the log is ahead of it.
//
//	crc u32 of what follows, version u8, index u64, term u64, length of the identity u8, identity, state
type stateCopy struct {
	id          identity
	index, term uint64
	state       []byte
	crc         uint32 // Of the file that it was read from.
}

const (
	copySuffix      = ".copy"
	copyVersion     = 1
	copyHeaderBytes = 4 + 1 + 8 + 8 + 1
)

var errCopyDamaged = errors.New("it is damaged")

// appendHeader appends what precedes the state, with a checksum of zero.
func (c *stateCopy) appendHeader(dst []byte) []byte {
	id := c.id.append(nil)
	dst = binary.BigEndian.AppendUint32(dst, 0)
	dst = append(dst, copyVersion)
	dst = binary.BigEndian.AppendUint64(dst, c.index)
	dst = binary.BigEndian.AppendUint64(dst, c.term)
	dst = append(dst, byte(len(id)))
	return append(dst, id...)
}

// checksum returns the checksum of a file with this header and the given state.
func (c *stateCopy) checksum(state digest) uint32 {
	header := digestOf(c.appendHeader(nil)[4:])
	return header.followedBy(state).crc
}

// foreignTo reports whether a copy, which may be nil, belongs to another cluster.
func (c *stateCopy) foreignTo(id identity) bool { return c != nil && c.id.clusterID != id.clusterID }

// newerThan reports whether c should replace other. Either may be nil. A copy of another cluster is never replaced.
func (c *stateCopy) newerThan(other *stateCopy) bool {
	switch {
	case c == nil:
		return false
	case other == nil:
		return true
	case other.foreignTo(c.id):
		return false
	}
	return logEnd{term: other.term, index: other.index}.before(logEnd{term: c.term, index: c.index})
}

func parseCopy(b []byte) (*stateCopy, error) {
	return parseCopyHead(b, perf.CRC32C(b[min(4, len(b)):]))
}

// parseCopyHead decodes the beginning of a copy. crc is computed over all of the file that follows its stored checksum.
func parseCopyHead(b []byte, crc uint32) (c *stateCopy, err error) {
	if len(b) < copyHeaderBytes || binary.BigEndian.Uint32(b) != crc {
		return nil, errCopyDamaged
	}
	end := copyHeaderBytes + int(b[copyHeaderBytes-1])
	if b[4] != copyVersion || end > len(b) {
		return nil, fmt.Errorf("version %d is unknown", b[4])
	}

	c = &stateCopy{
		crc:   crc,
		index: binary.BigEndian.Uint64(b[5:]),
		term:  binary.BigEndian.Uint64(b[13:]),
		state: b[end:],
	}
	c.id, err = parseIdentity(b[copyHeaderBytes:end])
	if err != nil {
		return nil, err
	}
	return c, nil
}

// readCopy returns the directory's state copy, or nil if it is missing or unreadable. An unreadable copy is only logged,
// because the copy is just a fallback.
func readCopy(o *Options) *stateCopy {
	c, err := loadCopy(o)
	warnOfUnreadableCopy(o, err)
	return c
}

// readCopyHeader is like readCopy, but keeps no state in memory.
func readCopyHeader(o *Options) *stateCopy {
	path := o.Dir + copySuffix
	c, err := scanCopy(o.FS, path)
	if err != nil {
		warnOfUnreadableCopy(o, fmt.Errorf("read %s: %w", path, err))
		return nil
	}
	c.state = nil
	return c
}

func warnOfUnreadableCopy(o *Options, err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Logger.Warn("copy of the cluster state cannot be read", "err", err)
	}
}

// scanCopy verifies a whole file, and decodes its beginning. The state in the result is therefore incomplete.
func scanCopy(fsys vfs.FS, path string) (*stateCopy, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	head, err := io.ReadAll(io.LimitReader(f, copyHeaderBytes+math.MaxUint8))
	if err != nil {
		return nil, err
	}
	checked := io.MultiReader(bytes.NewReader(head[min(4, len(head)):]), f)
	d, err := copyOf(checked)(context.Background(), nowhere{})
	if err != nil {
		return nil, err
	}
	return parseCopyHead(head, d.crc)
}

// loadCopy reads and verifies the directory's state copy.
func loadCopy(o *Options) (c *stateCopy, err error) {
	path := o.Dir + copySuffix
	b, err := readFile(o.FS, path)
	if err == nil {
		c, err = parseCopy(b)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return c, nil
}

// check returns an error if the directory cannot be rebuilt from this copy. Otherwise it returns the highest index that the
// directory had recorded as durable. It loads the copy into o.Machines to test it.
func (c *stateCopy) check(o *Options) (promised uint64, err error) {
	path := o.FS.PathJoin(o.Dir, durableName)
	b, err := readFile(o.FS, path)
	unreadable := errors.Is(err, syscall.EIO)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !unreadable {
		return 0, err
	}

	promised, ok := parseDurable(b, c.id.clusterID)
	if !ok || unreadable {
		return 0, fmt.Errorf("%s is of another cluster, %s, or %s is damaged too: if the copy is the right one, rename the "+
			"latter file and repair again",
			o.Dir+copySuffix, c.id.clusterID, path)
	}

	if err := restoreState(c.state, o.Machines); err != nil {
		return 0, fmt.Errorf("%s: %w", o.Dir+copySuffix, err)
	}
	return promised, nil
}

// keepUnreadableCopy renames a copy that cannot be read, for a caller that has no verified state to put in its place.
func keepUnreadableCopy(o *Options) error {
	path := o.Dir + copySuffix
	if _, err := scanCopy(o.FS, path); err == nil || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return o.FS.Rename(path, asideName(path))
}

// write atomically and durably replaces the copy by one with this header and the given state.
func (c *stateCopy) write(ctx context.Context, o *Options, state encoding) error {
	path := o.Dir + copySuffix
	f, err := createPrivate(o.FS, path+".new")
	if err != nil {
		return err
	}
	if _, err := c.writeAndClose(ctx, f, state); err != nil {
		_ = o.FS.Remove(path + ".new") // It may hold the space that the log needs. The next write replaces what stays.
		return err
	}

	if err := o.FS.Rename(path+".new", path); err != nil {
		return err
	}
	return syncDir(o.FS, o.FS.PathDir(path))
}

// writeAndClose fills an empty file with this header and a state, and fsyncs it. It returns the digest of the state.
func (c *stateCopy) writeAndClose(ctx context.Context, f vfs.File, state encoding) (digest, error) {
	// The header is written last, since its checksum covers the state.
	header := c.appendHeader(nil)
	d, err := state(ctx, io.NewOffsetWriter(&steadyFile{File: f}, int64(len(header))))
	if err == nil {
		binary.BigEndian.PutUint32(header, c.checksum(d))
		_, err = f.WriteAt(header, 0)
	}
	if err == nil {
		err = f.Sync() //rule: a snapshot file is fsynced
	}
	return d, errors.Join(err, f.Close())
}

// writeCopy writes the state copy. A failure is logged and does not fail the node. It skips a copy that is up to date, and replaces
// that of another cluster only during startup.
func (s *save) writeCopy(ctx context.Context, state encoding) {
	if s.header.index == 0 {
		return // a new member has nothing yet
	}

	o := &s.node.options
	saved := readCopyHeader(o)
	var err error
	if saved == nil || saved.foreignTo(s.header.id) {
		_, err = o.FS.Stat(o.Dir) // The directory may have been moved away.
	}
	if err == nil && s.serving && saved.foreignTo(s.header.id) {
		err = errors.New("the existing copy belongs to another cluster")
	}

	if err == nil && !s.isIn(ctx, saved) { // Saves an idle node two fsyncs when it stops.
		err = s.header.write(ctx, o, state)
	}
	if err != nil && ctx.Err() == nil {
		o.Logger.Warn("copy of the cluster state cannot be written", "path", o.Dir+copySuffix, "err", err)
	}
}

// isIn reports whether a copy, which may be nil, already has the state of this save.
func (s *save) isIn(ctx context.Context, c *stateCopy) bool {
	if c == nil || c.id != s.header.id || c.index != s.header.index || c.term != s.header.term {
		return false
	}
	d, err := s.state.encode(ctx, nowhere{})
	return err == nil && s.header.checksum(d) == c.crc
}
