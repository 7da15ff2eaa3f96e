package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/internal/fields"
)

// Session identifies one run of a broker. Requests and acknowledgements from an earlier run are not valid for a later one
// (KIP-903).
type Session struct {
	NodeID int32
	Epoch  int64
}

func appendSession(dst []byte, s Session) []byte {
	dst = binary.AppendVarint(dst, int64(s.NodeID))
	return binary.AppendVarint(dst, s.Epoch)
}

func (r *reader) session() Session {
	return Session{
		NodeID: r.Int32(),
		Epoch:  r.Varint(),
	}
}

// Session returns the broker's current run.
func (b *Broker) Session() Session { return Session{NodeID: b.NodeID, Epoch: b.Epoch} }

// Current reports whether a session is its broker's latest.
func (i *Image) Current(s Session) bool {
	b := i.Broker(s.NodeID)
	return b != nil && b.Epoch == s.Epoch
}

// Live reports whether a broker is registered and not fenced.
func (i *Image) Live(nodeID int32) bool {
	b := i.Broker(nodeID)
	return b != nil && !b.Fenced
}

func staleSession(s Session) Outcome {
	return Outcome{ErrStaleBroker, fmt.Sprintf("broker %d is not registered with epoch %d", s.NodeID, s.Epoch)}
}

// editBroker applies change to a copy of a broker and stores the copy. It refuses a session that is not the broker's latest.
func (t *transaction) editBroker(s Session, change func(*Broker)) Outcome {
	if !t.next.Current(s) {
		return staleSession(s)
	}

	b := *t.next.Broker(s.NodeID)
	change(&b)
	t.putBroker(&b)
	return Outcome{}
}

// FenceBrokers removes brokers from every ISR and elects new leaders. They are fenced together, so that none is elected to
// replace another, and all of them stay eligible if too few replicas remain.
type FenceBrokers struct {
	Brokers []Session
	Stopped bool // a clean stop: the sessions cannot be unfenced
}

// AppendCommand implements Command.
func (c FenceBrokers) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindFenceBrokers, commandVersion)
	dst = appendList(dst, c.Brokers, appendSession)
	return fields.AppendBool(dst, c.Stopped)
}

func parseFenceBrokers(r *reader) FenceBrokers {
	return FenceBrokers{
		Brokers: readList(r, 2, r.session),
		Stopped: r.Bool(),
	}
}

// apply fences the brokers whose sessions are current, and refuses the others.
func (c FenceBrokers) apply(t *transaction) []byte {
	var fenced []int32
	result := each(c.Brokers, func(s Session) Outcome {
		return t.editBroker(s, func(b *Broker) {
			b.Fenced = true
			b.Stopped = b.Stopped || c.Stopped
			fenced = append(fenced, b.NodeID)
		})
	})

	hasFencedInISR := func(p *Partition) bool {
		return slices.ContainsFunc(fenced, func(id int32) bool { return slices.Contains(p.ISR, id) })
	}
	// setISR moves the fenced replicas to the ELR, and editAll elects a leader where one has left the ISR.
	t.editAll(hasFencedInISR, func(d *draft) { d.setISR(without(d.ISR, fenced...)) })
	return result
}

// UnfenceBrokers lets brokers join ISRs again, and lead the offline partitions for which they are eligible.
type UnfenceBrokers struct {
	Brokers []Session
}

// AppendCommand implements Command.
func (c UnfenceBrokers) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindUnfenceBrokers, commandVersion)
	return appendList(dst, c.Brokers, appendSession)
}

func parseUnfenceBrokers(r *reader) UnfenceBrokers {
	return UnfenceBrokers{Brokers: readList(r, 2, r.session)}
}

func (c UnfenceBrokers) apply(t *transaction) []byte {
	result := each(c.Brokers, func(s Session) Outcome {
		return t.editBroker(s, func(b *Broker) {
			b.Fenced = b.Stopped // After a clean stop, a broker stays fenced until it has registered again.
			if !b.Fenced {
				b.Lost = false
			}
		})
	})

	t.normalizeAll()
	return result
}
