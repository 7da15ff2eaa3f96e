package client

import (
	"time"

	"millrace/access/acl"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/metrics"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
	"millrace/mqtt/topics"
)

const statisticsInterval = 10 * time.Second

// statistics publishes this node's $SYS figures to the clients of one loop. They are sent at QoS 0 and never stored.
type statistics struct {
	sample  func(time.Time) sys.Sample
	meter   sys.Meter
	names   [][]byte // The topic name of each figure.
	due     time.Time
	sent    map[*fanout.Subscription][]string // The last value of each figure that each subscription was sent.
	matches []*fanout.Subscription
	// counted has the counts since the last tick. They are plain integers, so that a message costs no atomic operation.
	counted sys.Totals
}

// tick sends all figures to new subscriptions, and once per interval sends the changed figures to the others.
func (t *statistics) tick(l *eventloop.Loop, router *fanout.Router) {
	for i, n := range t.counted {
		if n > 0 {
			l.Metrics.Totals[i].Add(n)
		}
	}
	clear(t.counted[:])
	if t.names == nil {
		for _, f := range t.meter.Figures() {
			t.names = append(t.names, []byte(f.Name))
		}
	}
	periodic := !l.Now.Before(t.due)
	if !periodic && !t.hasNewSubscription(router) {
		return
	}
	if periodic {
		t.due = l.Now.Add(statisticsInterval)
	}
	t.meter.Observe(t.sample(l.Now))
	sent := map[*fanout.Subscription][]string{}
	for i, f := range t.meter.Figures() {
		for _, s := range t.subscribers(router, i) {
			values, known := t.sent[s]
			if sent[s] == nil {
				sent[s] = append(values, make([]string, len(t.names)-len(values))...)
			}
			changed := f.Value != "" && f.Value != sent[s][i]
			if changed && (periodic || !known) && s.Sink().(*Conn).sendFigure(s, f, !known) {
				sent[s][i] = f.Value
			}
		}
	}
	t.sent = sent
}

func (t *statistics) hasNewSubscription(router *fanout.Router) bool {
	for i := range t.names {
		for _, s := range t.subscribers(router, i) {
			if t.sent[s] == nil {
				return true
			}
		}
	}
	return false
}

// subscribers returns the subscriptions of connected clients that match a figure. They are valid until the next call.
func (t *statistics) subscribers(router *fanout.Router, figure int) []*fanout.Subscription {
	t.matches = t.matches[:0]
	for _, s := range router.Matching(t.names[figure], nil) {
		if c, ok := s.Sink().(*Conn); ok && c.session.Phase() == session.Serving {
			t.matches = append(t.matches, s)
		}
	}
	return t.matches
}

func (t *statistics) countConnect(m *metrics.Counters) {
	t.counted[sys.Connections]++
	for n, most := m.Clients.Add(1), m.ClientsMax.Load(); n > most && !m.ClientsMax.CompareAndSwap(most, n); {
		most = m.ClientsMax.Load()
	}
}

// sendFigure sends a figure, and reports whether the client now has it or does not want it. The first value that a
// subscription gets counts as a retained message.
func (c *Conn) sendFigure(s *fanout.Subscription, f sys.Figure, first bool) bool {
	p := packet.Publish{Name: []byte(f.Name), Payload: []byte(f.Value), Retain: first || s.Options&packet.RetainAsPublished != 0}
	if first && s.Options&packet.RetainedNever != 0 {
		return true
	}
	if !c.hasRoom(0) || c.rights != nil && !c.rights.AllowsName(acl.Read, topics.DefaultTopic, p.Name) {
		return false
	}
	if s.ID != 0 {
		p.Properties = p.Properties.WithNumber(packet.SubscriptionID, s.ID)
	}
	c.write(p.Append(nil, c.session.Version))
	return true
}
