package client

import (
	"bytes"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/mqtt/call"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/topics"
)

// This file refuses the retained messages for whose names the coordinator's index has no room. Package retained describes the
// allowance, which spares publishers from asking while there is plenty.

// allowanceAge is the age from which an allowance that is in use is renewed.
const allowanceAge = time.Second

// allowance is what a loop may publish of retained messages without asking, in units of call.NameCost.
type allowance struct {
	granted, spent int64
	at             time.Time // When it was granted.
	renewing       bool
}

// unadmittedAppend is a message that waits for the admission of its name, or behind one that does.
type unadmittedAppend struct {
	deferredAppend
	name    []byte // nil if it needs no admission itself
	durable bool
}

func (h *Hub) renewAllowance(r *call.Response) {
	if a := &h.allowance; r.Status == call.OK {
		a.granted, a.spent, a.at = r.Allowance, 0, h.loop.Now
	}
}

// allows reports whether a retained message may be published without asking, and counts it if so. It renews the allowance in the
// background, well before it runs out.
func (h *Hub) allows(name []byte) bool {
	a, cost := &h.allowance, call.NameCost(name)
	if a.spent+cost > a.granted {
		return false
	}
	a.spent += cost
	if !a.renewing && (a.spent > a.granted/8 || h.loop.Now.Sub(a.at) > allowanceAge) {
		a.renewing = true
		h.calls.Ask(&call.Request{Op: call.OpAdmit}, nil, func(r *call.Response) {
			a.renewing = false
			h.renewAllowance(r)
		})
	}
	return true
}

// admitting reports whether any message waits for admission. q may be nil.
func (q *deferral) admitting() bool { return q != nil && len(q.unadmitted) > 0 }

// awaitAdmission holds a message back until the coordinator has answered for those before it and, if asks is set, for its name.
func (q *deferral) awaitAdmission(f *topics.Feed, r *model.Record, ticket session.Ticket, durable, asks bool) {
	u := unadmittedAppend{deferredAppend: q.hold(f, r, ticket), durable: durable}
	if asks {
		u.name = bytes.Clone(r.Key)
	}
	q.unadmitted = append(q.unadmitted, u)
	if len(q.unadmitted) == 1 {
		q.conn.hub.loop.Later(q.askAdmission)
	}
}

// askAdmission asks for all names that wait, in one call, and then for those that have arrived meanwhile.
func (q *deferral) askAdmission() {
	c, count := q.conn, len(q.unadmitted)
	request := &call.Request{Op: call.OpAdmit}
	for _, u := range q.unadmitted {
		if u.name != nil {
			request.Names = append(request.Names, u.name)
		}
	}
	if len(request.Names) == 0 {
		q.admit(count, &call.Response{})
		return
	}
	c.hub.calls.Ask(request, nil, func(r *call.Response) {
		c.hub.renewAllowance(r)
		q.admit(count, r)
		if q.admitting() {
			q.askAdmission()
		}
	})
}

// admit passes on the first count messages, or refuses them, as the coordinator has answered.
func (q *deferral) admit(count int, answer *call.Response) {
	c, asked := q.conn, 0
	// Once the session is released, the messages of its next connection may be in the log, and must not be overtaken.
	stale := answer.Status != call.OK || c.session.Fenced() || c.session.Phase() == session.Releasing
	var r model.Record
	for _, u := range q.unadmitted[:count] {
		q.release(u.deferredAppend, &r)
		refused := false
		if u.name != nil {
			_, refused = slices.BinarySearch(answer.Refused, asked)
			asked++
		}
		switch {
		case stale:
			c.Published(u.ticket, packet.Unspecified)
		case refused:
			c.hub.loop.Metrics.Budgets.Retained.Refusals.Add(1)
			c.warnOfName("retained MQTT message refused, because the index has no room for a new name: "+
				"clear unused names or raise millrace.mqtt.retained.index.bytes.max", u.name)
			c.Published(u.ticket, packet.QuotaExceeded)
		default:
			c.append(u.feed, &r, u.ticket, u.durable)
		}
	}
	q.unadmitted = append([]unadmittedAppend(nil), q.unadmitted[count:]...)
	c.Wake()
}
