package lsm

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/record"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/wal"
)

// checkManifest returns an error if the store would open with a gap in its commits. Pebble takes an invalid record of its manifest
// for a torn write: it forgets the tables from there on, and replays the WALs that exist. After a torn write those still hold the
// forgotten commits. After corruption they may begin later, which their sequence numbers show.
func checkManifest(dir string, options *pebble.Options) error {
	desc, err := pebble.Peek(dir, options.FS)
	if err != nil || !desc.Exists {
		return nil // pebble.Open takes the same steps, and creates the store or reports the error.
	}
	if err := readRecords(options.FS, desc.ManifestFilename); !invalidRecord(err) {
		return err
	}
	next, err := manifestEnd(dir, options)
	if err != nil {
		return err
	}
	logs, err := wal.Scan(wal.Dir{FS: options.FS, Dirname: dir})
	if err != nil {
		return err
	}
	for _, log := range logs {
		first, end, err := sequenceRange(log)
		if err != nil {
			return err
		}
		if first > next { //rule: a corrupt manifest leaves no gap; off: false
			return fmt.Errorf("%w: %s ends before sequence number %d, and WAL %s begins at %d",
				pebble.ErrCorruption, desc.ManifestFilename, next, log.Num, first)
		}
		next = max(next, end)
	}
	return nil
}

// invalidRecord is record.IsInvalidRecord for errors that may be wrapped.
func invalidRecord(err error) bool {
	return errors.Is(err, record.ErrInvalidChunk) || errors.Is(err, record.ErrZeroedChunk) || errors.Is(err, record.ErrUnexpectedEOF)
}

// readRecords reads a manifest to its end.
func readRecords(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	for records := record.NewReader(f, 0); ; {
		r, err := records.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		if err != nil {
			return err
		}
	}
}

// manifestEnd returns the first sequence number that the manifest does not know. Pebble reveals it only through a snapshot.
func manifestEnd(dir string, o *pebble.Options) (pebble.SeqNum, error) {
	options := &pebble.Options{FS: withoutWALs{o.FS}, ReadOnly: true, Lock: o.Lock, Cache: o.Cache, Logger: o.Logger, DisableTableStats: true}
	options.Experimental.CompactionScheduler = newGate()
	db, err := openPebble(dir, options)
	if err != nil {
		return 0, err
	}
	defer db.Close()
	snapshot := db.NewSnapshot()
	defer snapshot.Close()
	end := db.Metrics().Snapshots.EarliestSeqNum
	levels, err := db.SSTables()
	for _, table := range slices.Concat(levels...) {
		// The first record of a manifest lists tables, but no sequence number. Their keys would be hidden, and return later.
		if table.LargestSeqNum >= end {
			return 0, fmt.Errorf("%w: the manifest ends before sequence number %d, and table %s has %d",
				pebble.ErrCorruption, end, table.FileNum, table.LargestSeqNum)
		}
	}
	return end, err
}

// sequenceRange returns the sequence numbers [first, end) of the intact batches at the start of a WAL, or zeros if it has none.
func sequenceRange(log wal.LogicalLog) (first, end pebble.SeqNum, _ error) {
	batches := log.OpenForRead()
	defer batches.Close()
	for {
		var header [batchrepr.HeaderLen]byte
		r, _, err := batches.NextRecord()
		if errors.Is(err, io.EOF) || invalidRecord(err) {
			return first, end, nil
		}
		if err == nil {
			_, err = io.ReadFull(r, header[:])
		}
		if err != nil {
			return 0, 0, err
		}
		h, _ := batchrepr.ReadHeader(header[:])
		if first == 0 {
			first = h.SeqNum
		}
		end = h.SeqNum + pebble.SeqNum(h.Count)
	}
}

// withoutWALs keeps Pebble from replaying any WAL.
type withoutWALs struct{ vfs.FS }

// List implements vfs.FS.
func (fs withoutWALs) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, ".log") }), err
}
