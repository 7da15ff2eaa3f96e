package mqtt

// rescue copies the records of deliveries out of retention's reach, for a receiver that has no mailbox. It is a reader
// only to share the loop's page cache.
type rescue struct {
	reader
	office *postOffice
	wanted []position // not yet read
	made   rescued
	count  int   // of the receiver's copies
	bytes  int64 // of those
	writes countdown

	loading, over bool
}

// rescued has the copies that a rescue made, by the position of the original.
type rescued map[position]*messageCopy

// rescue copies as many of the wanted records as the bounds of a session allow. id names the receiver in copies.held.
// done runs when they are committed, and must pass them to copies.assign or copies.discard.
func (o *postOffice) rescue(id string, wanted []position, done func(rescued)) {
	l := o.coordinator.loop
	r := &rescue{office: o, wanted: wanted, made: rescued{}}
	r.loop, r.sink = l, r
	r.writes = countdown{left: 1, then: func() { l.later(func() { done(r.made) }) }}
	r.count, r.bytes = o.copies.usage(id)
	r.run()
	if !r.over {
		l.after(locateTimeout, r.stop) // a partition without a leader must not hold up the session
	}
}

func (r *rescue) full() bool {
	limits := &r.loop.server.config
	return r.count >= limits.QueueMessagesMax || r.bytes >= limits.QueueBytesMax/sessionShare || r.office.congested()
}

func (r *rescue) accept(delivery, *message) {}

func (r *rescue) run() {
	l, cs := r.loop, &r.office.copies
	for ; len(r.wanted) > 0 && !r.over && !r.office.coordinator.closed && !r.full(); r.wanted = r.wanted[1:] {
		at := r.wanted[0]
		f := l.feed(at.Shard)
		if f.topic == nil || r.made[at] != nil {
			continue
		}
		if r.loading || l.pages.find(f, at.Offset) == nil && !l.mayScan(&r.reader) {
			return
		}
		p, record := r.page(f, at.Offset, &r.loading), &l.matcher.record
		if p == nil {
			return
		}
		if rest := p.seek(at.Offset); nextRecord(&rest, record) && record.Offset == at.Offset {
			c := cs.take(f, record)
			r.made[at], r.count, r.bytes = c, r.count+1, r.bytes+int64(c.size)
			if c.offset < 0 {
				r.writes.left++
				cs.awaited[c] = append(cs.awaited[c], r.writes.done)
			}
		}
	}
	r.stop()
}

func (r *rescue) stop() {
	if !r.over {
		r.over = true
		r.writes.done()
	}
}

// assign passes the holds of a rescue to its receiver, which has to settle them.
func (cs *copies) assign(id string, made rescued) {
	for _, c := range made {
		cs.held[id] = append(cs.held[id], c)
	}
}

// discard releases the holds of a rescue whose receiver is gone.
func (cs *copies) discard(made rescued) {
	for _, c := range made {
		if !cs.coordinator.closed {
			cs.release([]*messageCopy{c})
		}
	}
}

// offsets returns where the committed copies are in mqtt.sessions.
func (made rescued) offsets() map[position]int64 {
	offsets := map[position]int64{}
	for source, c := range made {
		if c.offset >= 0 {
			offsets[source] = c.offset
		}
	}
	return offsets
}

// redirect makes deliveries refer to their copies.
func (l *loop) redirect(deliveries []delivery, copies map[position]int64) {
	for i, d := range deliveries {
		if offset, ok := copies[d.feed.at(d.offset)]; ok && !d.shared() {
			deliveries[i].feed, deliveries[i].offset = l.sessions, offset
		}
	}
}

// exposes reports whether a delivery of the reader needs a copy to outlive retention, and its offset can be trusted.
func (r *reader) exposes(d delivery) bool {
	if d.qos == 0 || d.shared() || !d.perishable() {
		return false
	}
	c := r.cursor(d.feed)
	return c == nil || c.located
}

// exposed returns the positions of the exposed deliveries among those given.
func (r *reader) exposed(deliveries []delivery) (list []position) {
	for _, d := range deliveries {
		if r.exposes(d) {
			list = append(list, d.feed.at(d.offset))
		}
	}
	return list
}
