package coordinator

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/mapping"
	"millrace/mqtt/metrics"
	"millrace/mqtt/offline"
	"millrace/mqtt/retained"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// TableBuckets is the number of buckets in the session table.
const TableBuckets = 1 << 15

// statuses maps the registry's answers to those of the protocol between nodes.
var statuses = [...]call.Status{
	session.OK:     call.OK,
	session.Retry:  call.Retry,
	session.Gone:   call.Gone,
	session.Full:   call.Full,
	session.Fenced: call.Fenced,
	session.Held:   call.Held,
}

var stateMark = []byte(mapping.StateMark)

// coordinator runs a session.Registry for one leader epoch of mqtt.sessions. The registry runs ahead of the log: writes are
// retried in order until they succeed or the epoch ends, and replies wait for them.
type coordinator struct {
	role    *Role
	loop    *eventloop.Loop
	catalog *topics.Catalog
	log     *topics.Appender // It appends to mqtt.sessions.

	table      session.Registry
	amendments map[string]amendments // by session key
	brokers    []*cluster.Broker     // The brokers as of the last search for orphaned sessions.
	wills      wills
	groups     map[string]*Group    // by filter
	joined     map[string][]*member // by session key
	retained   *retained.Index
	office     *offline.Office
	claims     stored.ClaimTimes
	census     census

	loaded bool
	closed bool
}

func newCoordinator(r *Role, epoch int32) *coordinator {
	l := r.loop
	co := &coordinator{
		role: r, loop: l, catalog: r.catalog, log: topics.NewAppender(r.catalog.Sessions, epoch),
		amendments: map[string]amendments{}, groups: map[string]*Group{}, joined: map[string][]*member{},
		wills: wills{appenders: map[*topics.Feed]*topics.Appender{}, producerID: -1},
	}
	var overview stored.Overview
	co.table = session.Registry{
		Table: session.NewTable(TableBuckets), SessionsMax: l.Config.SessionsMax, BytesMax: l.Config.SessionsBytesMax,
		Clustered: l.Node.Clustered(), Alive: r.catalog.Alive,
		FenceSeconds: uint32((l.Node.Config.Cluster.SessionTimeout + call.Timeout) / time.Second),
		FilterBytes: func(body []byte) int {
			overview.Parse(body)
			return overview.FilterBytes()
		},
	}
	co.retained = retained.New(l, r.catalog, r.router, co)
	co.office = newOffice(co)
	r.router.OfflineReaders = co.offlineReaders
	return co
}

// load rebuilds the coordinator's state from mqtt.sessions in the background.
func (co *coordinator) load() {
	internal := map[string][]byte{}
	co.log.Feed.Replay(0, &co.closed, func(r *model.Record) bool {
		switch key := string(r.Key); {
		case !bytes.Equal(r.ProtocolData, stateMark):
			co.loop.Warn("ignoring records that the MQTT server did not write", "topic", topics.SessionsTopic, "offset", r.Offset)
		case !strings.HasPrefix(key, stored.InternalKey):
			co.loadSession(key, r.Value)
		case strings.HasPrefix(key, stored.AmendmentKey):
			co.loadAmendment(key[len(stored.AmendmentKey):], r.Value)
		case co.office.Replay(key, r.Value, r.Offset):
		case r.Value == nil:
			delete(internal, key)
		default:
			internal[key] = bytes.Clone(r.Value)
		}
		return true
	}, func() {
		co.loaded, co.claims = true, stored.ParsePositions(internal[stored.ClaimsKey])
		co.retained.Load(internal[stored.InternalKey], func() stored.ClaimTimes { return co.claims })
		co.office.Start()
		delete(internal, stored.InternalKey)
		delete(internal, stored.ClaimsKey)
		for key, value := range internal {
			co.loadGroup(key[len(stored.InternalKey):], value)
		}
		for id, a := range co.amendments {
			if len(a.pending) == 0 {
				co.dropAmendments(id)
			}
		}
		co.table.Loaded()
		if co.table.NearlyFull() {
			co.warnOfSessions("stored MQTT sessions leave no memory for new ones")
		}
		co.report()
		co.loop.Logger.Info("coordinating MQTT sessions", "sessions", co.table.Len(), "shared_groups", len(co.groups))
	})
}

func (co *coordinator) close() {
	co.closed = true
	co.role.router.OfflineReaders = nil
	co.log.Close()
	co.retained.Stop()
	co.office.Stop()
	co.wills.stop()
	for _, g := range co.groups {
		g.stop()
	}
	m := &co.loop.Metrics
	m.Sessions.Store(0)
	m.Offline.Store(0)
	m.OfflineBacklog.Store(nil)
	m.Groups.Store(0)
	m.Retained.Store(0)
	m.QueuedBytes.Store(0)
	for _, b := range [...]*metrics.Budget{&m.Budgets.Retained, &m.Budgets.Keys, &m.Budgets.Sessions, &m.Budgets.Queues} {
		b.Used.Store(0)
	}
}

func (co *coordinator) report() {
	m := &co.loop.Metrics
	m.Sessions.Store(int64(co.table.Len()))
	m.Offline.Store(int64(co.table.Offline()))
	m.Groups.Store(int64(len(co.groups)))
	m.Budgets.Sessions.Used.Store(co.table.Used())
}

// refuseForMemory counts and logs a request that the budget of the sessions has no room for.
func (co *coordinator) refuseForMemory(id string) {
	clientID, user := call.SplitSessionKey(id)
	co.loop.Metrics.Budgets.Sessions.Refusals.Add(1)
	co.warnOfSessions("MQTT sessions and subscriptions refused", "client_id", clientID, "user", user)
}

func (co *coordinator) warnOfSessions(what string, attributes ...any) {
	co.loop.Warn(what+": raise millrace.mqtt.sessions.bytes.max or lower millrace.mqtt.session.expiry.max",
		append(attributes, "sessions", co.table.Len(), "bytes", co.table.Used(), "limit", co.table.BytesMax)...)
}

// Write appends a record to mqtt.sessions. done, which may be nil, gets call.OK or call.Retry.
func (co *coordinator) Write(key string, value []byte, done func(call.Status)) {
	var finished func(bool, int64)
	if done != nil {
		finished = func(committed bool, _ int64) {
			if committed {
				done(call.OK)
			} else {
				done(call.Retry)
			}
		}
	}
	co.append([]byte(key), value, finished)
}

func (co *coordinator) append(key, value []byte, done func(committed bool, offset int64)) {
	record := model.Record{Key: key, Value: value, ProtocolData: stateMark, TimestampDelta: co.loop.Millis()}
	co.log.Append(&record, topics.Waiter{Done: done})
}

// Overloaded reports whether so many writes are uncommitted that requests and optional writes have to wait.
func (co *coordinator) Overloaded() bool { return co.log.Bytes() > co.catalog.StagedBytesHigh }

// store replaces a session, or deletes it if it has ended. done, which may be nil, may run before store returns.
func (co *coordinator) store(id string, s session.Record, done func(call.Status)) {
	co.office.Store(co.loop.Millis(), id, &s, func(value []byte) { co.writeSession(id, &s, value, done) })
	if !s.Logged() && done != nil {
		done(call.OK)
	}
}

// writeSession updates the session's shared groups and writes it to the log, once it is in the table. It does not call
// done for a session that is not logged.
func (co *coordinator) writeSession(id string, s *session.Record, value []byte, done func(call.Status)) {
	for _, m := range slices.Clone(co.joined[id]) {
		m.Data.group.follow(m, s)
	}
	co.report()
	if s.Logged() {
		co.Write(id, value, done)
		co.dropAmendments(id)
	}
}

// apply carries out a decision of the registry. done, which may be nil, then gets the status to answer with.
func (co *coordinator) apply(id string, d session.Decision, done func(call.Status)) {
	if answer := done; d.Status != session.OK && done != nil {
		done = func(call.Status) { answer(statuses[d.Status]) }
	}
	switch {
	case d.Step == session.Store:
		co.store(id, d.Record, done)
	case d.Step == session.PublishWill:
		co.publishWill(id, d.Record, done)
	case done != nil:
		done(call.OK)
	}
}

func (co *coordinator) serve(q *call.Request, reply func(*call.Response)) {
	id, done := q.ClientID, func(s call.Status) { reply(&call.Response{Status: s}) }
	switch {
	case q.Op == call.OpAdmit:
		reply(co.retained.Admit(q))
	case co.Overloaded() || !co.willsReady():
		done(call.Retry)
	case q.Op == call.OpAcquire:
		co.acquire(q, reply)
	case q.Op == call.OpSave && len(q.Positions) > 0:
		co.save(id, q.Session, func(s call.Status) {
			if s == call.OK {
				co.loop.Later(func() { co.keepStalled(q, reply) })
			} else {
				done(s)
			}
		})
	case q.Op == call.OpSave:
		co.save(id, q.Session, done)
	case q.Op == call.OpAmend:
		co.amend(id, q.Session, done)
	case q.Op == call.OpRelease:
		co.mergeAmendments(id)
		co.apply(id, co.table.Release(co.loop.Millis(), id, q.Session, q.Clean, q.Repeated), done)
	default:
		switch d := co.table.Check(id, q.Session.Token); {
		case d.Status != session.OK:
			done(statuses[d.Status])
		case q.Op == call.OpRetained:
			co.retained.Serve(q, reply)
		default:
			co.serveGroup(q, &d.Record, reply)
		}
	}
}

func (co *coordinator) save(id string, update session.Record, done func(call.Status)) {
	if co.table.Used() > co.table.BytesMax { // The registry then compares the subscriptions with those that it has.
		co.mergeAmendments(id)
	}
	d := co.table.Save(id, update)
	if d.Status == session.Full {
		co.refuseForMemory(id)
	}
	co.apply(id, d, done)
}

func (co *coordinator) acquire(q *call.Request, reply func(*call.Response)) {
	id := q.ClientID
	co.mergeAmendments(id)
	if !q.Clean {
		if s, _ := co.table.Get(id); s.Token == 0 {
			for _, m := range slices.Clone(co.joined[id]) {
				m.Data.group.abandonIfLost()
			}
		}
		co.office.HandOver(co.loop.Millis(), id)
	}
	d := co.table.Acquire(co.loop.Millis(), id, q.Session, q.Clean, q.Evicted)
	r := new(call.Response)
	switch d.Status {
	case session.OK:
		r.Session = session.Record{Number: d.Record.Number, Body: d.Record.Body}
	case session.Held:
		r.Session = d.Record
	case session.Full:
		if co.table.Len() < co.table.SessionsMax {
			co.refuseForMemory(id)
		} else {
			co.loop.Warn("MQTT sessions refused: raise millrace.mqtt.sessions.max or lower millrace.mqtt.session.expiry.max",
				"sessions", co.table.Len(), "bytes", co.table.Bytes())
		}
	}
	co.apply(id, d, func(s call.Status) {
		r.Status, r.Claims, r.Allowance = s, co.claims, co.retained.Allowance()
		reply(r)
	})
}

// noteClaims stores the times of the claims that are new since an older cluster state.
func (co *coordinator) noteClaims(old *cluster.Image) {
	var times stored.ClaimTimes
	for t := range co.catalog.Image.Topics {
		first, was := model.ShardID{Topic: t.ID}, old.TopicByID(t.ID)
		if was == nil || !topics.IsOpen(t) {
			continue
		}
		if !topics.IsOpen(was) {
			claimed := co.loop.Clock.Millis(co.loop.Ticked) - topics.ClaimSlack.Milliseconds()
			times = append(times, stored.At(first, -claimed))
		} else if p, ok := stored.Find(co.claims, first); ok {
			times = append(times, p)
		}
	}
	if !slices.Equal(times, co.claims) {
		co.claims = times
		co.Write(stored.ClaimsKey, stored.EncodePositions(times), nil)
	}
}

func (co *coordinator) tick() {
	l, catalog := co.loop, co.catalog
	unused := catalog.Default == nil && co.table.Len() == 0 // Ready would create the default topic again.
	if !co.loaded || unused || !catalog.Ready() || co.closed || !co.willsReady() {
		return
	}
	if brokers := catalog.Image.Brokers(); !slices.Equal(brokers, co.brokers) {
		co.brokers = brokers
		co.table.NodesChanged()
	}
	hasRoom := func() bool { return catalog.StagedBytes < 2*catalog.StagedBytesHigh && co.wills.checking < checkingMax }
	co.table.Tend(l.Millis(), hasRoom, func(id string, d session.Decision) {
		d.Record.Body = co.amended(id, d.Record.Body)
		co.apply(id, d, nil)
	})
	co.retained.Tick()
	l.Metrics.QueuedBytes.Store(co.office.Bytes())
	l.Metrics.Budgets.Queues.Used.Store(co.office.Memory())
	if co.retained.Loaded() {
		co.office.Tick(l.Millis(), l.Every(eventloop.CheckpointTicks))
	}
	co.census.tick(l, catalog, &co.table.Table)
	if l.Every(eventloop.SweepTicks) {
		for _, g := range co.groups {
			g.sweep()
		}
		co.log.Trim()
		co.wills.sweep()
	}
}
