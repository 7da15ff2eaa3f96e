package mqtt

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

const (
	// internalKey begins the keys of mqtt.sessions that are no client ids. Alone it is the retained view; followed by a
	// filter, a shared group. See also claimsKey.
	internalKey     = "\x00"
	tableBytesMax   = 1 << 30
	tickSessionsMax = 20_000 // examined in one tick
	// orphanKeepAlive, in seconds, stands in for the keep-alive of a client that has none.
	orphanKeepAlive = 60
)

var stateMark = []byte{protocolTag, isState, 1} // the last byte is the version of the value

// coordinator owns the sessions for one leader epoch of mqtt.sessions. Its table runs ahead of the log: writes are
// repeated in order until they succeed or the epoch ends, and replies wait for them.
type coordinator struct {
	loop    *loop
	log     *appender
	table   table
	bucket  int               // where the next tick begins
	brokers []*cluster.Broker // as of the last search for orphans
	wills   wills
	groups  map[string]*group    // by filter
	joined  map[string][]*member // by client id
	view    retainedView
	claims  claimTimes
	census  census
	loaded  bool
	closed  bool
}

// placeCoordinator starts or ends the coordinator as the leadership of mqtt.sessions requires.
func (l *loop) placeCoordinator() {
	epoch := int32(-1)
	if l.self.Loop == 0 && l.sessions != nil && l.retained != nil {
		if _, p := l.image.Partition(l.sessions.id); p.Leader == l.node.ID {
			epoch = p.LeaderEpoch
		}
	}
	if co := l.coordinator; co != nil && (co.log.feed != l.sessions || co.log.leaderEpoch != epoch || co.view.copies.feed != l.retained) {
		co.close()
	}
	if l.coordinator == nil && epoch >= 0 {
		co := &coordinator{loop: l, log: newAppender(l.sessions, epoch, false), groups: map[string]*group{}, joined: map[string][]*member{}}
		co.table.seed, l.coordinator = maphash.MakeSeed(), co
		co.view.init(co)
		co.prepareWills(co.load)
	}
}

func (co *coordinator) load() {
	internal := map[string][]byte{}
	co.log.feed.replay(0, &co.closed, func(r *model.Record) bool {
		switch key, reserved := strings.CutPrefix(string(r.Key), internalKey); {
		case !bytes.Equal(r.ProtocolData, stateMark):
			co.loop.server.warn("ignoring records that the MQTT server did not write", "topic", SessionsTopic, "offset", r.Offset)
		case !reserved:
			co.table.put(key, r.Value)
		case r.Value == nil:
			delete(internal, key)
		default:
			internal[key] = bytes.Clone(r.Value)
		}
		return true
	}, func() {
		co.loaded, co.claims = true, parseClaimTimes(internal[claimsKey])
		co.view.load(internal[""])
		delete(internal, "")
		delete(internal, claimsKey)
		for filter, value := range internal {
			co.loadGroup(filter, value)
		}
		co.report()
		co.loop.server.options.Logger.Info("coordinating MQTT sessions", "sessions", co.table.count, "shared_groups", len(co.groups))
	})
}

func (co *coordinator) close() {
	l := co.loop
	co.closed, co.log.closed, l.coordinator = true, true, nil
	co.view.stop()
	co.wills.stop()
	for _, g := range co.groups {
		g.stop()
	}
	m := &l.server.metrics
	m.sessions.Store(0)
	m.offline.Store(0)
	m.offlineBacklog.Store(nil)
	m.groups.Store(0)
	m.retained.Store(0)
	if !l.node.Clustered() { // the volatile sessions are lost
		l.server.onLoops((*loop).verifySessions)
	}
}

func (co *coordinator) report() {
	m := &co.loop.server.metrics
	m.sessions.Store(int64(co.table.count))
	m.offline.Store(int64(co.table.offline))
	m.groups.Store(int64(len(co.groups)))
}

// write appends to the log. done, which may be nil, gets statusOK or statusRetry.
func (co *coordinator) write(key string, value []byte, done func(status)) {
	var w waiter
	if done != nil {
		w.done = func(s status, _ int64) { done(min(s, statusRetry)) }
	}
	co.log.add(&model.Record{Key: []byte(key), Value: value, ProtocolData: stateMark, TimestampDelta: co.loop.now.UnixMilli()}, w)
}

func (co *coordinator) backlogged() bool { return co.log.records.len() > stagedBytesMax/4 }

// store replaces a session, or deletes it if it has ended. done may run before store returns.
func (co *coordinator) store(id string, s session, done func(status)) {
	var value []byte
	if s.endsAt() > co.loop.now.UnixMilli() || len(s.Will) > 0 {
		value = s.encode()
	} else {
		s.Number = 0
	}
	co.table.put(id, value)
	for _, m := range slices.Clone(co.joined[id]) {
		m.follow(&s)
	}
	if co.report(); !s.volatile {
		co.write(id, value, done)
	} else if done != nil {
		done(statusOK)
	}
}

func (co *coordinator) serve(q *request, reply func(*response)) {
	done := func(s status) { reply(&response{Status: s}) }
	s, exists := co.table.get(q.ClientID)
	grows := len(q.Session.Body) > len(s.Body) && co.table.bytes > tableBytesMax
	switch {
	case co.wills.pending[q.ClientID] || co.backlogged():
		done(statusRetry)
	case q.Op == opAcquire:
		co.acquire(q, s, exists, reply)
	case q.Op == opRelease && q.Repeated && s.Token == 0:
		co.store(q.ClientID, s, done) // the first attempt may be in the table but not yet in the log
	case !exists:
		done(statusGone)
	case s.Token != q.Session.Token:
		done(statusFenced)
	case q.Op == opSave && grows:
		done(statusFull)
	case q.Op == opSave:
		s.Body = q.Session.Body
		co.store(q.ClientID, s, done)
	case q.Op == opRelease:
		if len(q.Session.Body) > 0 && !grows {
			s.Body = q.Session.Body
		}
		if q.Clean {
			s.Will = nil
		}
		s.Token, s.Holder, s.leftAt = 0, address{}, co.loop.now.UnixMilli()
		s.Expiry, s.WillDelay = q.Session.Expiry, q.Session.WillDelay
		co.settle(q.ClientID, s, done)
	case q.Op == opRetained:
		co.view.serve(q, reply)
	default:
		co.serveGroup(q, &s, reply)
	}
}

func (co *coordinator) acquire(q *request, old session, exists bool, reply func(*response)) {
	l, s := co.loop, q.Session
	now, repeated := l.now.UnixMilli(), exists && old.Token == s.Token
	if old.Token != 0 && !repeated {
		if old.Token != q.Evicted && l.alive(old.Holder) {
			reply(&response{Status: statusHeld, Session: session{Token: old.Token, Holder: old.Holder}})
			return
		}
		co.orphan(&old)
	}
	resumes := repeated || exists && !q.Clean && old.Expiry > 0 && old.endsAt() > now
	switch {
	case !l.alive(s.Holder):
		reply(&response{Status: statusRetry})
	case len(old.Will) > 0 && (old.dueAt() <= now || !resumes && !old.orphaned):
		co.publishWill(q.ClientID, old, func(status) { reply(&response{Status: statusRetry}) })
	case !exists && co.table.count >= l.server.config.SessionsMax, co.table.bytes > tableBytesMax && (!exists || len(s.Will) > smallBytes):
		l.server.warn("MQTT sessions refused: raise millrace.mqtt.sessions.max or lower millrace.mqtt.session.expiry.max", "sessions", co.table.count, "bytes", co.table.bytes)
		reply(&response{Status: statusFull})
	default:
		if s.Number = s.Token; resumes {
			s.Number, s.Body = old.Number, bytes.Clone(old.Body)
		}
		// A single broker loses its connections with its table, so it need not log who is connected.
		s.volatile = !l.node.Clustered() && s.Expiry == 0 && len(s.Will) == 0 && (!exists || old.volatile)
		co.store(q.ClientID, s, func(result status) {
			reply(&response{Status: result, Session: session{Number: s.Number, Body: s.Body}, Claims: co.claims})
		})
	}
}

// orphan takes a session from a dead node. The client counts as gone once its keep-alive would have run out.
func (co *coordinator) orphan(s *session) {
	s.Token, s.Holder, s.orphaned, s.leftAt = 0, address{}, true, co.loop.now.UnixMilli()
	if len(s.Will) > 0 {
		s.leftAt += 1500 * int64(cmp.Or(s.KeepAlive, orphanKeepAlive))
	}
}

// settle stores an offline session, after publishing its will if that is due.
func (co *coordinator) settle(id string, s session, done func(status)) {
	if len(s.Will) > 0 && s.dueAt() <= co.loop.now.UnixMilli() {
		co.publishWill(id, s, done)
	} else {
		co.store(id, s, done)
	}
}

func (co *coordinator) tick() {
	l := co.loop
	if !co.loaded || l.fallback == nil && co.table.count == 0 || !l.ready() || co.closed {
		return
	}
	if brokers := l.image.Brokers(); !slices.Equal(brokers, co.brokers) {
		co.brokers, co.table.soonest = brokers, 0
		clear(co.table.due[:])
	}
	if now := l.now.UnixMilli(); co.table.soonest <= now {
		for i, seen := 0, 0; i < tableBuckets && seen < tickSessionsMax && l.stagedBytes < stagedBytesMax/4; i++ {
			if co.bucket = (co.bucket + 1) % tableBuckets; co.table.due[co.bucket] <= now {
				seen += co.tend(co.bucket, now)
			}
		}
		co.table.soonest = slices.Min(co.table.due[:])
	}
	co.view.tick()
	co.census.tick(l, &co.table)
	if l.ticks%ticksPerSweep == 0 {
		for _, g := range co.groups {
			g.sweep()
		}
		co.log.trim()
		co.wills.sweep()
	}
}

// tend handles the orphans, due wills and expired sessions of a bucket, and returns how many sessions it has.
func (co *coordinator) tend(bucket int, now int64) (seen int) {
	var ids []string
	due := int64(never)
	co.table.each(bucket, func(id []byte, s session) {
		if seen++; s.dueAt() > now && (s.Token == 0 || co.loop.alive(s.Holder)) {
			due = min(due, s.dueAt())
		} else if !co.wills.pending[string(id)] {
			ids = append(ids, string(id))
		}
	})
	co.table.due[bucket] = due
	for _, id := range ids {
		s, _ := co.table.get(id)
		if s.Token != 0 {
			co.orphan(&s)
		}
		co.settle(id, s, nil)
	}
	return seen
}
