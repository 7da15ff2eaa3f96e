package engine

import (
	"io"
	"path/filepath"
	"slices"
	"time"

	"millrace/diskio"
	"millrace/diskio/lsm"
	"millrace/engine/indexstore"
)

// tableSettleTime is how long a table that fails verification must keep its size, since Pebble may still be writing it.
const tableSettleTime = 5 * time.Second

// scrubTables verifies the tables of the index store and of the other Pebble stores in the directory. Nothing else reads most of
// them before the next start, when the other nodes may be down too. They cannot be repaired while they are open.
func (c *scrubber) scrubTables() error {
	var damaged []string
	for _, dir := range append([]string{indexstore.DirName}, c.store.opts.ScrubbedStores...) {
		names, err := c.store.fs.List(filepath.Join(c.store.opts.Dir, dir))
		if diskio.Short(err) {
			return err
		}
		for _, name := range names {
			if name = filepath.Join(dir, name); verifierOf(name) != nil && c.tableDamaged(name) {
				damaged = append(damaged, name)
			}
			if err := c.rest(); err != nil {
				return err
			}
		}
	}
	c.change(func(s *scrubState) { s.Tables = damaged })
	return nil
}

// verifierOf returns nil for a file that is neither a table nor a snapshot, which counts as one.
func verifierOf(name string) func(file io.ReaderAt, size int64) error {
	switch filepath.Ext(name) {
	case lsm.TableSuffix:
		return lsm.VerifyTable
	case lsm.SnapshotSuffix:
		return lsm.VerifySnapshot
	}
	return nil
}

// recheckTables forgets the damaged tables that are gone or whole.
func (c *scrubber) recheckTables() {
	if len(c.state.Tables) > 0 {
		defer c.io.Close()
		left := slices.DeleteFunc(slices.Clone(c.state.Tables), func(name string) bool { _, err := c.verifyTable(name); return err == nil })
		c.change(func(s *scrubState) { s.Tables = left })
	}
}

func (c *scrubber) tableDamaged(name string) bool {
	size, err := c.verifyTable(name)
	if err == nil {
		return false
	} else if slices.Contains(c.state.Tables, name) {
		return true
	}
	for end := time.Now().Add(tableSettleTime); time.Now().Before(end); {
		if c.sleep(time.Until(end)); stopped(c.stop) {
			return false
		}
	}
	if again, err := c.verifyTable(name); err == nil || again != size {
		return false
	}
	c.store.metrics.DamageFound.Add(1)
	c.store.log.Error("table is damaged: `millrace cluster status` gives the remedy", "path", filepath.Join(c.store.opts.Dir, name), "err", err)
	return true
}

// verifyTable returns no error for a table that cannot be opened, as when Pebble has removed it.
func (c *scrubber) verifyTable(name string) (size int64, err error) {
	path := filepath.Join(c.store.opts.Dir, name)
	size, err = c.store.fs.Size(path)
	if err != nil || verifierOf(name) == nil {
		return 0, nil
	}
	file, err := c.io.Open(path)
	if err != nil {
		return 0, nil
	}
	if err := verifierOf(name)(tableReader{c, file}, size); !diskio.Short(err) && !stopped(c.stop) {
		return size, err
	}
	return size, nil
}

// tableReader reads a table for the scrubber, at its pace.
type tableReader struct {
	*scrubber
	file io.ReaderAt
}

// ReadAt implements io.ReaderAt.
func (r tableReader) ReadAt(b []byte, position int64) (int, error) {
	n, err := r.file.ReadAt(b, position)
	bytes, took := r.io.spent()
	r.store.metrics.ScrubbedBytes.Add(bytes)
	r.owed += restFactor * took
	if r.owed >= restMin {
		r.sleep(r.owed)
		r.owed = 0
	}
	return n, err
}
