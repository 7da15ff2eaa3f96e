package coordinator

import (
	"time"

	"millrace/engine/model"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/mapping"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

// A will can be due long after its client has gone: when the keep-alive has run out, at a reset from a rebooted host, when a
// node has died, or after a will delay. By then the device may be back under another client ID, and have published that it is
// online. So a late will that would replace a retained message is dropped if somebody else has published that message since the
// client may have gone.

const (
	// lateMillis is the time after its client has gone from which a will is late.
	lateMillis = 1000
	// checkingMax limits the late wills that are checked at a time.
	checkingMax = 1024
	// checkTimeout is how long a will waits for a loaded index to catch up, which an open transaction can hold up.
	checkTimeout = 5 * time.Second
)

// isLate reports whether a will, which is placed as a record of f, is late and would become its name's retained message.
func (co *coordinator) isLate(s *session.Record, f *topics.Feed, will *model.Record) bool {
	var m mapping.Message
	m.Load(will)
	return f.IsOpen && (m.Retain || f.IsTable()) && co.loop.Millis()-s.GoneSince() >= lateMillis
}

// checkLateWill finds out whether the retained message of a name in f is newer than a session's will. done runs even if the
// coordinator has closed by then.
func (co *coordinator) checkLateWill(s *session.Record, f *topics.Feed, name []byte, done func(superseded bool)) {
	co.wills.checking++
	over := false
	finish := func(superseded bool) {
		if !over {
			over = true
			co.wills.checking--
			done(superseded)
		}
	}
	deadline := co.loop.Now.Add(checkTimeout)
	var await func(ends []stored.Position)
	await = func(ends []stored.Position) {
		if !co.retained.Loaded() {
			deadline = co.loop.Now.Add(checkTimeout)
		}
		if !co.closed && !co.retained.Reached(ends) && co.loop.Now.Before(deadline) {
			co.loop.After(eventloop.TickInterval, func() { await(ends) })
			return
		}
		source, timestamp, exists := co.retained.Latest(name)
		if co.closed || !exists || timestamp < s.GoneSince() {
			finish(false)
			return
		}
		foreign := false
		co.catalog.Feed(source.Shard).Replay(source.Offset, &over, func(r *model.Record) bool {
			foreign = r.Offset == source.Offset && isForeign(r, s.Number)
			return false
		}, func() { finish(foreign) })
		co.loop.After(checkTimeout, func() { finish(foreign) }) // A partition without a leader must not hold up the session.
	}
	co.catalog.FindEnds([]*topics.Feed{f}, await)
}

// isForeign reports whether a record is known to be from another publisher than the session with a number. The session's own last
// message can be later than session.Record.GoneSince, which is only a bound.
func isForeign(r *model.Record, number uint64) bool {
	var o mapping.Origin
	o.Parse(r.ProtocolData)
	return !mapping.FromMQTT(r) || o.Publisher != 0 && o.Publisher != number
}
