package mqtt

import (
	"slices"

	"millrace/mqtt/call"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// These are the types of package call as they travel between nodes. gob sends their names, their field names and, for
// slices, the name of this package, so none of them may be renamed or moved.
type (
	operation  uint8
	status     uint8
	position   stored.Position
	claimTimes []position

	request struct {
		Op        operation
		Repeated  bool
		Wait      bool
		ClientID  string
		Session   session.Record
		Clean     bool
		Evicted   uint64
		Filter    string
		From      string
		Positions []position
		Missed    []position
		Covered   []position
		Impatient bool
		Window    int
		Names     [][]byte
	}

	response struct {
		Status    status
		Session   session.Record
		Claims    claimTimes
		Messages  []reference
		From      string
		Refused   []int
		Allowance int64
	}

	reference struct {
		Position position
		QoS      byte
		Retain   bool
	}
)

func encodeRequest(q *call.Request) request {
	return request{
		Op: operation(q.Op), Repeated: q.Repeated, Wait: q.Wait,
		ClientID: q.ClientID, Session: q.Session, Clean: q.Clean, Evicted: q.Evicted,
		Filter: q.Filter, From: q.From, Window: q.Window, Names: q.Names,
		Positions: convert[position](q.Positions), Missed: convert[position](q.Missed),
		Covered: convert[position](q.Covered), Impatient: q.Impatient,
	}
}

func (q *request) decode() *call.Request {
	return &call.Request{
		Op: call.Op(q.Op), Repeated: q.Repeated, Wait: q.Wait,
		ClientID: q.ClientID, Session: q.Session, Clean: q.Clean, Evicted: q.Evicted,
		Filter: q.Filter, From: q.From, Window: q.Window, Names: q.Names,
		Positions: convert[stored.Position](q.Positions), Missed: convert[stored.Position](q.Missed),
		Covered: convert[stored.Position](q.Covered), Impatient: q.Impatient,
	}
}

func encodeResponse(r *call.Response) *response {
	w := &response{Status: status(r.Status), Session: r.Session, Claims: convert[position](r.Claims), From: r.From}
	w.Refused, w.Allowance = r.Refused, r.Allowance
	w.Messages = slices.Grow(w.Messages, len(r.Messages))
	for _, m := range r.Messages {
		w.Messages = append(w.Messages, reference{position(m.Position), m.QoS, m.Retain})
	}
	return w
}

func (w *response) decode() *call.Response {
	r := &call.Response{Status: call.Status(w.Status), Session: w.Session, Claims: convert[stored.Position](w.Claims), From: w.From}
	r.Refused, r.Allowance = w.Refused, w.Allowance
	r.Messages = slices.Grow(r.Messages, len(w.Messages))
	for _, m := range w.Messages {
		r.Messages = append(r.Messages, call.Reference{Position: stored.Position(m.Position), QoS: m.QoS, Retain: m.Retain})
	}
	return r
}

func convert[To, From position | stored.Position](from []From) []To {
	if len(from) == 0 {
		return nil
	}
	to := make([]To, len(from))
	for i, p := range from {
		to[i] = To(p)
	}
	return to
}
