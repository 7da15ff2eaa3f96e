package inspect

import (
	"time"

	"millrace/engine/ondisk"
)

// A running broker may overwrite padding while it is being read, so invalid bytes there count as damage only if they are still
// invalid after a few retries.
const (
	rereadsMax  = 3
	rereadPause = 10 * time.Millisecond
)

// unverified decides whether the next length bytes, which do not verify, are an unfinished write or damage. If it cannot tell yet,
// it pauses and leaves the position unchanged, so that the next step reads them again.
func (w *segmentWalk) unverified(length int64, cause error) error {
	s := w.info
	end := s.Bytes + length
	inUnrecordedTail := w.last && s.Bytes >= w.recorded
	inPadding := ondisk.MayBePadding(min(end, s.FileBytes)-1, s.FileBytes)
	if !inUnrecordedTail || !inPadding || w.rereads == rereadsMax {
		return w.broken(cause)
	}

	w.done = end > s.FileBytes || ondisk.EndsInPadding(w.file, s.Bytes, end, s.FileBytes)
	if !w.done {
		w.rereads++
		time.Sleep(rereadPause)
	}
	return nil
}
