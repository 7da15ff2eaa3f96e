package inventory

import (
	"errors"
	"fmt"
	"slices"

	"millrace/engine/ondisk"
)

// ErrOutdated means that the files show a change of which the index store does not know, as when corruption has rolled it back.
var ErrOutdated = errors.New("the index store is out of date")

// CheckCurrent returns ErrOutdated if a recorded segment's file is missing because of a compaction or rewrite that the index store does
// not know of. A file that is lost after a crash in the middle of a swap looks the same, and the compaction's output has its records too.
// It must be called before any segment file is removed.
func (v *Inventory) CheckCurrent() error {
	recorded := make(map[uint64]uint32) // generations
	for _, m := range v.known.Segments {
		recorded[m.Number] = m.Generation
	}

	for i := range v.known.Segments {
		m := &v.known.Segments[i]
		there := func(f File) bool { return f.Generation == m.Generation }
		if slices.ContainsFunc(v.files[m.Number], there) {
			continue
		}

		merged, err := v.mergedSince(m)
		if err != nil {
			return err
		}
		if merged { //rule: an extension may be newer than the index store; off: false
			return fmt.Errorf("%w: the file of segment %d is missing, and an earlier one has its records", ErrOutdated, m.Number)
		}

		for later, generations := range v.files {
			for _, f := range generations {
				unknown := f.Rewritten() && f.Generation > recorded[later]
				if later < m.Number || !unknown {
					continue
				}
				uncompacted, err := v.uncompacted(later, f.Generation)
				if err != nil {
					return err
				}
				if later == m.Number || !uncompacted {
					return fmt.Errorf("%w: the file of segment %d is missing, and %s may have replaced it", ErrOutdated, m.Number, f.Path)
				}
			}
		}
	}
	return nil
}

// mergedSince reports whether the file of an earlier compressed segment has grown since it was recorded, and now reaches the end of
// the missing one. It fails only for a shortage of resources.
func (v *Inventory) mergedSince(missing *ondisk.SegmentMeta) (bool, error) {
	for _, m := range v.known.Segments {
		if m.Number >= missing.Number || !m.Compressed {
			continue
		}
		path := v.path(m.Number, m.Generation)
		if bytes, err := ondisk.SegmentDiskBytes(v.fs, path); err != nil || bytes <= m.CompressedBytes {
			continue
		}

		file, err := ondisk.Compressed.Open(v.fs, path)
		if err != nil {
			return false, onlyShortage(err)
		}
		reaches := len(file.Chunks().From(max(missing.End-1, missing.Base))) > 0
		file.Close()
		if reaches {
			return true, nil
		}
	}
	return false, nil
}
