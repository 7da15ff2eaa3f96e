package iosched

import "time"

// Group commits and background work take turns on a disk that is too slow for both at once. A commit passes through the device's queue
// several times, and would wait for a window of reads in each. So a long commit has the disk to itself. A rest may follow, in which
// background work has it, and the next commit gathers more bytes for each file. A commit that takes less than windowTime affects nobody.
//
// Commits saturate the disk once they leave no room for a full rest in commitCycle. Background work then gets no first window beside
// the next commit, and has that time in the rest instead. Producers need it to send what they have held back for an acknowledgement:
// if that misses a commit, it waits for two.

// commitCycle is the time of a commit and its rest. A commit that needs nearly all of it leaves background work only its least share.
const commitCycle = 100 * time.Millisecond

// BeginCommit notes the start of a group commit, and reports whether commits saturate the disk. EndCommit must follow.
func (q *Queue[T]) BeginCommit(now time.Duration) (saturated bool) {
	if q.commits == 0 {
		q.committingSince = now
	}
	q.commits++
	return q.saturated
}

// EndCommit notes the end of a group commit, and returns the longest rest that may follow it.
func (q *Queue[T]) EndCommit(began, now time.Duration) (restMax time.Duration) {
	q.commits--

	// Commits that overlap must not exclude background work for good.
	q.committingSince = now
	q.saturated = false

	took := now - began
	if took <= windowTime || took >= Patience {
		return 0
	}

	full := (took - windowTime) * 2 / 3
	if took+full <= commitCycle {
		return full
	}

	least := took / (backgroundShare - 1)
	if q.commits == 0 {
		q.saturated = true
		least += windowTime
	}
	return max(commitCycle-took, least)
}

// commitExcludes reports whether background work has to wait for a commit. It does not wait for one that hangs.
func (q *Queue[T]) commitExcludes(now time.Duration) bool {
	age := now - q.committingSince
	return q.commits > 0 && (q.saturated || age > windowTime) && age < Patience
}

// BackgroundBusy reports whether background work would use a rest: it waits, or has just had a turn.
func (q *Queue[T]) BackgroundBusy(now time.Duration) bool {
	return q.waiting[Background].Len() > 0 || now < q.backgroundUntil
}
