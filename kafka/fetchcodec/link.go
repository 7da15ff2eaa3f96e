package fetchcodec

import "time"

const (
	// A link is the limit once it was sending for sendingFraction of at least noticeTime. A full window at the peer may mean a slow link
	// behind a proxy, or only a slow consumer. It counts too if both together take blockedFraction of a whole judgeTime.
	noticeTime      = 50 * time.Millisecond
	judgeTime       = time.Second
	sendingFraction = 0.5
	blockedFraction = 0.75
	// fastRate, in bytes a second, is a rate that compression is unlikely to beat.
	fastRate = 400e6

	// rateSlack is by how much the kernel may overrate a link that lets bursts pass.
	rateSlack = 3

	// Compression has proved slower once the consumer is lagMax behind where it would be without it. Up to leadMax that it has gained
	// before counts against that, so a passing shortage of CPU changes nothing.
	lagMax  = 500 * time.Millisecond
	leadMax = 10 * time.Second
	// After compression has proved slower, the next attempt waits for pauseMin, and each later one twice as long.
	pauseMin = 4 * time.Second
	pauseMax = 10 * time.Minute
	// recheckTime is how long compression goes on without a sign that the link still needs it.
	recheckTime = 10 * time.Minute
	// idleTime without traffic makes an interval say nothing about rates.
	idleTime = 2 * time.Second
)

// Traffic holds a connection's counters from the kernel. A kernel that has none leaves them 0, and its links are never slow.
type Traffic struct {
	Bytes   int64         // that the peer has acknowledged
	Busy    time.Duration // for which some bytes were not
	Blocked time.Duration // the part of Busy for which the peer's window was full
	Rate    int64         // the bytes a second at which the path has lately delivered, while there were some to send
}

// Link finds out whether the network is what limits one connection's replay. The zero value takes it to be fast.
//
// A link that is relieved by compression no longer looks slow, so that alone never ends it. Compression ends if records then arrive more
// slowly than they did without it.
type Link struct {
	slow       bool
	plainRate  float64       // the content a second before compression began
	lead       time.Duration // that compression has given the consumer since
	confirmed  time.Duration // when the link was last found to be the limit
	pause      time.Duration
	pauseUntil time.Duration

	started  bool
	last     Traffic
	lastAt   time.Duration
	interval interval
}

// interval is what a link has done since it was last judged.
type interval struct {
	elapsed, sending, blocked time.Duration
	bytes, content            int64
}

// Slow reports whether the consumer gets its records sooner if they are compressed.
func (l *Link) Slow() bool { return l.slow }

// Observe notes a response with history that could go either way, before it is sent. content is the uncompressed size of that history.
func (l *Link) Observe(now time.Duration, t Traffic, content int) {
	elapsed := now - l.lastAt
	bytes := t.Bytes - l.last.Bytes
	busy := t.Busy - l.last.Busy
	blocked := t.Blocked - l.last.Blocked
	sending := busy - blocked
	if t.Rate > 0 { // A connection is also busy while the peer delays its last acknowledgement.
		sending = min(sending, seconds(rateSlack*float64(bytes)/float64(t.Rate)))
	}

	resumes := !l.started || elapsed-busy > idleTime
	l.started = true
	l.last = t
	l.lastAt = now
	if resumes {
		l.interval = interval{}
	} else {
		l.interval.elapsed += elapsed
		l.interval.sending += sending
		l.interval.blocked += blocked
		l.interval.bytes += bytes
		l.judge(now)
	}
	l.interval.content += int64(content)
}

func (l *Link) judge(now time.Duration) {
	i := &l.interval
	if i.elapsed < noticeTime {
		return
	}

	elapsed := i.elapsed.Seconds()
	rate := float64(i.content) / elapsed
	whole := i.elapsed >= judgeTime
	sends := i.sending.Seconds() >= sendingFraction*elapsed
	occupied := (i.sending + i.blocked).Seconds()
	blocks := whole && occupied >= blockedFraction*elapsed

	if l.slow && whole {
		gained := seconds(float64(i.content)/l.plainRate) - i.elapsed
		if rate*occupied > float64(i.bytes) { // Records arrive faster than the link carries bytes, so it is the link that has slowed.
			gained = max(gained, 0)
		}
		l.lead = min(l.lead+gained, leadMax)
	}

	switch {
	case !l.slow && (sends || blocks) && rate < fastRate && now >= l.pauseUntil:
		l.slow = true
		l.plainRate = max(rate, 1)
		l.lead = 0
		l.confirmed = now
	case !whole:
		return
	case !l.slow:
	case l.lead < -lagMax:
		l.slow = false
		l.pause = min(max(2*l.pause, pauseMin), pauseMax)
		l.pauseUntil = now + l.pause
	case sends:
		l.confirmed = now
	case now-l.confirmed >= recheckTime:
		l.slow = false
	}
	*i = interval{}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
