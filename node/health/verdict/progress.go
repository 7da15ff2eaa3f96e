package verdict

import (
	"time"

	"millrace/node/replica"
)

// An operation also takes long when it merely queues behind others. What tells such a disk from a sick one is not its speed but
// that it never rests: one that hangs completes nothing, and one that stalls completes its work in bursts, or next to none.

// stepBytes is the least that counts as progress. A disk on which every operation takes seconds still completes some small ones.
const stepBytes = 256 << 10

// readStallsMax is the multiple of Stall after which progress no longer excuses a read. A read is small, so others have overtaken it.
const readStallsMax = 10

// Sample is what was seen of a disk at one time.
type Sample struct {
	Read, Write Work
	// Fast means that the disk has moved so much since its oldest pending operation began that its pauses do not matter.
	Fast bool
}

// Work is one direction of a disk's traffic.
type Work struct {
	Delay time.Duration // the age of the oldest pending operation
	Bytes int64         // completed so far
	// Cached means that Bytes includes what has only reached the page cache, which a disk that hangs does not prevent.
	Cached bool
}

// progress follows the bytes that a disk completes.
type progress struct {
	read, write direction
	stepBytes   int64 // completed at the last step
	steppedAt   time.Duration
	runSince    time.Duration // the first of the steps that have followed each other without a pause
	busyAt      time.Duration // the last step of a run that was no mere burst
}

type direction struct {
	bytes   int64
	movedAt time.Duration
}

// observe returns for how long an operation has been pending without the excuse that the disk was busy.
func (p *progress) observe(now time.Duration, s Sample, stall replica.Stall) time.Duration {
	bytes := s.Read.Bytes + s.Write.Bytes
	stepped := bytes-p.stepBytes >= stepBytes //rule: a trickle is no progress; off: true
	countersReset := bytes < p.stepBytes
	if stepped || countersReset {
		if now-p.steppedAt > stall.Slow()+SampleEvery/2 {
			p.runSince = now //rule: bursts are no progress
		}
		p.stepBytes = bytes
		p.steppedAt = now
		if now-p.runSince > stall.Slow()-SampleEvery/2 {
			p.busyAt = now //rule: a busy disk is not stalled
		}
	}

	waited := max(p.read.waited(now, s.Read, p.busyAt, stall), p.write.waited(now, s.Write, p.busyAt, stall))
	if s.Read.Delay > readStallsMax*time.Duration(stall) { //rule: an overtaken read hangs; off: false
		return s.Read.Delay
	}
	return waited
}

// waited lets the traffic of the other direction excuse this one for one Stall only: a frozen file system still reads.
func (d *direction) waited(now time.Duration, w Work, busyAt time.Duration, stall replica.Stall) time.Duration {
	moved := w.Bytes != d.bytes //rule: reads excuse no write for long; off: true
	reachedDisk := !w.Cached    //rule: the page cache is no progress; off: true
	if moved && reachedDisk {
		d.movedAt = now
	}
	d.bytes = w.Bytes

	began := now - w.Delay
	excusedUntil := min(busyAt, max(began, d.movedAt)+time.Duration(stall))
	return now - max(began, excusedUntil)
}
