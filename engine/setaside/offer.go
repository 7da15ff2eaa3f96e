package setaside

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/patch"
)

// Offer answers the request of a repair from the segments in a directory that is out of service. It blocks.
func (s *Set) Offer(id model.ShardID, dir string, r patch.Request) (best patch.Offer, err error) {
	files, unreadable, err := s.segmentFiles(id, dir)
	best.Unreadable = unreadable
	end := int64(math.MaxInt64)
	for _, h := range files { // A later segment supersedes the offsets from its base on.
		if h.BaseOffset <= r.From {
			o, err := s.offerFile(filepath.Join(dir, ondisk.SegmentFileName(h.Number, h.Generation)), &h, end, r)
			if o.Resume == 0 {
				o.Resume = best.Resume
			}
			if p := s.readMoved(dir).Progress; p.Compacted {
				o.Archived, o.Progress = false, p
			}
			o.Unreadable = o.Unreadable || unreadable
			return o, err
		}
		end = min(end, h.BaseOffset)
		best.Resume = end
	}
	return best, err
}

func (s *Set) offerFile(path string, h *ondisk.SegmentHeader, end int64, r patch.Request) (o patch.Offer, err error) {
	file, err := s.opts.FS.OpenReadOnly(path)
	if err != nil {
		return o, err
	}
	defer file.Close()
	scan := ondisk.Scanner{File: file, Identity: h.Shard.Identity(), Position: ondisk.SegmentHeaderSize, Next: h.BaseOffset, End: end}
	scan.Size, err = file.Size()
	if err == nil {
		err = scan.Skip(r.From)
	}
	o = patch.Offer{Archived: true, EpochAtEnd: -1}
	for more := true; more && err == nil && scan.More(); {
		var st ondisk.Extent
		var stored []byte
		if st, stored, err = scan.Step(); err != nil || st.End <= r.From {
			continue
		}
		switch {
		case st.Err != nil:
			o.Resume, o.Unreadable, more = st.End, st.Unreadable, false
		case st.Base >= r.End: // Compaction has removed the rest, which may be of the epoch before or behind it.
			o.Next, o.EpochAtEnd, more = r.End, st.Header.LeaderEpoch, false
			if len(o.Appends) == 0 {
				o.Epoch = o.EpochAtEnd
			}
		default:
			more = o.Add(r, &st.Header, stored)
		}
	}
	return o, err
}

// segmentFiles returns the intact headers of the segments in a directory, newest first, and whether some cannot be read.
func (s *Set) segmentFiles(id model.ShardID, dir string) (headers []ondisk.SegmentHeader, unreadable bool, err error) {
	names, err := s.opts.FS.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	for _, name := range slices.Backward(names) {
		if _, _, ok := ondisk.ParseSegmentName(name); !ok {
			continue
		}
		h, err := ondisk.ReadSegmentHeader(s.opts.FS, filepath.Join(dir, name))
		if diskio.Short(err) {
			return nil, false, err
		} else if err == nil && h.Shard == id {
			headers = append(headers, h)
		} else if err != nil && !errors.Is(err, ondisk.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
			unreadable = true
		}
	}
	return headers, unreadable, err
}
