package meta

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"millrace/diskio/lsm"
)

// A large state is kept in a snapshot file beside Pebble's files, in the format of the state copy. As a Pebble value it would be in
// memory several times over, again in each compaction, and the log's appends would wait behind it.

// stateInFile takes the place of stateVersion in a stored snapshot whose state is in a file. The file's name follows.
const stateInFile = 2

// storedState is the state of a stored snapshot: either its bytes, or the name of its file.
type storedState struct {
	inline []byte
	file   string
}

func (s storedState) value() []byte {
	if s.file == "" {
		return s.inline
	}
	return append([]byte{stateInFile}, s.file...)
}

// writeSnapshotFile durably writes a new file, which no snapshot refers to yet. It is safe beside the store's other methods. It
// removes the file if it fails.
func (s *store) writeSnapshotFile(ctx context.Context, header *stateCopy, state encoding) (storedState, digest, error) {
	// The index is not enough for a name: a recovery replaces a snapshot with another at the same index.
	name := fmt.Sprintf("%d-%016x%s", header.index, rand.Uint64(), lsm.SnapshotSuffix)
	f, err := s.fence.Create(s.fs.PathJoin(s.dir, name), vfs.WriteCategoryUnspecified)
	if err != nil {
		return storedState{}, digest{}, err
	}

	d, err := header.writeAndClose(ctx, f, state)
	if err == nil {
		err = cmp.Or(syncDir(s.fence, s.dir), s.fence.Failed())
	}
	if err != nil {
		s.removeSnapshotFile(name)
		return storedState{}, digest{}, err
	}
	return storedState{file: name}, d, nil
}

// snapshotFileState returns an encoding that copies the state out of a snapshot file, and checks it.
func (s *store) snapshotFileState(name string, header *stateCopy, want digest) encoding {
	return func(ctx context.Context, to io.WriterAt) (digest, error) {
		f, err := s.fs.Open(s.fs.PathJoin(s.dir, name))
		if err != nil {
			return digest{}, err
		}
		defer f.Close()

		headerBytes := int64(len(header.appendHeader(nil)))
		state := io.NewSectionReader(f, headerBytes, want.bytes)
		d, err := copyOf(state)(ctx, to)
		if err == nil && d != want {
			err = fmt.Errorf("%s: %w", name, errCopyDamaged)
		}
		return d, err
	}
}

// readSnapshotFile returns the state in the file of the snapshot at index. A file that is missing, corrupt or of another
// index is ErrDamaged.
func (s *store) readSnapshotFile(name string, index uint64) ([]byte, error) {
	b, err := readFile(s.fs, s.fs.PathJoin(s.dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if err != nil {
		return nil, err
	}

	c, err := parseCopy(b)
	if err == nil && c.index != index {
		err = fmt.Errorf("it has the state at entry %d, not at %d", c.index, index)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, name, err)
	}
	return c.state, nil
}

// removeSnapshotFile does nothing for an empty name. A file that stays behind is removed at the next start.
func (s *store) removeSnapshotFile(name string) {
	if name != "" {
		_ = s.fence.Remove(s.fs.PathJoin(s.dir, name))
	}
}

// removeStraySnapshotFiles removes the files that an interrupted snapshot has left.
func (s *store) removeStraySnapshotFiles() {
	names, _ := s.fs.List(s.dir) // The next start tries again.
	for _, name := range names {
		if strings.HasSuffix(name, lsm.SnapshotSuffix) && name != s.snapshotFile {
			s.removeSnapshotFile(name)
		}
	}
}
