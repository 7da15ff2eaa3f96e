package iosched

import "time"

const (
	// paceFactor is how many times as long as its work a paced job takes.
	paceFactor = 4
	// A rest that is shorter than restMin adds to the next one. restMax keeps one stall of the disk from stopping all jobs for long.
	restMin = 5 * time.Millisecond
	restMax = 250 * time.Millisecond

	// A batch of fsyncs is to take about windowTime. Fewer than batchMin would share too few flushes of a slow device.
	batchMin = 8
	// BatchMax is the size of a batch that need not be paced.
	BatchMax = 256
)

// Pace spreads the fsyncs of all background jobs of a disk over time. The zero value is ready.
type Pace struct {
	restUntil time.Duration
	perFile   time.Duration // the average time of a batch, divided by its size
}

// Step books work that began and ended at the given times, and returns how long its job is to rest. Jobs that work at once rest for
// longer, but later steps of others never prolong a rest.
func (p *Pace) Step(began, ended time.Duration) (rest time.Duration) {
	paced := paceFactor * (ended - began)
	p.restUntil = min(max(p.restUntil, began)+paced, ended+restMax)

	rest = p.restUntil - ended
	if rest < restMin {
		return 0
	}
	return rest
}

// Measure notes how long a batch of fsyncs took.
func (p *Pace) Measure(files int, took time.Duration) {
	if files < batchMin {
		return // The time is mostly the fixed cost of a batch.
	}

	average := p.fileTime()
	sample := took / time.Duration(files)
	p.perFile = max(average+(sample-average)/4, 1) // A 0 would mean that nothing was measured.
}

// Batch returns how many files to fsync in one step.
func (p *Pace) Batch() int { return min(max(int(windowTime/p.fileTime()), batchMin), BatchMax) }

// Duration estimates how long it takes to fsync so many files, with the rests.
func (p *Pace) Duration(files int) time.Duration {
	return paceFactor * time.Duration(files) * p.fileTime()
}

// fileTime returns the time of one file's fsync. Before any measurement it assumes a disk that gets the smallest batch.
func (p *Pace) fileTime() time.Duration {
	if p.perFile == 0 {
		return windowTime / batchMin
	}
	return p.perFile
}

// Hurry shortens a rest so that a job with so many more steps meets its deadline at an even pace. One that rested in full would have to
// do the remainder in a burst. Half of the time that is left is kept for the steps themselves.
func Hurry(rest, left time.Duration, steps int) time.Duration {
	return max(min(rest, left/time.Duration(2*max(steps, 1))), 0)
}
