package retained

import (
	"fmt"

	"millrace/mqtt/call"
	"millrace/mqtt/mapping"
)

// A loaded index never evicts a name, so a publisher must learn before its acknowledgement that there is no room for a new one. Yet
// publishers should not wait for the coordinator while there is plenty. So each loop gets an allowance, a small part of the free
// room, against which it counts its retained messages as if all their names were new. A loop whose allowance does not cover a
// message asks for its name to be admitted. Admission ends at seven eighths of the budget. The rest is for the allowances that
// are outstanding then, and for a successor, whose index of the same names may be a little larger.

const (
	// allowanceDivisor is the divisor of the free room that gives one loop's allowance.
	allowanceDivisor = 128
	// reservationMillis is how long the room for an admitted name is held.
	reservationMillis = 60_000
	// clearedBytesMax limits Index.cleared.
	clearedBytesMax = 4 << 20
)

// room returns how many bytes of new names may still be admitted. It is negative if they have taken more.
func (x *Index) room() int64 {
	most := x.loop.Config.RetainedBytesMax
	return most - most/8 - x.copied.Bytes()
}

// fits reports whether there is room for a new name. Only a message that may have been admitted gets the last eighth.
func (x *Index) fits(m *mapping.Message, e *entry) bool {
	if admitted := m.QoS > 0 && mapping.FromMQTT(m.Record); !m.Unserved && (e.inTable || admitted || !x.loaded) {
		return x.namesOf(e).Bytes() < x.loop.Config.RetainedBytesMax
	}
	return x.room() > 0
}

// overflow reports a message that is stored, but has found no room in the index.
func (x *Index) overflow(name []byte, e *entry) {
	counters := &x.loop.Metrics
	counters.RetainedOverflow.Add(1)
	if e.inTable {
		counters.Budgets.Keys.Refusals.Add(1)
	} else {
		counters.Budgets.Retained.Refusals.Add(1)
	}
	if x.loaded {
		x.warnOfOverflow("name", fmt.Sprintf("%.200s", name))
	} else {
		x.skipped++
	}
}

func (x *Index) warnOfOverflow(attributes ...any) {
	x.loop.Warn("retained MQTT messages are stored but not served: raise millrace.mqtt.retained.index.bytes.max",
		append(attributes, "names", x.loop.Metrics.Retained.Load(), "limit", x.loop.Config.RetainedBytesMax)...)
}

// Allowance returns how many bytes of names, as call.NameCost counts them, a loop may publish without asking.
func (x *Index) Allowance() int64 {
	unread := x.reader.Lag()
	if !x.loaded {
		unread = x.unloaded
	}
	if unread < 0 {
		return 0
	}
	return max(x.room()-unread*call.NameCost(nil), 0) / allowanceDivisor
}

// Admit answers a call.OpAdmit request.
func (x *Index) Admit(q *call.Request) *call.Response {
	r := &call.Response{Allowance: x.Allowance()}
	if !x.loaded {
		if r.Allowance == 0 {
			r.Status = call.Retry
		}
		return r
	}
	for i, name := range q.Names {
		e, exists := x.get(name)
		switch {
		case exists && !e.inTable && !e.reserved:
		case x.room() <= 0 && !e.reserved:
			r.Refused = append(r.Refused, i)
		case !e.inTable:
			now := x.loop.Millis()
			x.copied.Put(name, x.codec.encode(&entry{reserved: true, timestamp: now, expires: now + reservationMillis}))
		}
	}
	x.report()
	return r
}

func (x *Index) report() {
	budgets := &x.loop.Metrics.Budgets
	budgets.Retained.Used.Store(x.copied.Bytes())
	budgets.Keys.Used.Store(x.keys.Bytes())
}
