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

// tableWriteGrace is how long a table that fails verification must keep its size, since Pebble may still be writing it.
const tableWriteGrace = 5 * time.Second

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
			table := filepath.Join(dir, name)
			if verifierOf(table) != nil && c.tableDamaged(table) {
				damaged = append(damaged, table)
			}
			if err := c.rest(); err != nil {
				return err
			}
		}
	}
	c.plan.SetDamagedTables(damaged)
	return nil
}

// verifierOf returns the function that verifies a Pebble table or a snapshot, or nil for any other file.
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
	if len(c.plan.DamagedTables()) == 0 {
		return
	}

	defer c.io.Close()
	damaged := slices.DeleteFunc(slices.Clone(c.plan.DamagedTables()), func(name string) bool {
		_, err := c.verifyTable(name)
		return err == nil
	})
	c.plan.SetDamagedTables(damaged)
}

// tableDamaged verifies a table. New damage counts, and is logged, only if it is still there after tableWriteGrace. It sleeps for that
// time.
func (c *scrubber) tableDamaged(name string) bool {
	size, err := c.verifyTable(name)
	if err == nil {
		return false
	}
	if slices.Contains(c.plan.DamagedTables(), name) {
		return true
	}

	for end := time.Now().Add(tableWriteGrace); time.Now().Before(end); {
		c.sleep(time.Until(end))
		if stopped(c.stop) {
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

// verifyTable returns a table's size, and an error if it is damaged. One that cannot be opened, as when Pebble has removed it, is not.
// Nor is one whose verification meets a shortage of resources or a stop.
func (c *scrubber) verifyTable(name string) (size int64, err error) {
	path := filepath.Join(c.store.opts.Dir, name)
	size, err = c.store.fs.Size(path)
	if err != nil || verifierOf(name) == nil {
		return 0, nil
	}

	file, err := c.io.openTable(path)
	if err != nil {
		return 0, nil
	}

	verify := verifierOf(name)
	err = verify(tableReader{scrubber: c, file: file}, size)
	if diskio.Short(err) || stopped(c.stop) {
		return size, nil
	}
	return size, err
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
