package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// DamagedLog is a directory that Reset has set aside. Until the new log is whole, it may hold the only intact copy of a record.
type DamagedLog struct {
	ID  model.ShardID
	Dir string
}

// DamagedLogs lists the damaged logs that are set aside. It blocks.
func (s *Store) DamagedLogs() (all []DamagedLog, err error) {
	resets := s.verifier.setAside.Load() + 1
	if s.offline || s.verifier.noneAt.Load() == resets {
		return nil, nil
	}
	names, err := s.fs.List(s.opts.Dir)
	for _, name := range names {
		first, _, _ := strings.Cut(name, ".")
		if id, ok := ondisk.ParseShardName(first); ok && strings.HasSuffix(name, damagedSuffix) {
			all = append(all, DamagedLog{id, filepath.Join(s.opts.Dir, name)})
		}
	}
	if err == nil && all == nil {
		s.verifier.noneAt.Store(resets)
	}
	return all, err
}

// RemoveDamagedLog deletes a log that is set aside. With a replacement, it deletes only the segments whose records that has, and
// returns ErrOnlyCopy if others have to stay. The caller must know that the replacement is in sync with others, or that the
// partition is no longer wanted here. It blocks, and gives way to clients.
func (s *Store) RemoveDamagedLog(ctx context.Context, l DamagedLog, replacement *Shard) error {
	if replacement != nil {
		if err := s.discardSegments(ctx, l, replacement); err != nil {
			return err
		}
	}
	if err := s.fs.RemoveAll(l.Dir); err != nil {
		return fmt.Errorf("remove %s: %w", l.Dir, err)
	}
	s.log.Info("damaged log that was set aside is removed", "dir", l.Dir)
	return nil
}

func (s *Store) discardSegments(ctx context.Context, l DamagedLog, replacement *Shard) (kept error) {
	if replacement.awaitsMending() {
		return errNotWhole
	}
	headers, err := s.segmentFiles(l.ID, l.Dir)
	if err != nil {
		return err
	}
	names, err := s.fs.List(l.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		segment, cut := strings.CutSuffix(name, cutSuffix)
		number, _, ok := ondisk.ParseSegmentName(segment)
		if !ok {
			continue
		}
		end := int64(math.MaxInt64)
		for _, h := range headers { // What a truncation has left in a segment was no part of the log.
			if h.Number > number && !cut {
				end = min(end, h.BaseOffset)
			}
		}
		if err := replacement.discardFile(ctx, filepath.Join(l.Dir, name), end); errors.Is(err, ErrOnlyCopy) {
			kept = cmp.Or(kept, err)
		} else if err != nil {
			return err
		}
	}
	return kept
}

// OfferFiles is Shard.Offer for the segments in a directory that is out of service. It blocks.
func (s *Store) OfferFiles(id model.ShardID, dir string, r patch.Request) (best patch.Offer, err error) {
	files, err := s.segmentFiles(id, dir)
	end := int64(math.MaxInt64)
	for _, h := range files { // A later segment supersedes the offsets from its base on.
		if h.BaseOffset <= r.From {
			o, err := s.offerFile(filepath.Join(dir, ondisk.SegmentFileName(h.Number, h.Generation)), &h, end, r)
			if o.Resume == 0 {
				o.Resume = best.Resume
			}
			return o, err
		}
		end = min(end, h.BaseOffset)
		best.Resume = end
	}
	return best, err
}

func (s *Store) offerFile(path string, h *ondisk.SegmentHeader, end int64, r patch.Request) (o patch.Offer, err error) {
	file, err := s.fs.OpenReadOnly(path)
	if err != nil {
		return o, err
	}
	defer file.Close()
	scan := ondisk.Survey{File: file, Identity: h.Shard.Identity(), Position: ondisk.SegmentHeaderSize, Next: h.BaseOffset, End: end}
	scan.Size, err = file.Size()
	o = patch.Offer{Archived: true, EpochAtEnd: -1}
	for more := true; more && err == nil && scan.More(); {
		var st ondisk.Stretch
		var stored []byte
		if st, stored, err = scan.Step(); err != nil || st.End <= r.From {
			continue
		}
		if more = st.Err == nil && st.Base < r.End && addToOffer(&o, r, &st.Header, stored); st.Err != nil {
			o.Resume = st.End
		}
	}
	return o, err
}

// segmentFiles returns the intact headers of the segments in a directory, newest first.
func (s *Store) segmentFiles(id model.ShardID, dir string) (headers []ondisk.SegmentHeader, err error) {
	names, err := s.fs.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, name := range slices.Backward(names) {
		if _, _, ok := ondisk.ParseSegmentName(name); !ok {
			continue
		}
		h, err := ondisk.ReadSegmentHeader(s.fs, filepath.Join(dir, name))
		if diskio.Short(err) {
			return nil, err
		} else if err == nil && h.Shard == id {
			headers = append(headers, h)
		}
	}
	return headers, err
}
