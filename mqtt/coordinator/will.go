package coordinator

import (
	"bytes"
	"context"

	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/metrics"
	"millrace/mqtt/session"
	"millrace/mqtt/topics"
	"millrace/node/rpc"
)

// wills appends a coordinator's wills. It has its own appenders, which are closed with the coordinator: by the time a stuck
// append got through, the next coordinator might have published the will and let the client reconnect.
type wills struct {
	appenders  map[*topics.Feed]*topics.Appender
	producerID int64 // The ID for new appenders, or -1 on a single broker.
	renewing   bool
	checking   int // The number of late wills that are being compared with the retained message of their name.
}

// prepareWills gets a producer ID for the wills and then runs done, possibly at once.
func (co *coordinator) prepareWills(done func()) {
	l := co.loop
	if !l.Node.Clustered() {
		done()
		return
	}
	l.Running.Go(func() {
		ctx, cancel := context.WithTimeout(l.Context, call.Timeout)
		defer cancel()
		id, err := l.Node.ProducerIDs.Next(ctx)
		l.Post(func() {
			switch {
			case co.closed:
			case err != nil:
				l.Warn("MQTT clients are waiting for the controller", "err", err)
				l.After(rpc.PauseMax, func() { co.prepareWills(done) })
			default:
				co.wills.producerID = id
				done()
			}
		})
	})
}

// willsReady reports whether wills can be published. If a mirror's source cluster may have used their producer ID, it
// fetches a new one. Existing appenders keep the old ID, because their topics are older than the mirror.
func (co *coordinator) willsReady() bool {
	w := &co.wills
	if !co.loop.Node.Clustered() || w.producerID >= co.catalog.Image.ProducerIDFloor() {
		return true
	}
	if !w.renewing {
		w.renewing = true
		co.prepareWills(func() { w.renewing = false })
	}
	return false
}

func (w *wills) appender(f *topics.Feed) *topics.Appender {
	a := w.appenders[f]
	if a == nil {
		a = topics.NewAppender(f, -1)
		a.ProducerID, w.appenders[f] = w.producerID, a
	}
	return a
}

func (w *wills) sweep() {
	for f, a := range w.appenders {
		a.Trim()
		if f.Topic == nil {
			delete(w.appenders, f)
		}
	}
}

func (w *wills) stop() {
	for _, a := range w.appenders {
		a.Close()
	}
}

// publishWill appends a session's will, and only then stores the session without it.
func (co *coordinator) publishWill(id string, s session.Record, done func(call.Status)) {
	finish := func(bool, int64) {
		co.table.WillDone(id, &s)
		if !co.closed {
			co.store(id, s, done)
		} else if done != nil {
			done(call.Retry)
		}
	}
	will := co.table.TakeWill(id, &s)
	clientID, user := call.SplitSessionKey(id)
	var record model.Record
	place := func() *topics.Feed {
		f, reason := co.role.placer.PlaceWill(will, s.Number>>1, &record)
		if f == nil {
			co.loop.Warn("MQTT will dropped", "client_id", clientID, "user", user, "reason", metrics.ReasonName(reason))
			finish(false, -1)
		}
		return f
	}
	f := place()
	if f == nil {
		return
	}
	if !co.isLate(&s, f, &record) {
		co.wills.appender(f).Append(&record, topics.Waiter{Done: finish})
		return
	}
	will = bytes.Clone(will)
	co.checkLateWill(&s, f, bytes.Clone(record.Key), func(superseded bool) {
		if superseded {
			co.loop.Logger.Debug("MQTT will dropped, because its name has a newer retained message", "client_id", clientID, "user", user)
		}
		if superseded || co.closed {
			finish(false, -1)
			return
		}
		co.catalog.WhenReady(new(false), func() { // The topics may have changed meanwhile.
			if co.closed {
				finish(false, -1)
			} else if f := place(); f != nil {
				co.wills.appender(f).Append(&record, topics.Waiter{Done: finish})
			}
		})
	})
}
