package kernel

import "time"

// FairLink is one direction of a host's link, with a queue for each connection as under Linux's fq_codel. A turn carries up to
// SlowSegmentBytes, so a small message waits for no more than that of each other connection.
type FairLink struct {
	BytesPerSecond int           // 0 means no limit.
	Busy           time.Duration // how long it has been sending

	idleAt time.Duration
}

// carry gives some bytes the next turn, and returns when they have passed.
func (l *FairLink) carry(bytes int) time.Duration {
	if l.BytesPerSecond == 0 {
		return 0
	}

	takes := time.Duration(bytes) * time.Second / time.Duration(l.BytesPerSecond)
	l.Busy += takes
	l.idleAt = max(l.idleAt, Now()) + takes
	return l.idleAt
}

// takeTurn queues the socket's next segments on the fair links of their route.
func (s *socket) takeTurn() {
	count, bytes := 1, len(s.output[0].data)
	for count < len(s.output) && bytes+len(s.output[count].data) <= SlowSegmentBytes {
		bytes += len(s.output[count].data)
		count++
	}

	passed := max(s.host.Out.carry(bytes), s.peer.host.In.carry(bytes))
	for i := range count {
		s.output[i].hadTurn = true
		s.output[i].arrives = max(s.output[i].arrives, passed)
	}
}
