package setaside

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"strings"
	"time"

	"millrace/diskio"
	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/engine/ondisk"
)

// unknownBase stands for the base offset of a file whose header is damaged or was not read.
const unknownBase = -1

var (
	// ErrOnlyCopy means that a file has records, or unreadable bytes, that no replica has verified.
	ErrOnlyCopy = errors.New("the replicas may lack these records")
	// ErrNotVerified means that a replica may yet get the missing records, so a later attempt can succeed.
	ErrNotVerified = errors.New("the log is not complete yet")
)

// Discarder removes segment files that were set aside, once replicas have verified their records.
type Discarder struct {
	ctx      context.Context
	id       model.ShardID
	replicas []copies.Verifier // each is asked only for what those before it lack
	opts     *Options
	io       Reader
	// moved is set for a log that was an ordinary replica. Its offsets identify its records, and the operator waits for its space.
	moved *MovedLog
}

// NewDiscarder returns a Discarder for the files of one shard. The caller must close it.
func (s *Set) NewDiscarder(ctx context.Context, id model.ShardID, replicas []copies.Verifier) *Discarder {
	return &Discarder{ctx: ctx, id: id, replicas: replicas, opts: &s.opts, io: s.opts.NewReader()}
}

// Close releases the reader.
func (d *Discarder) Close() { d.io.Close() }

// file removes a segment if the replicas verify its records. Only its offsets from base, which may be unknownBase, up to end were part
// of a log. It returns ErrOnlyCopy for a file that has to stay, and other errors where it cannot tell yet. It blocks, and gives way to
// clients.
func (d *Discarder) file(path string, base, end int64) error {
	// A part of UnknownEpoch may go only if users have deleted its offsets. With AnyEpoch, any intact copy of them will do.
	whole := copies.Part{Range: copies.Range{From: max(base, 0), End: end, Epoch: copies.UnknownEpoch}}
	if d.moved != nil && base != unknownBase && end != math.MaxInt64 {
		whole.Epoch = copies.AnyEpoch
	}

	err := d.check(path, whole) // Checking the whole range first usually saves reading the file.
	if errors.Is(err, ErrOnlyCopy) || errors.Is(err, ErrNotVerified) {
		var parts []copies.Part
		parts, err = d.read(path, end)
		if err == nil {
			err = d.check(path, parts...)
		}
	}
	if err != nil {
		return err
	}

	if err := d.opts.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if d.moved == nil {
		d.opts.Logger.Info("segment that was set aside is removed: the log has its records", "segment", path)
	}
	return nil
}

// read returns the parts of a file that hold records, or may, ordered by offset. A missing file has none, and one that cannot be opened
// is ErrOnlyCopy.
func (d *Discarder) read(path string, end int64) (parts []copies.Part, err error) {
	size, err := ondisk.StatSegment(d.opts.FS, path)
	scan := ondisk.Scanner{Identity: d.id.Identity(), Position: ondisk.SegmentHeaderSize, Size: size.LogBytes, End: end}
	scan.Stale = strings.HasSuffix(path, CutSuffix)
	if err == nil {
		scan.File, err = d.io.OpenSegment(path)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case diskio.Short(err):
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrOnlyCopy, diskio.ExplainPermission(err))
	}

	for scan.More() {
		e, _, err := scan.Step()
		err = cmp.Or(err, d.rest())
		if err != nil {
			return nil, err
		}

		p := e.Part()
		if p.Useless {
			continue
		}
		// With AnyEpoch any intact copy of the offsets stands in for the part, and with UnknownEpoch none does.
		if d.moved != nil {
			p.Epoch = copies.AnyEpoch
		} else if e.Unreadable {
			p.Epoch = copies.UnknownEpoch
		}

		last := len(parts) - 1
		if last >= 0 && parts[last].End == p.From && parts[last].Epoch == p.Epoch {
			parts[last].End = p.End
		} else {
			parts = append(parts, p)
		}
	}
	slices.SortStableFunc(parts, func(a, b copies.Part) int { return cmp.Compare(a.From, b.From) })
	return parts, nil
}

// check asks the replicas in turn, and returns nil once they have verified all parts between them. Otherwise it returns the errors
// of replicas that failed, ErrNotVerified if a replica may yet repair or commit what is missing, or else ErrOnlyCopy.
func (d *Discarder) check(path string, parts ...copies.Part) error {
	var remaining []copies.Verified
	var failure error
	var missing, logEnd int64
	pending := false
	for _, replica := range d.replicas {
		if len(parts) == 0 {
			break
		}
		v, err := d.verify(replica, parts)
		if err != nil {
			failure = errors.Join(failure, err)
			continue
		}
		remaining = append(remaining, v.Verified)
		logEnd = max(logEnd, v.LogEnd)

		for len(parts) > 0 {
			p := parts[0]
			if d.moved != nil { // What was never committed and is in no log has been truncated.
				p.End = min(p.End, max(logEnd, d.moved.HighWatermark))
			}
			var mayGo bool
			mayGo, missing = copies.MayGo(p, remaining...)
			if !mayGo {
				break
			}
			parts = parts[1:]
		}

		uncommitted := v.HighWatermark <= missing && missing < v.LogEnd
		pending = pending || v.Repairing || uncommitted
	}

	switch {
	//rule: the only copy stays set aside; off: len(parts) == 0 || (failure == nil && !pending && d.moved == nil && parts[0].Epoch >= 0)
	case len(parts) == 0:
		return nil
	case failure != nil:
		return failure
	case pending || remaining == nil:
		return ErrNotVerified
	}
	return fmt.Errorf("%w: %s has offset %d", ErrOnlyCopy, path, missing)
}

// verify asks a replica to read the offsets of the parts, in as many blocking calls as it takes. It returns the last answer, with the
// intact ranges of all answers.
func (d *Discarder) verify(replica copies.Verifier, parts []copies.Part) (all copies.Verification, err error) {
	from, end := parts[0].From, int64(0)
	for _, p := range parts {
		// No copy stands in for a part of UnknownEpoch, so it is no reason to read further.
		if p.Epoch != copies.UnknownEpoch {
			end = max(end, p.End)
		}
	}

	for {
		began := time.Now()
		v, err := replica(from, end)
		d.io.Charge(time.Since(began))
		err = cmp.Or(err, d.rest())
		if err != nil {
			return all, err
		}

		for _, r := range v.Intact {
			all.Add(r)
		}
		v.Intact = all.Intact
		all = v

		end = min(end, v.HighWatermark)
		if v.Next >= end || v.Next <= from {
			return all, nil
		}
		from = v.Next
	}
}

// rest gives way to clients, except for a moved log, whose space is waited for. It returns the context's error.
func (d *Discarder) rest() error {
	if d.moved == nil {
		d.io.Rest(d.ctx.Done())
	}
	return d.ctx.Err()
}

// CutFile removes a file with CutSuffix. It returns ErrOnlyCopy if that has to stay, and other errors where it cannot tell yet.
// It blocks, and gives way to clients.
func (d *Discarder) CutFile(path string) error { return d.file(path, unknownBase, math.MaxInt64) }
