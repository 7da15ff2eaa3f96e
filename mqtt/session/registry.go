package session

import (
	"bytes"
	"cmp"
	"slices"
)

const (
	// orphanKeepAlive, in seconds, is assumed for a client without a keep-alive whose node has died.
	orphanKeepAlive = 60
	// smallWillBytes is the size of the largest will with which a client may connect while the table is full.
	smallWillBytes = 1 << 10
	// tendSessionsMax limits the sessions that one call of Tend examines.
	tendSessionsMax = 20_000
)

// Status is the coordinator's answer to a connection.
type Status uint8

// The answers.
const (
	OK     Status = iota
	Retry         // Ask again later.
	Gone          // There is no such session.
	Full          // A limit of the table has been reached.
	Fenced        // The connection does not hold the session.
	Held          // Another connection holds the session and must be evicted first.
)

// Step is what the coordinator has to do before it answers.
type Step uint8

// The steps.
const (
	Nothing     Step = iota
	Store            // Call Registry.Store, and write the result to the log.
	PublishWill      // Call Registry.TakeWill, append the will, call Registry.WillDone, and continue as for Store.
)

// Decision is the Registry's answer to a request: its status, and the step that the caller must take next. Record refers to the
// Registry's memory and is valid until the next change of any session.
type Decision struct {
	Status Status
	Step   Step
	Record Record // The record to store. With Held, its Token and Holder identify the connection to evict.
}

// Registry decides who holds each session, when wills are published and when sessions end. It lasts for one term of a
// coordinator, whose successor fills a new one from the log. Times are Unix milliseconds.
//
// Acquire, Check, Save and Release only decide. The caller carries out a decision's Step before it asks for the next.
type Registry struct {
	Table
	SessionsMax int
	// BytesMax is the budget for Used. No session is ever evicted for it. From seven eighths of it on, new persistent sessions are
	// refused, and beyond all of it further subscriptions too.
	BytesMax int64
	// Beside is the memory that the caller holds for the sessions outside the table. The caller keeps it up to date.
	Beside int64
	// FilterBytes returns the size of the subscriptions in a Body. If it is nil, the whole Body counts.
	FilterBytes func(body []byte) int
	Clustered   bool
	// FenceSeconds is how long after the death of a node its loops may still count as Alive.
	FenceSeconds uint32
	// Alive reports whether a loop may still serve its connections.
	Alive func(Address) bool

	publishing map[string]bool // The client IDs whose will is being appended.
	bucket     int             // The bucket that Tend examined last.
	inherited  int64           // The value of Used when the table was loaded.
}

// Used returns the memory of the sessions.
func (r *Registry) Used() int64 { return r.Memory() + r.Beside }

// NearlyFull reports whether new persistent sessions are refused for lack of memory.
func (r *Registry) NearlyFull() bool { return r.Used() > r.BytesMax-r.BytesMax/8 }

// Loaded must be called once the table has been filled from the log, which may have more than BytesMax.
func (r *Registry) Loaded() { r.inherited = r.Used() }

// Acquire decides on a CONNECT. claim has the connection's Token and Holder and the terms of the session. evicted is the token
// of a connection that is known to be closed, or 0. If the session is resumed, the Number of the resulting Record differs from
// its Token.
func (r *Registry) Acquire(now int64, id string, claim Record, cleanStart bool, evicted uint64) Decision {
	if r.publishing[id] {
		return Decision{Status: Retry}
	}
	old, exists := r.Get(id)
	repeated := exists && old.Token == claim.Token
	if old.Token != 0 && !repeated {
		if old.Token != evicted && r.Alive(old.Holder) {
			return Decision{Status: Held, Record: Record{Token: old.Token, Holder: old.Holder}}
		}
		old.orphan(now, r.FenceSeconds)
	}
	resumes := repeated || exists && !cleanStart && old.Expiry > 0 && old.endsAt() > now
	switch {
	case !r.Alive(claim.Holder):
		return Decision{Status: Retry}
	case len(old.Will) > 0 && (old.dueAt() <= now || !resumes && !old.orphaned):
		return Decision{Retry, PublishWill, old}
	case !exists && r.count >= r.SessionsMax, r.NearlyFull() && (old.Expiry == 0 && claim.Expiry > 0 || len(claim.Will) > smallWillBytes):
		return Decision{Status: Full} // A session that ends with its connection cannot pile up, so memory never locks it out.
	}
	claim.Number = claim.Token
	if resumes {
		claim.Number, claim.Body = old.Number, bytes.Clone(old.Body)
	}
	// A single broker loses its connections together with its table, so it need not log who is connected.
	claim.volatile = !r.Clustered && claim.Expiry == 0 && len(claim.Will) == 0 && (!exists || old.volatile)
	return Decision{OK, Store, claim}
}

// Check answers OK, with the record, if the connection with the token holds the session.
func (r *Registry) Check(id string, token uint64) Decision {
	switch s, exists := r.Get(id); {
	case r.publishing[id]:
		return Decision{Status: Retry}
	case !exists:
		return Decision{Status: Gone}
	case s.Token != token:
		return Decision{Status: Fenced}
	default:
		return Decision{Record: s}
	}
}

// Save decides on the new Body of a connected session.
func (r *Registry) Save(id string, update Record) Decision {
	d := r.Check(id, update.Token)
	switch {
	case d.Status != OK:
		return d
	case !r.hasRoom(d.Record.Body, update.Body):
		return Decision{Status: Full}
	}
	d.Step, d.Record.Body = Store, update.Body
	if len(update.Body) == 0 {
		// The session is not persistent, or no longer, so it must not be resumed if its node dies before the release.
		d.Record.Expiry = update.Expiry
	}
	return d
}

// hasRoom reports whether a session's body may be replaced. Its positions and messages in flight grow and shrink as its client
// makes progress, so beyond the budget they may still grow, until the table has half a budget more.
func (r *Registry) hasRoom(oldBody, newBody []byte) bool {
	switch used := r.Used(); {
	case len(newBody) <= len(oldBody) || used <= r.BytesMax:
		return true
	case r.FilterBytes == nil || used-max(r.BytesMax, r.inherited) > r.BytesMax/2:
		return false
	}
	return r.FilterBytes(newBody) <= r.FilterBytes(oldBody)
}

// Release decides what happens to a session when its connection ends. last has the connection's Token, the final Expiry and
// WillDelay, and a Body unless the stored one is kept. repeated means that an earlier attempt got no answer.
func (r *Registry) Release(now int64, id string, last Record, discardWill, repeated bool) Decision {
	d := r.Check(id, last.Token)
	if s, _ := r.Get(id); repeated && s.Token == 0 && d.Status != Retry {
		return Decision{OK, Store, s} // The first attempt may be in the table but not yet in the log.
	}
	if d.Status != OK {
		return d
	}
	s := d.Record
	if len(last.Body) > 0 && r.hasRoom(s.Body, last.Body) {
		s.Body = last.Body
	}
	if discardWill {
		s.Will = nil
	}
	s.Token, s.Holder, s.leftAt = 0, Address{}, now
	s.Expiry, s.WillDelay, s.Silence = last.Expiry, last.WillDelay, last.Silence
	return settle(now, s)
}

// settle decides to store an offline session, after publishing its will if that is due.
func settle(now int64, s Record) Decision {
	if len(s.Will) > 0 && s.dueAt() <= now {
		return Decision{OK, PublishWill, s}
	}
	return Decision{OK, Store, s}
}

// orphan marks a session as offline because its node has died. If there is a will, the client only counts as gone once its
// keep-alive would have run out.
func (s *Record) orphan(now int64, fenceSeconds uint32) {
	s.Token, s.Holder, s.orphaned, s.leftAt = 0, Address{}, true, now
	if len(s.Will) > 0 {
		grace := 1500 * int64(cmp.Or(s.KeepAlive, orphanKeepAlive))
		s.leftAt, s.Silence = now+grace, uint32(grace/1000)+1+fenceSeconds
	}
}

// Store puts a record into the table and returns its value for the log. A session that has ended is removed instead: the
// value is nil, and its Number becomes 0.
func (r *Registry) Store(now int64, id string, s *Record) (value []byte) {
	if s.endsAt() > now || len(s.Will) > 0 {
		value = s.Encode()
	} else {
		s.Number = 0
	}
	r.Put(id, value)
	return value
}

// TakeWill removes the will from s and returns it. Until WillDone, all requests for the session get Retry, so that the
// client's next message cannot be overtaken by its will. The table keeps the will, in case the coordinator fails.
func (r *Registry) TakeWill(id string, s *Record) (will []byte) {
	if r.publishing == nil {
		r.publishing = map[string]bool{}
	}
	r.publishing[id] = true
	will, s.Will, s.Body = s.Will, nil, bytes.Clone(s.Body)
	return will
}

// WillDone records that the will is in the log, or never will be. s is the record that was passed to TakeWill, which the
// caller stores next. If the offline queue has saved or ended the session meanwhile, WillDone brings s up to date.
func (r *Registry) WillDone(id string, s *Record) {
	delete(r.publishing, id)
	if current, ok := r.Get(id); ok && current.Token == 0 {
		s.Expiry, s.Body = current.Expiry, bytes.Clone(current.Body)
	}
}

// NodesChanged makes Tend examine all sessions again, because some holders may no longer be alive.
func (r *Registry) NodesChanged() {
	r.soonest = 0
	clear(r.due)
}

// Tend finds orphaned sessions, due wills and expired sessions, and passes a decision on each to take, which must carry out its
// Step. Tend stops early after a limited amount of work, or between buckets when proceed returns false. The next call continues
// from there.
func (r *Registry) Tend(now int64, proceed func() bool, take func(id string, d Decision)) {
	if r.soonest > now {
		return
	}
	for i, seen := 0, 0; i < len(r.buckets) && seen < tendSessionsMax && proceed(); i++ {
		r.bucket = (r.bucket + 1) % len(r.buckets)
		if r.due[r.bucket] <= now {
			seen += r.tendBucket(now, take)
		}
	}
	r.soonest = slices.Min(r.due)
}

func (r *Registry) tendBucket(now int64, take func(string, Decision)) (seen int) {
	var ids []string
	due := int64(never)
	r.Each(r.bucket, func(id []byte, s Record) {
		seen++
		if s.dueAt() > now && (s.Token == 0 || r.Alive(s.Holder)) {
			due = min(due, s.dueAt())
		} else if !r.publishing[string(id)] {
			ids = append(ids, string(id))
		}
	})
	r.due[r.bucket] = due
	for _, id := range ids {
		s, _ := r.Get(id)
		if s.Token != 0 {
			s.orphan(now, r.FenceSeconds)
		}
		take(id, settle(now, s))
	}
	return seen
}
