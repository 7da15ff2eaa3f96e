package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/internal/escape"
)

// noteDelay is how long no record may arrive before the command explains the wait.
const noteDelay = 2 * time.Second

func (s *sharing) notef(format string, args ...any) {
	escape.Fprintf(s.notes, "millrace: share group %s %s\n", escape.Label(s.flags.id), fmt.Sprintf(format, args...))
}

// noteWait explains, once, why no records arrive although some are unfinished.
func (s *sharing) noteWait(rows []groupLagRow) {
	if s.toldOfWait || time.Since(s.lastTaken) < noteDelay {
		return
	}
	var retrying, locked int64
	for _, r := range rows {
		if _, unfinished := s.ends[r.Partition]; unfinished && r.Topic == s.topic && r.Queue != nil {
			retrying, locked = retrying+r.Queue.Retrying, locked+r.Queue.Locked
		}
	}
	s.toldOfWait = retrying+locked > 0
	if s.toldOfWait {
		s.notef("has %s awaiting a retry (see millrace.share.retry.backoff.ms) and %d with other members; waiting for them",
			base.Count(retrying, "record"), locked)
	}
}

// noteLetters warns, once, about dead letters that cannot be written. It reports whether any are still pending without an
// error.
func (s *sharing) noteLetters(ctx context.Context) (open bool) {
	if s.toldOfLetters {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	rows, _ := describeQueues(ctx, s.adm, s.flags.id) // the records are acknowledged regardless
	if f, ok := deadLetterFinding(escape.Label(s.flags.id), rows); ok {
		escape.Fprintf(s.notes, "millrace: share group %s: %s\n", escape.Label(s.flags.id), f.Says)
		s.toldOfLetters = true
		return false
	}
	for _, r := range rows {
		open = open || r.Topic == s.topic && r.Queue != nil && r.Queue.DeadLetters > 0
	}
	return open
}

// noteOutcome explains, at the end of the run, what happens to the released or rejected records.
func (s *sharing) noteOutcome(ctx context.Context) {
	switch s.flags.status {
	case kgo.AckRelease:
		s.notef("got %s back, one batch of each partition at most; "+
			"that counts as a delivery, and a record is given up at share.delivery.count.limit",
			base.Count(s.taken, "record"))
	case kgo.AckReject:
		// The broker writes dead letters after it has confirmed the rejection.
		for began := time.Now(); s.noteLetters(ctx) && time.Since(began) < s.timeout; {
			time.Sleep(pollInterval / 10)
		}
	}
}
