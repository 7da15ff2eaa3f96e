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

// Offer answers the request of a repair from the segments in a directory that is out of service. The offer comes from one file, the
// newest that begins at or below r.From. Resume names the next offset that is worth asking for. It blocks.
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
			// A moved log has saved its progress of compaction, which is unknown for other archived appends.
			if p := s.readMoved(dir).Progress; p.Compacted {
				o.Archived = false
				o.Progress = p
			}
			o.Unreadable = o.Unreadable || unreadable
			return o, err
		}
		end = min(end, h.BaseOffset)
		best.Resume = end
	}
	return best, err
}

// offerFile answers a request from one segment file, of which only the offsets below end were part of the log. The offer ends at the
// first damage, and Resume is then the offset after that.
func (s *Set) offerFile(path string, h *ondisk.SegmentHeader, end int64, r patch.Request) (o patch.Offer, err error) {
	file, err := ondisk.OpenSegment(s.opts.FS, path)
	if err != nil {
		return o, err
	}
	defer file.Close()

	scan := ondisk.Scanner{File: file, Identity: h.Shard.Identity(), Position: ondisk.SegmentHeaderSize, Next: h.BaseOffset, End: end}
	size, err := file.Size()
	if err == nil {
		scan.Size = size.LogBytes
		err = scan.Skip(r.From)
	}

	o = patch.Offer{Archived: true, EpochAtEnd: -1}
	if err != nil {
		return o, err
	}
	for scan.More() {
		e, stored, err := scan.Step()
		switch {
		case err != nil:
			return o, err
		case e.End <= r.From:
			continue
		case e.Err != nil:
			o.Resume = e.End
			o.Unreadable = e.Unreadable
			return o, nil
		case e.Base >= r.End: // Compaction has removed the rest, which may be of the epoch before or behind it.
			o.Next = r.End
			o.EpochAtEnd = e.Header.LeaderEpoch
			if len(o.Appends) == 0 {
				o.Epoch = o.EpochAtEnd
			}
			return o, nil
		}

		if more := o.Add(r, &e.Header, stored); !more {
			break
		}
	}
	return o, nil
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
		switch {
		case diskio.Short(err):
			return nil, false, err
		case err == nil && h.Shard == id:
			headers = append(headers, h)
		case err != nil && !errors.Is(err, ondisk.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist):
			unreadable = true
		}
	}
	return headers, unreadable, err
}
