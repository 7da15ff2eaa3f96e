package delivery

// Place is a fetch's place among those that wait for one share-partition. Its fields are guarded by that partition's mutex.
type Place struct {
	wake       func()
	prev, next *Place
	queued     bool
	woken      bool   // and has not looked since, so others may be owed their turn
	seen       uint64 // Partition.events at its last look
}

// Wait has wake called once when there may be records. That may be at once, or on any goroutine; wake must not block. The
// place must not move until Leave.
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

// Pass is for a fetch that ends, after Leave: if it was woken and has not looked, the next one is woken in its stead.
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

// lookedLocked notes that a fetch has taken what it wants.
func (p *Partition) lookedLocked(at *Place) {
	at.seen, at.woken = p.events, false
	p.wakeFirstLocked()
}

// wakeFirstLocked spares a fetch that has declined these records, or two such would wake each other without end.
func (p *Partition) wakeFirstLocked() {
	if p.first != nil && p.first.seen != p.events && p.availableLocked() {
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
