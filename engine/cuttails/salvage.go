package cuttails

import "millrace/engine/ondisk"

const (
	// salvageBytes is the size from which Salvage adds no further append to its result.
	salvageBytes = 1 << 20
	// staleBytesMax is how many bytes of later appends Salvage passes, in case they are stale copies that lie before the one it seeks.
	// Without a limit, a search for a record that is lost would read all tails to their ends.
	staleBytesMax = 16 << 20
)

// Wanted describes the end of a log that is to be continued.
type Wanted struct {
	End       int64 // the offset at which the appends must begin
	Limit     int64 // no append may reach this offset
	LastEpoch int32 // of that log's record before End, or -1
	Follows   bool  // this replica's record before End is known to be of LastEpoch, or need not be
}

// Run is a run of intact appends.
type Run struct {
	Stored    []byte
	End       int64 // the offset after them
	LastEpoch int32
}

// Salvage returns appends of one tail that continue another log of the partition, or none. Two logs that have the same epoch at an
// offset are equal up to there, so the appends must begin in that epoch or follow a record of it. What cannot be read counts as missing.
// It blocks.
func (t *Tails) Salvage(w Wanted) Run {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := search{Wanted: w}
	for i := range t.files {
		f := &t.files[i]
		_ = t.scan(f, func(scan *ondisk.Scanner) error { return s.in(f, scan) })
		if len(s.run.Stored) > 0 {
			break
		}
	}
	return s.run
}

// search is one call of Salvage.
type search struct {
	Wanted
	passed int64 // the bytes of the appends beyond End that were of no use
	run    Run
}

// in searches one cut tail, and puts the appends that it finds into s.run. It notes its place in f, so that a later search for a higher
// offset resumes there.
func (s *search) in(f *tail, scan *ondisk.Scanner) error {
	if f.offset < s.End {
		scan.Position = f.position
	}

	below := true // no intact append has reached the record before End yet
	for scan.More() {
		e, stored, err := scan.Step()
		if err != nil {
			return err
		}
		if stored == nil {
			continue
		}

		below = below && e.End < s.End
		if below {
			f.position, f.offset = e.To, s.End-1
		} else if !s.take(&e, stored) {
			break
		}
	}
	return nil
}

// take adds an intact append to the run if it continues that, and reports whether the search of this tail goes on.
func (s *search) take(e *ondisk.Extent, stored []byte) (more bool) {
	run := &s.run
	epoch := e.Header.LeaderEpoch
	if len(run.Stored) == 0 {
		// The record before End shows whether this tail is of the same history as the log to be continued.
		if e.End <= s.End {
			s.Follows = s.Follows || (e.End == s.End && epoch == s.LastEpoch)
			return true
		}

		sameHistory := epoch == s.LastEpoch || (s.Follows && epoch > s.LastEpoch)
		if e.Base != s.End || !sameHistory {
			s.passed += int64(len(stored))
			return s.passed < staleBytesMax
		}
	} else if e.Base != run.End || epoch < run.LastEpoch {
		return false
	}
	if e.End > s.Limit {
		return false
	}

	run.Stored = append(run.Stored, stored...)
	run.End, run.LastEpoch = e.End, epoch
	return len(run.Stored) < salvageBytes
}
