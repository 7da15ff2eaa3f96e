//go:build invariants

package kafka

import (
	"errors"
	"fmt"
)

// The simulation calls these methods on every object that an idle broker can reach (sim/heap). Nothing else runs meanwhile.

// CheckAtRest reports a loop whose counts have drifted from what it holds. It would stop pooling or polling after a long run.
func (l *loop) CheckAtRest() error {
	pooled := 0
	for _, p := range l.freeProduces {
		pooled += p.holds()
	}
	for _, f := range l.freeFetches {
		pooled += f.holds()
	}
	for _, p := range l.freeParkings {
		pooled += len(p.watches) * parkedBytes
	}
	for _, f := range l.shares.free {
		pooled += f.holds()
	}
	if pooled != l.freeBytes {
		return fmt.Errorf("pooled requests of %d bytes are counted as %d", pooled, l.freeBytes)
	}
	if next, waits := l.polls.Next(); waits && (l.timerAt == 0 || l.timerAt > next) {
		return errors.New("its timer would miss a deadline")
	} else if !waits && l.pollSlots.Total()+l.parkedSlots != 0 {
		return fmt.Errorf("no request waits, and %d partitions are counted as polled", l.pollSlots.Total()+l.parkedSlots)
	}
	return nil
}

// CheckAtRest reports a count that has drifted, and would let responses exceed their budget.
func (s *Server) CheckAtRest() error {
	if unread := s.unreadBytes.Load(); unread != 0 {
		return fmt.Errorf("no response is being sent, and %d bytes of payloads are counted as unread", unread)
	}
	return nil
}

// CheckAtRest reports a connection that is busy, or should have been forgotten.
func (c *conn) CheckAtRest() error {
	if c.net.Closed() {
		return errors.New("a connection is closed, and stays in memory")
	}
	if c.parking != nil || c.fetching || c.alone < 0 || c.open == 0 && (c.alone > 0 || c.lastOverlapping != nil) {
		return errors.New("a connection has parked partitions, or waits for a worker")
	}
	return nil
}
