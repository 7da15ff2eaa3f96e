package mqtt

import (
	"bytes"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/mqtt/session"
)

const (
	// internalKey begins the keys of mqtt.sessions that are no client ids. Alone it is the retained view; followed by a
	// filter, a shared group. See also claimsKey, tailsKey, copyKey and amendKey.
	internalKey   = "\x00"
	tableBytesMax = 1 << 30
	tableBuckets  = 1 << 15
)

var stateMark = []byte{protocolTag, isState, 1} // the last byte is the version of the value

// statuses are the registry's answers as they travel between nodes.
var statuses = [...]status{session.OK: statusOK, session.Retry: statusRetry, session.Gone: statusGone, session.Full: statusFull,
	session.Fenced: statusFenced, session.Held: statusHeld}

// coordinator runs a session.Registry for one leader epoch of mqtt.sessions. The registry runs ahead of the log: writes
// are repeated in order until they succeed or the epoch ends, and replies wait for them.
type coordinator struct {
	loop    *loop
	log     *appender
	table   session.Registry
	brokers []*cluster.Broker // as of the last search for orphans
	wills   wills
	groups  map[string]*group    // by filter
	joined  map[string][]*member // by client id
	view    retainedView
	office  postOffice
	claims  claimTimes
	census  census

	amendments map[string]amendments // by client id

	loaded bool
	closed bool
}

// placeCoordinator starts or ends the coordinator as the leadership of mqtt.sessions requires.
func (l *loop) placeCoordinator() {
	epoch := int32(-1)
	if l.self.Loop == 0 && l.sessions != nil && l.retained != nil {
		if _, p := l.image.Partition(l.sessions.id); p.Leader == l.node.ID {
			epoch = p.LeaderEpoch
		}
	}
	if co := l.coordinator; co != nil && (co.log.feed != l.sessions || co.log.LeaderEpoch != epoch || co.view.copies.feed != l.retained) {
		co.close()
	}
	if l.coordinator == nil && epoch >= 0 {
		co := &coordinator{loop: l, log: newAppender(l.sessions, epoch, false), groups: map[string]*group{}, joined: map[string][]*member{}}
		co.table = session.Registry{Table: session.NewTable(tableBuckets), SessionsMax: l.server.config.SessionsMax, BytesMax: tableBytesMax,
			Clustered: l.node.Clustered(), Alive: l.alive}
		l.coordinator, co.amendments = co, map[string]amendments{}
		co.view.init(co)
		co.office.init(co)
		co.wills = wills{appenders: map[*feed]*appender{}, producerID: -1}
		co.prepareWills(co.load)
	}
}

func (co *coordinator) load() {
	internal, copies := map[string][]byte{}, map[uint64]*messageCopy{}
	co.log.feed.replay(0, &co.closed, func(r *model.Record) bool {
		switch key, reserved := strings.CutPrefix(string(r.Key), internalKey); {
		case !bytes.Equal(r.ProtocolData, stateMark):
			co.loop.server.warn("ignoring records that the MQTT server did not write", "topic", SessionsTopic, "offset", r.Offset)
		case !reserved:
			co.loadSession(key, r.Value)
		case strings.HasPrefix(key, amendKey):
			co.loadAmendment(key[len(amendKey):], r.Value)
		case strings.HasPrefix(key, copyKey):
			loadCopy(copies, key[len(copyKey):], r)
		case r.Value == nil:
			delete(internal, key)
		default:
			internal[key] = bytes.Clone(r.Value)
		}
		return true
	}, func() {
		co.loaded, co.claims = true, parsePositions(internal[claimsKey])
		co.view.load(internal[""])
		co.office.load(internal[tailsKey], copies)
		delete(internal, "")
		delete(internal, tailsKey)
		delete(internal, claimsKey)
		for filter, value := range internal {
			co.loadGroup(filter, value)
		}
		for id, a := range co.amendments {
			if len(a.pending) == 0 {
				co.dropAmendments(id)
			}
		}
		co.report()
		co.loop.server.options.Logger.Info("coordinating MQTT sessions", "sessions", co.table.Len(), "shared_groups", len(co.groups))
	})
}

func (co *coordinator) close() {
	l := co.loop
	co.closed, l.coordinator = true, nil
	co.log.Close()
	co.view.stop()
	co.office.stop()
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
	m.queuedBytes.Store(0)
	if !l.node.Clustered() { // the volatile sessions are lost
		l.server.onLoops((*loop).verifySessions)
	}
}

func (co *coordinator) report() {
	m := &co.loop.server.metrics
	m.sessions.Store(int64(co.table.Len()))
	m.offline.Store(int64(co.table.Offline()))
	m.groups.Store(int64(len(co.groups)))
}

// write appends to the log. done, which may be nil, gets statusOK or statusRetry.
func (co *coordinator) write(key string, value []byte, done func(status)) {
	var w waiter
	if done != nil {
		w.done = func(s status, _ int64) { done(min(s, statusRetry)) }
	}
	co.log.add(&model.Record{Key: []byte(key), Value: value, ProtocolData: stateMark, TimestampDelta: co.loop.millis()}, w)
}

func (co *coordinator) backlogged() bool { return co.log.Bytes() > stagedBytesMax/4 }

// store replaces a session, or deletes it if it has ended. done may run before store returns.
func (co *coordinator) store(id string, s session.Record, done func(status)) {
	co.office.refresh(id, &s)
	value := co.table.Store(co.loop.millis(), id, &s)
	for _, m := range slices.Clone(co.joined[id]) {
		m.follow(&s)
	}
	co.report()
	if s.Logged() {
		co.write(id, value, done)
		co.dropAmendments(id)
	}
	co.office.follow(id, value)
	if !s.Logged() && done != nil {
		done(statusOK)
	}
}

// take takes the step of a decision. done, which may be nil, then gets the status to answer with.
func (co *coordinator) take(id string, d session.Decision, done func(status)) {
	if answer := done; d.Status != session.OK && done != nil {
		done = func(status) { answer(statuses[d.Status]) }
	}
	switch {
	case d.Step == session.Store:
		co.store(id, d.Record, done)
	case d.Step == session.PublishWill:
		co.publishWill(id, d.Record, done)
	case done != nil:
		done(statusOK)
	}
}

func (co *coordinator) serve(q *request, reply func(*response)) {
	id, done := q.ClientID, func(s status) { reply(&response{Status: s}) }
	switch {
	case co.backlogged() || !co.willsReady():
		done(statusRetry)
	case q.Op == opAcquire:
		co.acquire(q, reply)
	case q.Op == opSave && len(q.Positions) > 0:
		co.take(id, co.table.Save(id, q.Session), func(s status) {
			if s == statusOK {
				co.loop.later(func() { co.keepStalled(q, reply) })
			} else {
				done(s)
			}
		})
	case q.Op == opSave:
		co.take(id, co.table.Save(id, q.Session), done)
	case q.Op == opAmend:
		co.amend(id, q.Session, done)
	case q.Op == opRelease:
		co.mergeAmendments(id)
		co.take(id, co.table.Release(co.loop.millis(), id, q.Session, q.Clean, q.Repeated), done)
	default:
		switch d := co.table.Check(id, q.Session.Token); {
		case d.Status != session.OK:
			done(statuses[d.Status])
		case q.Op == opRetained:
			co.view.serve(q, reply)
		default:
			co.serveGroup(q, &d.Record, reply)
		}
	}
}

func (co *coordinator) acquire(q *request, reply func(*response)) {
	co.mergeAmendments(q.ClientID)
	if !q.Clean {
		co.office.handOver(q.ClientID)
	}
	d := co.table.Acquire(co.loop.millis(), q.ClientID, q.Session, q.Clean, q.Evicted)
	r := new(response)
	switch d.Status {
	case session.OK:
		r.Session = session.Record{Number: d.Record.Number, Body: d.Record.Body}
	case session.Held:
		r.Session = d.Record
	case session.Full:
		co.loop.server.warn("MQTT sessions refused: raise millrace.mqtt.sessions.max or lower millrace.mqtt.session.expiry.max",
			"sessions", co.table.Len(), "bytes", co.table.Bytes())
	}
	co.take(q.ClientID, d, func(s status) {
		r.Status, r.Claims = s, co.claims
		reply(r)
	})
}

func (co *coordinator) tick() {
	l := co.loop
	if !co.loaded || l.fallback == nil && co.table.Len() == 0 || !l.ready() || co.closed || !co.willsReady() {
		return
	}
	if brokers := l.image.Brokers(); !slices.Equal(brokers, co.brokers) {
		co.brokers = brokers
		co.table.NodesChanged()
	}
	co.table.Tend(l.millis(), func() bool { return l.stagedBytes < stagedBytesMax/4 },
		func(id string, d session.Decision) {
			d.Record.Body = co.amended(id, d.Record.Body)
			co.take(id, d, nil)
		})
	co.view.tick()
	co.office.tick()
	co.census.tick(l, &co.table.Table)
	if l.ticks%ticksPerSweep == 0 {
		for _, g := range co.groups {
			g.sweep()
		}
		co.log.Trim()
		co.wills.sweep()
	}
}
