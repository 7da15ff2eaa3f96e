package offline

import (
	"millrace/engine/model"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// Rescue copies given records out of retention's reach for a receiver that has no mailbox: a connected client that has
// stopped acknowledging, or a shared group.
type Rescue struct {
	office *Office
	source Source
	done   func(Rescued)
	wanted []stored.Position        // The records that have not been read yet.
	seen   map[stored.Position]bool // The records that have a copy in made.
	made   Rescued
	count  int   // The number of the receiver's copies, including those in made.
	bytes  int64 // Their size.
	writes int   // The uncommitted copies in made.
	over   bool
}

// Rescued is the set of copies that a Rescue made. They stay until it is passed to Assign, AssignToSession or Discard.
type Rescued []*messageCopy

// Redirects maps the positions of original records to the offsets of their copies in mqtt.sessions.
type Redirects map[stored.Position]int64

// Apply makes deliveries refer to their copies. home is the partition of mqtt.sessions.
func (r Redirects) Apply(deliveries []stored.Delivery, home model.ShardID) {
	for i, d := range deliveries {
		if offset, ok := r[d.Position()]; ok {
			deliveries[i].Shard, deliveries[i].Offset = home, offset
		}
	}
}

// NewRescue prepares to copy as many of the wanted records as the limits of one session allow. holder is the key of the
// receiver. done runs once the rescue is over and its writes have ended, possibly during Run or Stop.
func (o *Office) NewRescue(holder string, wanted []stored.Position, source Source, done func(Rescued)) *Rescue {
	r := &Rescue{office: o, source: source, done: done, wanted: wanted, seen: map[stored.Position]bool{}}
	r.count, r.bytes = o.copies.usage(holder)
	return r
}

// Run copies records until the Source answers Pending or the rescue is over.
func (r *Rescue) Run() {
	cs := &r.office.copies
	for ; len(r.wanted) > 0 && !r.over && !r.office.stopped && !r.full(); r.wanted = r.wanted[1:] {
		at := r.wanted[0]
		if r.seen[at] {
			continue
		}
		record, presence := r.source.Read(at)
		if presence == stored.Pending {
			return
		}
		if presence != stored.Found {
			continue
		}
		c := cs.acquire(at, record)
		r.seen[at], r.made = true, append(r.made, c)
		r.count++
		r.bytes += int64(c.size)
		if c.offset < 0 {
			r.writes++
			cs.awaited[c] = append(cs.awaited[c], r.written)
		}
	}
	r.Stop()
}

func (r *Rescue) full() bool {
	limits := r.office.options.Limits
	return r.count >= limits.MessagesMax || r.bytes >= limits.BytesMax/sessionDivisor || r.office.Congested()
}

// Over reports whether the rescue has stopped reading.
func (r *Rescue) Over() bool { return r.over }

// Stop gives up the records that have not been read yet.
func (r *Rescue) Stop() {
	if r.over {
		return
	}
	r.over = true
	if r.writes == 0 {
		r.done(r.made)
	}
}

func (r *Rescue) written() {
	r.writes--
	if r.writes == 0 && r.over {
		r.done(r.made)
	}
}

// Assign makes a receiver hold the copies of a rescue, and returns the offsets of those that are committed. The receiver
// has to be written and settled next.
func (o *Office) Assign(holder string, made Rescued) Redirects {
	o.copies.assign(holder, made...)
	redirects := Redirects{}
	for _, c := range made {
		if c.offset >= 0 {
			redirects[c.source] = c.offset
		}
	}
	return redirects
}

// AssignToSession is Assign for a connected session, whose Body it rewrites to refer to the copies. The caller must Store
// s before telling the client of the copies, so that a later coordinator knows who holds them. If there are no copies or
// the body is unreadable, AssignToSession discards the rescue and returns false.
func (o *Office) AssignToSession(id string, s *session.Record, made Rescued) (Redirects, bool) {
	state, err := stored.ParseState(s.Body)
	if len(made) == 0 || err != nil {
		o.Discard(made)
		return nil, false
	}
	redirects := o.Assign(id, made)
	redirects.Apply(state.Deliveries, o.options.Home)
	s.Body = state.Encode()
	return redirects, true
}

// Discard releases the copies of a rescue whose receiver is gone.
func (o *Office) Discard(made Rescued) {
	if !o.stopped {
		o.copies.release(made)
	}
}
