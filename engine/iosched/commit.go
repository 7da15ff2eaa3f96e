package iosched

import "time"

// Group commits and background work take turns on a disk that is too slow for both at once. A commit passes through the device's queue
// several times, and would wait for a window of reads in each. So a long commit has the disk to itself. A rest may follow, in which
// background work has it, and the next commit gathers more bytes for each file. A commit that takes less than windowTime affects nobody.

// commitCycle is the time of a commit and its rest. A commit that needs nearly all of it leaves background work only its least share.
const commitCycle = 100 * time.Millisecond

// BeginCommit notes the start of a group commit. EndCommit must follow.
func (q *Queue[T]) BeginCommit(now time.Duration) {
	if q.commits == 0 {
		q.committingSince = now
	}
	q.commits++
}

// EndCommit notes the end of a group commit, and returns the longest rest that may follow it.
func (q *Queue[T]) EndCommit(began, now time.Duration) (restMax time.Duration) {
	q.commits--
	q.committingSince = now // Commits that overlap must not exclude background work for good.

	took := now - began
	if took <= windowTime || took >= Patience {
		return 0
	}
	return min((took-windowTime)*2/3, max(commitCycle-took, took/(backgroundShare-1)))
}

// commitExcludes reports whether background work has to wait for a commit. It does not wait for one that hangs.
func (q *Queue[T]) commitExcludes(now time.Duration) bool {
	age := now - q.committingSince
	return q.commits > 0 && age > windowTime && age < Patience
}

// BackgroundBusy reports whether background work would use a rest: it waits, or has just had a turn.
func (q *Queue[T]) BackgroundBusy(now time.Duration) bool {
	return q.waiting[Background].Len() > 0 || now < q.backgroundUntil
}
