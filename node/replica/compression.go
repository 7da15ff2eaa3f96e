package replica

import "time"

const (
	// gainMin is the part of its bytes that a sample must save.
	gainMin = 0.1
	// pauseSamplesMax is the longest pause after a sample without gain, as a multiple of the sample. Only so small a part of data that
	// does not shrink goes through the encoder.
	pauseSamplesMax = 128

	// loadInterval is the time over which a link's use of the CPU is judged.
	loadInterval = 250 * time.Millisecond
	// A link rests once it spends busyFraction of its time compressing, or lateFraction while an in-sync follower is late. The time is the
	// clock's, so it includes waiting for a CPU.
	busyFraction = 0.75
	lateFraction = 0.1
	restTime     = 5 * time.Second
	// A rest that moves less than slowerRatio of the bytes per second has not helped. It ends, and the next waits for insistTime.
	// While the follower is late, the producers do not limit the rate, so a smaller drop counts.
	slowerRatio     = 2.0 / 3
	lateSlowerRatio = 0.95
	insistTime      = 2 * time.Second
)

// Skip is the reason why a frame is not compressed.
type Skip uint8

// The reasons.
const (
	NoSkip Skip = iota
	SkipNoGain
	SkipNoCPU
	SkipNoMemory
	SkipTooLarge
	Skips // their number
)

// String returns the reason's name in metrics.
func (s Skip) String() string {
	return [...]string{"none", "no_gain", "no_cpu", "no_memory", "too_large"}[s]
}

// SentFrame describes a leader's frame.
type SentFrame struct {
	Bytes      int
	Compressed bool
	WireBytes  int           // if it was compressed
	Took       time.Duration // to compress it
	// Late is set if it had records for an in-sync follower that may soon leave the ISR.
	Late bool
}

// Compression decides which frames of a link are worth compressing. The link pauses while its data does not shrink, and rests while
// the CPU rather than the network holds its follower back. With only SampleBytes set, it begins by compressing.
type Compression struct {
	SampleBytes int // how much is compressed before the gain is judged

	sampled, sampledWire int
	pauseSamples         int // the length of the last pause, which doubles while no sample gains
	pauseBytes           int // what remains of the pause

	interval    load
	restUntil   time.Duration
	rateAtRest  float64       // the bytes per second in the interval before the rest
	insistUntil time.Duration // no rest begins for busyFraction before
	insistLate  bool          // nor for lateFraction
}

// load is what a link has done since a time.
type load struct {
	since time.Duration
	bytes int
	took  time.Duration
	late  bool
}

// Skip returns why the next frame should go uncompressed, or NoSkip.
func (c *Compression) Skip(now time.Duration) Skip {
	switch {
	case now < c.restUntil:
		return SkipNoCPU
	case c.pauseBytes > 0:
		return SkipNoGain
	}
	return NoSkip
}

// Observe notes each frame once it is sent, whether compressed or not.
func (c *Compression) Observe(now time.Duration, frame SentFrame) {
	c.observeGain(frame)

	c.interval.bytes += frame.Bytes
	c.interval.took += frame.Took
	c.interval.late = c.interval.late || frame.Late
	if now-c.interval.since >= loadInterval {
		c.judgeLoad(now)
		c.interval = load{since: now}
	}
}

func (c *Compression) observeGain(frame SentFrame) {
	if !frame.Compressed {
		c.pauseBytes = max(c.pauseBytes-frame.Bytes, 0)
		return
	}
	c.sampled += frame.Bytes
	c.sampledWire += frame.WireBytes
	if c.sampled < c.SampleBytes {
		return
	}

	// The first pause is short, so that one image among text costs little of the saving.
	if float64(c.sampledWire) > (1-gainMin)*float64(c.sampled) {
		c.pauseSamples = min(max(2*c.pauseSamples, 1), pauseSamplesMax)
	} else {
		c.pauseSamples = 0
	}
	c.pauseBytes = c.pauseSamples * c.sampled
	c.sampled, c.sampledWire = 0, 0
}

// judgeLoad begins or ends a rest. A leader cannot see whether a late follower lacks CPU or bandwidth, and a rest would harm one that
// lacks bandwidth. So it tries, and compares the rates.
func (c *Compression) judgeLoad(now time.Duration) {
	elapsed := (now - c.interval.since).Seconds()
	rate := float64(c.interval.bytes) / elapsed
	if now < c.restUntil {
		slower := slowerRatio
		if c.interval.late {
			slower = lateSlowerRatio
		}
		if rate < slower*c.rateAtRest {
			c.restUntil = now
			c.insistUntil = now + insistTime
			c.insistLate = c.interval.late // Otherwise the producers may only have slowed down.
		}
		return
	}

	fraction := c.interval.took.Seconds() / elapsed
	insists := now < c.insistUntil
	busy := fraction >= busyFraction && !insists
	late := c.interval.late && fraction >= lateFraction && !(insists && c.insistLate)
	if busy || late {
		c.restUntil = now + restTime
		c.rateAtRest = rate
	}
}
