package kafka

import (
	"time"

	"millrace/engine"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/auth"
)

// A busy fetch session parks its idle partitions: they get no slots, so a request costs only as much as its active ones. A parked
// partition wakes when its shard changes or the client names it. All wake when the fetchTerms change, and after parkTime, because no
// event signals that a lease expired.
const (
	parkTime      = time.Second
	parkedBytes   = 128 // The approximate memory of a parkedPartition.
	parkedRepeats = 2   // A client that names a parked partition leaves its watch behind; parking stops at this many per partition.
)

// fetchTerms is what a partition's answer depends on, besides its shard and its entry in the session.
type fetchTerms struct {
	image         *cluster.Image
	settings      *config.Resolver
	rights        auth.Stamp
	rack          string
	version       int16
	readCommitted bool
	waits         bool // A request that does not wait must see a change whose notification is still on its way.
}

// currentTerms returns the terms that apply to f now. Partitions stay parked only while these do not change.
func (f *fetchRequest) currentTerms() fetchTerms {
	n := f.loop.server.node
	t := fetchTerms{
		image:         n.Image(),
		settings:      n.Settings(),
		rack:          f.rack,
		version:       f.e.version,
		readCommitted: f.readCommitted,
		waits:         f.maxWait > 0 && f.minBytes > 0,
	}
	if session := f.e.conn.session; session != nil {
		t.rights = session.Stamp()
	}
	return t
}

// parking watches the parked partitions of one session for one connection. It is pooled per loop.
type parking struct {
	conn    *conn
	session *fetchsession.Session
	terms   fetchTerms
	expiry  purgatory.Wait[*engine.Shard]
	watches []*parkedPartition // watches[:live] are in use, and the others are free.
	live    int
}

// parkedPartition is the watch of one partition.
type parkedPartition struct {
	parking   *parking //timer: parked shard
	partition *fetchsession.Partition
	index     int // in parking.watches
	wait      purgatory.Wait[*engine.Shard]
}

// park parks the partitions in which f has found nothing to read. The response to f is complete. Only a response with records parks
// any, since only that shows a busy session. A connection parks for one session and one set of terms at a time.
func (l *loop) park(f *fetchRequest) {
	c := f.e.conn
	if f.session == nil || f.wide || f.bytes == 0 || !f.terms.waits || !f.thresholds().Parks {
		return
	}
	if c.net.Closed() || l.parkedSlots+len(f.slots) > pollSlotsMax {
		return
	}
	p := c.parking
	if p != nil && (p.session != f.session || p.terms != f.terms) {
		return
	}

	f.session.Lock()
	defer f.session.Unlock()
	superseded := !f.session.Latest(f.sessionEpoch)
	tooManyWatches := p != nil && p.live > parkedRepeats*f.session.Len()
	if superseded || tooManyWatches {
		return
	}

	for i := range f.slots {
		s := &f.slots[i]
		if !s.serves() || s.recordBytes > 0 || s.offset < s.upTo {
			continue
		}
		if p == nil {
			p = l.newParking(f)
		}
		p.watch(s)
		if !s.changed() { // A change before the watch causes no notification.
			s.known.AtLeader = s.atLeader
			l.quiet = append(l.quiet, s.known)
		}
	}

	if len(l.quiet) > 0 {
		f.session.Park(p, l.quiet)
		clear(l.quiet)
		l.quiet = l.quiet[:0]
	}
}

// addWoken gives f a slot for each partition that has woken since it began. It returns false if a later request has taken over
// the session, in which case f must not wait. If the terms have changed, it first wakes all partitions.
func (l *loop) addWoken(f *fetchRequest) bool {
	if p := f.e.conn.parking; p != nil && p.session == f.session && p.terms != f.currentTerms() {
		p.end()
	}

	f.session.Lock()
	defer f.session.Unlock()
	if !f.session.Latest(f.sessionEpoch) {
		return false
	}
	f.takeActive(true /* woken */)
	return true
}

// newParking gives f's connection an empty parking that ends after parkTime.
func (l *loop) newParking(f *fetchRequest) (p *parking) {
	if n := len(l.freeParkings) - 1; n >= 0 {
		p = l.freeParkings[n]
		l.freeParkings = l.freeParkings[:n]
		l.freeBytes -= len(p.watches) * parkedBytes
	} else {
		p = new(parking)
	}

	p.conn = f.e.conn
	p.session = f.session
	p.terms = f.terms
	p.conn.parking = p

	p.expiry.Owner = p
	l.polls.Add(&p.expiry, l.now()+int64(parkTime), nil)
	l.armTimer()
	return p
}

// watch makes the next change of the shard of s wake its partition.
func (p *parking) watch(s *fetchSlot) {
	if p.live == len(p.watches) {
		p.watches = append(p.watches, &parkedPartition{parking: p, index: p.live})
	}
	l := p.conn.loop
	w := p.watches[p.live]
	p.live++
	l.parkedSlots++

	w.partition = s.known //timer: parking begins
	w.wait.Owner = w
	s.found.Shard.Watch(l.inbox.Index) //rule: wake-up: records wake a parked partition
	l.polls.Add(&w.wait, purgatory.Never, []*engine.Shard{s.found.Shard})
}

// wake makes the partition active and frees the watch.
func (w *parkedPartition) wake() {
	session := w.parking.session
	session.Lock()
	session.Wake(w.partition)
	session.Unlock()
	w.free()
}

// free ends the watch, and keeps it for reuse.
func (w *parkedPartition) free() {
	p := w.parking
	p.conn.loop.polls.Remove(&w.wait)
	p.conn.loop.parkedSlots--
	w.partition = nil

	// Swapping with the last live watch keeps the live ones together.
	p.live--
	last := p.watches[p.live]
	p.watches[w.index], p.watches[p.live] = last, w
	last.index = w.index
	w.index = p.live
}

// end wakes all partitions, and retries the connection's long polls so that they watch those themselves. p returns to the loop's pool.
func (p *parking) end() {
	c := p.conn
	l := c.loop

	p.session.Lock()
	// Another connection may have taken over the session.
	if p.session.WatchedBy(p) {
		p.session.WakeAll()
	}
	p.session.Unlock()

	for p.live > 0 {
		p.watches[p.live-1].free()
	}
	l.polls.Remove(&p.expiry)
	c.parking = nil

	p.conn = nil
	p.session = nil
	p.terms = fetchTerms{}
	fits := l.chargePool(len(l.freeParkings), len(p.watches)*parkedBytes)
	if fits {
		l.freeParkings = append(l.freeParkings, p)
	}

	for f := c.polls; f != nil; f = f.connNext {
		if f.partial {
			l.polls.Expire(&f.wait) //path: wake: parking ends
		}
	}
	l.armTimer()
}
