package mqtt

import (
	"context"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/node/auth"
)

// signedWill begins a stored will that names its author. No PUBLISH begins with it.
const signedWill = 0

// encodeWill stores a will as the first byte and the body of an MQTT 5 PUBLISH.
func encodeWill(will *packet.Publish) []byte {
	p := *will
	p.ID, p.Properties = 1, nil
	var e packet.Property
	for list, before := will.Properties, will.Properties; list.Next(&e); before = list {
		if e.ID != packet.WillDelay {
			p.Properties = append(p.Properties, before[:len(before)-len(list)]...)
		}
	}
	b := p.Append(nil, packet.V5)
	head, _ := packet.Framing(b)
	return append(b[:1], b[head:]...)
}

// decodeWill returns nil if b is no will.
func decodeWill(b []byte) *packet.Publish {
	p := new(packet.Publish)
	if len(b) == 0 || p.Parse(packet.V5, b[0], b[1:]) != packet.Success || len(p.Name) == 0 {
		return nil
	}
	return p
}

// signWill adds the login to an encoded will, which any node may have to authorize long after the connection has ended.
func signWill(will []byte, author *auth.Session) []byte {
	if author == nil {
		return will
	}
	return append(author.Append([]byte{signedWill}), will...)
}

// placeWill is placeAs for a stored will, with the rights that its author has now. It sets the protocol data too.
func (l *loop) placeWill(stored []byte, spread uint64, record *model.Record) (*feed, packet.Reason) {
	var author *auth.Session
	if stored[0] == signedWill {
		r := fields.New(stored[1:])
		author = l.node.Access.ParseSession(&r)
		stored = r.Rest()
	} else if l.node.Config.Access.Enabled {
		author = l.node.Access.Assume(auth.Anonymous, auth.Origin{})
	}
	will := decodeWill(stored)
	switch {
	case will == nil:
		return nil, packet.Malformed
	case author.Revoked():
		return nil, packet.NotAuthorized
	}
	f, reason := l.placeAs(rightsOf(author), will, spread, record)
	record.ProtocolData = (&origin{qos: will.QoS}).append(nil)
	return f, reason
}

// wills appends a coordinator's wills. Its appenders end with the coordinator: by the time a stuck append got through, the
// successor might have published the will and let the client back in.
type wills struct {
	appenders  map[*feed]*appender
	producerID int64 // of new appenders; -1 on a single broker
	renewing   bool
}

// prepareWills gets a producer id for the wills, and then runs done, possibly at once.
func (co *coordinator) prepareWills(done func()) {
	l, s := co.loop, co.loop.server
	if !l.node.Clustered() {
		done()
		return
	}
	s.running.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, callTimeout)
		defer cancel()
		id, err := s.node.ProducerIDs.Next(ctx)
		l.post(func() {
			switch {
			case co.closed:
			case err != nil:
				s.warn("MQTT clients are waiting for the controller", "err", err)
				l.after(retryPauseMax, func() { co.prepareWills(done) })
			default:
				co.wills.producerID = id
				done()
			}
		})
	})
}

// willsReady reports whether wills can be published. If a mirror's source may have used their producer id, it gets another. The
// appenders that exist keep theirs: their topics are older than the mirror.
func (co *coordinator) willsReady() bool {
	l, w := co.loop, &co.wills
	if !l.node.Clustered() || w.producerID >= l.image.ProducerIDFloor() {
		return true
	}
	if !w.renewing {
		w.renewing = true
		co.prepareWills(func() { w.renewing = false })
	}
	return false
}

func (w *wills) appender(f *feed) *appender {
	a := w.appenders[f]
	if a == nil {
		a = newAppender(f, -1, false)
		a.ProducerID, w.appenders[f] = w.producerID, a
	}
	return a
}

func (w *wills) sweep() {
	for f, a := range w.appenders {
		a.Trim()
		if f.topic == nil {
			delete(w.appenders, f)
		}
	}
}

func (w *wills) stop() {
	for _, a := range w.appenders {
		a.Close()
	}
}

// publishWill appends the will, and only then stores the session without it.
func (co *coordinator) publishWill(id string, s session.Record, done func(status)) {
	finish := func(status, int64) {
		co.table.WillDone(id)
		if !co.closed {
			co.store(id, s, done)
		} else if done != nil {
			done(statusRetry)
		}
	}
	var record model.Record
	will := co.table.TakeWill(id, &s)
	f, reason := co.loop.placeWill(will, s.Number>>1, &record)
	if f == nil {
		clientID, user := splitSessionKey(id)
		co.loop.server.warn("MQTT will dropped", "client_id", clientID, "user", user, "reason", reasonName(reason))
		finish(statusGone, -1)
		return
	}
	co.wills.appender(f).add(&record, waiter{done: finish})
}
