package session_test

import (
	"math/rand/v2"

	"millrace/mqtt/offline"
	"millrace/mqtt/stored"
)

// This file has the simulation's faults and promises that concern retention and the offline queue.

// chooseQueueLimits gives some histories limits that are reached, and a few no offline queue at all.
func chooseQueueLimits(rng *rand.Rand) offline.Limits {
	limits := offline.Limits{MessagesMax: []int{0, 3, 10, 1000, 1000, 1000}[rng.IntN(6)], BytesMax: roomyBytes, MemoryMax: roomyBytes}
	switch rng.IntN(5) {
	case 0:
		limits.BytesMax = 16 * 400 // A session has room for three copies.
	case 1:
		limits.MemoryMax = 1500 // There is room for one mailbox with a few messages, or for two empty ones.
	}
	return limits
}

func (s *simulation) queueFault() {
	d := s.devices[s.rng.IntN(len(s.devices))]
	switch n := s.rng.IntN(10); {
	case n < 4:
		if d.conn != nil {
			d.hangUp(true)
		}
		d.away = 5 + s.rng.IntN(30)
	case n == 4:
		s.overloaded = !s.overloaded
		s.note("the log of sessions is overloaded: %v", s.overloaded)
	case n == 5:
		s.note("the coordinator flushes")
		s.queue.Office.Flush(s.now, true, func(bool, int64) {})
	case n == 6 && s.clustered:
		s.note("the coordinator changes")
		s.elections++
		s.elect()
	case n == 7:
		s.deleteRecords(s.logs.Start+s.rng.Int64N(s.logs.End()-s.logs.Start+1), nil)
	default:
		s.deleteAfterRest()
	}
}

// deleteAfterRest deletes all messages once the coordinator has caught up, which is how retention usually works. The offline
// sessions that are within the limits of the queue must survive that.
func (s *simulation) deleteAfterRest() {
	s.note("the coordinator catches up")
	s.overloaded = false
	for range 2 * checkpointTicks {
		s.rest(0)
	}
	safe := map[uint64]bool{}
	for _, d := range s.devices {
		r, ok := s.logs.Session(d.String())
		inTable, _ := s.registry.Get(d.String())
		if !ok || r.Token != 0 || inTable.Token != 0 || min(s.queueLimits.BytesMax, s.queueLimits.MemoryMax) < roomyBytes {
			continue
		}
		// The count must not rely on the queue, so it includes the messages after the stored position.
		state, _ := stored.ParseState(r.Body)
		count := len(state.Deliveries)
		for _, p := range state.Positions {
			for _, m := range s.log[p.Offset:] {
				if m.qos > 0 && !m.will {
					count++
				}
			}
		}
		safe[r.Number] = count < s.queueLimits.MessagesMax
	}
	s.deleteRecords(s.logs.End(), safe)
}

// deleteRecords raises the log start offset. That may cost any existing session its messages, except for the safe ones.
func (s *simulation) deleteRecords(start int64, safe map[uint64]bool) {
	if start == s.logs.Start {
		return
	}
	s.note("retention deletes the messages below %d", start)
	s.logs.Start = start
	for number := uint64(1); number <= s.tokens; number++ {
		if !safe[number] {
			s.endangered[number] = true
		}
	}
}

func (s *simulation) checkAbandon(id string, number uint64) {
	s.require(s.endangered[number], "a session within the queue's limits does not end for lost messages: %s", id)
	s.abandoned[number] = true
}

func (s *simulation) checkCommit() {
	_, _, missing := s.logs.Copies()
	s.require(len(missing) == 0, "a stored session refers only to copies that exist: %d", missing)
}

// checkDelivered checks that a device has got every message below an offset that its session is owed. Only a session that
// ends with its connection may skip deleted messages. A persistent one that has lost any must have ended instead.
func (s *simulation) checkDelivered(d *device, below int) {
	for ; d.from >= 0 && d.checked < below; d.checked++ {
		m, offset := s.log[d.checked], d.checked
		owed := offset >= d.from && m.qos > 0 && !m.will
		mayBeSkipped := d.expiry == 0 && int64(offset) < s.logs.Start
		s.require(!owed || d.got[offset] || mayBeSkipped, "no acknowledged message is lost while its session lasts: %s, %s", d, m.payload)
	}
}

func (s *simulation) checkCopiesAreFreed() {
	used, unused, _ := s.logs.Copies()
	s.require(len(unused) == 0, "copies that no session needs are deleted: %d", unused)
	s.require(len(used) > 0 || s.queue.Office.Bytes() == 0, "deleted copies do not count against the limit")
}
