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

func (c *Contents) replaySegment(s Segment) error {
	path := s.path(c.dataDir)
	// A damaged header does not stop the replay, because recovery can do without it.
	if h, err := ondisk.ReadSegmentHeader(c.fs, path); err == nil && (Segment{h.Shard, h.Number, h.Created}) != s {
		return nil
	} else if diskio.Short(err) {
		return err
	}
	f, err := c.fs.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	// Bytes that seem to be there are written too, since after a failed fsync they may be in the page cache alone.
	if err := c.copyExtents(f, c.extents[s]); err != nil { //rule: the journal is replayed
		return err
	}
	return f.Sync()
}

// copyExtents joins extents that adjoin or overlap into one write.
func (c *Contents) copyExtents(to diskio.File, extents []extent) error {
	var run []byte
	for len(extents) > 0 {
		start := extents[0].position
		for run = run[:0]; len(extents) > 0 && extents[0].position <= start+int64(len(run)) && len(run) < replayBytes; {
			e := extents[0]
			extents, run = extents[1:], slices.Grow(run, int(e.length))[:max(len(run), int(e.end()-start))]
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
