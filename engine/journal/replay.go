package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"golang.org/x/sync/errgroup"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

const (
	// replayDepth is how many segments are replayed at once, so that their fsyncs share device flushes.
	replayDepth = 16
	// replayBytes is the size from which no further entry joins a write.
	replayBytes = 256 << 10
)

// Replay writes the entries into their segments, fsyncs those, and durably removes the journal. The caller must hold the data
// directory's lock. After an error, Read and Replay may be repeated.
func (c *Contents) Replay() error {
	var group errgroup.Group
	group.SetLimit(replayDepth)
	for s := range c.extents {
		group.Go(func() error { return c.replaySegment(s) })
	}
	if err := group.Wait(); err != nil {
		return fmt.Errorf("replay the journal in %s: %w", c.dir(), err)
	}

	if err := c.removeMarkers(); err != nil {
		return err
	}
	for _, f := range c.files {
		if err := c.fs.Remove(f.Name()); err != nil {
			return err
		}
	}

	// This also covers the removals of a killed process. A file that came back could overwrite a position that is reused.
	if err := c.fs.SyncDir(c.dir()); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeMarkers durably removes the markers. They go before their files, since a marker that is alone reports a lost file.
func (c *Contents) removeMarkers() error {
	if len(c.markers)+len(c.files) == 0 {
		return nil
	}
	for _, path := range c.markers {
		if err := c.fs.Remove(path); err != nil {
			return err
		}
	}
	return c.fs.SyncDir(c.dataDir)
}

// replaySegment writes a segment's entries into its file and fsyncs it. It skips a file that is gone or belongs to another segment.
func (c *Contents) replaySegment(s Segment) error {
	path := s.path(c.dataDir)
	// A damaged header does not stop the replay, because recovery can do without it.
	h, err := ondisk.ReadSegmentHeader(c.fs, path)
	if err == nil && s != (Segment{Shard: h.Shard, Number: h.Number, Created: h.Created}) {
		return nil
	}
	if diskio.Short(err) {
		return err
	}

	f, err := ondisk.Plain.OpenToWrite(c.fs, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	// Bytes that seem to be there are written too, since after a failed fsync they may be in the page cache alone.
	if err := c.copyExtents(f.Writable(), c.extents[s]); err != nil { //rule: the journal is replayed
		return err
	}
	return f.Writable().Sync()
}

// copyExtents copies extents, which are ordered by position, from the journal to a segment. Those that adjoin or overlap share a write.
func (c *Contents) copyExtents(to diskio.File, extents []extent) error {
	var run []byte
	for len(extents) > 0 {
		start := extents[0].position
		run = run[:0]
		for len(extents) > 0 && len(run) < replayBytes {
			e := extents[0]
			if e.position > start+int64(len(run)) {
				break
			}
			extents = extents[1:]

			length := max(len(run), int(e.end()-start))
			run = slices.Grow(run, int(e.length))[:length]
			if _, err := c.files[e.file].ReadAt(run[e.position-start:e.end()-start], int64(e.at)); err != nil {
				return err
			}
		}

		if _, err := to.WriteAt(run, start); err != nil {
			return err
		}
	}
	return nil
}
