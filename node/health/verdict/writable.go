package verdict

import "time"

const (
	// A directory returns once it has taken writes for holdMin. Each relapse within relapseWindow doubles that, up to holdMax.
	holdMin       = 3 * time.Second
	holdMax       = 30 * time.Second
	relapseWindow = time.Minute

	// So many samples with a shortage, each within strikeWindow of the last, count for more than a check that passes.
	strikesMax   = 3
	strikeWindow = 6 * time.Second
)

// Writes is the state of a data directory that may refuse writes at once. Unlike a stall, that needs no comparison with the peers:
// a replica that cannot write is of no use to its ISR, however they fare. The zero value is writable.
type Writes struct {
	// Unwritable is set from a refusal that a check has confirmed until the checks have passed for a while.
	Unwritable bool

	unchecked    bool // a refusal awaits its check
	strikes      int
	refusedAt    time.Duration
	hold         time.Duration
	relapseUntil time.Duration
}

// Refused takes the news that a write was refused since the last sample. shortage means that the cause is a lack of something that
// all files need. Any other may lie in one file, so only a check can hold it against the directory.
func (w *Writes) Refused(now time.Duration, shortage bool) {
	w.unchecked = true
	if !shortage { //rule: one bad file fails no directory; off: false
		return
	}

	if now-w.refusedAt > strikeWindow {
		w.strikes = 0
	}
	w.strikes++
	w.refusedAt = now
	if w.strikes >= strikesMax { //rule: lasting shortages outweigh a check; off: false
		w.fail(now)
	}
}

// NeedsCheck reports whether a check should begin. An unwritable directory gets no appends that could show its recovery.
func (w *Writes) NeedsCheck() bool { return w.unchecked || w.Unwritable }

// Checked takes the outcome of a check.
func (w *Writes) Checked(now time.Duration, passed bool) {
	w.unchecked = false
	if !passed {
		w.fail(now)
		return
	}
	if !w.Unwritable {
		return
	}

	if now-w.refusedAt >= w.hold { //rule: a directory proves itself writable; off: true
		w.Unwritable = false
		w.strikes = 0
		w.relapseUntil = now + relapseWindow
	}
}

func (w *Writes) fail(now time.Duration) {
	w.refusedAt = now
	if w.Unwritable {
		return
	}
	w.Unwritable = true
	if now < w.relapseUntil { //rule: a relapse delays the return; off: false
		w.hold = min(2*w.hold, holdMax)
	} else {
		w.hold = holdMin
	}
}
