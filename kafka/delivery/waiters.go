package delivery

// Place is a fetch's entry in the queue of waiters of one share-partition. Its fields are guarded by that partition's mutex.
type Place struct {
	wake       func()
	prev, next *Place
	queued     bool
	woken      bool   // Woken, but has not checked for records yet; it must pass the wakeup on.
	seen       uint64 // Partition.events when it last checked for records.
}

// Wait arranges for wake to be called once when records may be available. wake may run at once or on any goroutine, and must
// not block. The Place must not be moved until Leave.
func (p *Partition) Wait(at *Place, wake func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dropped || at.seen != p.events && p.availableLocked() {
		wake()
		return
	}
	at.wake, at.prev, at.queued = wake, p.last, true
	if p.last == nil {
		p.first = at
	} else {
		p.last.next = at
	}
	p.last = at
}

// Leave ends a Wait, if there is one.
func (p *Partition) Leave(at *Place) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unlinkLocked(at)
}

// Pass is called after Leave when a fetch ends. If the fetch was woken but did not check for records, the next waiter is woken
// instead.
func (p *Partition) Pass(at *Place) {
	if at.woken {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.lookedLocked(at)
	}
}

func (p *Partition) unlinkLocked(at *Place) {
	if !at.queued {
		return
	}
	if at.prev == nil {
		p.first = at.next
	} else {
		at.prev.next = at.next
	}
	if at.next == nil {
		p.last = at.prev
	} else {
		at.next.prev = at.prev
	}
	at.prev, at.next, at.queued = nil, nil, false
}

func (p *Partition) wakeLocked(at *Place) {
	p.unlinkLocked(at)
	at.woken = true
	at.wake()
}

// signalLocked notes that records may have become available.
func (p *Partition) signalLocked() {
	p.events++
	p.wakeFirstLocked()
}

// lookedLocked records that a fetch has checked for records, and wakes the next waiter if some are left.
func (p *Partition) lookedLocked(at *Place) {
	at.seen, at.woken = p.events, false
	p.wakeFirstLocked()
}

// wakeFirstLocked wakes the first waiter if records are available. It skips a waiter that has already declined these records,
// since two such waiters would wake each other forever.
func (p *Partition) wakeFirstLocked() {
	if p.first != nil &&
		p.first.seen != p.events && //rule: wake-up: records wake a share consumer; off: false
		p.availableLocked() {
		p.wakeLocked(p.first)
	}
}

func (p *Partition) availableLocked() bool {
	if p.window == nil {
		return false
	}
	_, count := p.window.Next(p.limitLocked(p.logState()))
	return count > 0
}
