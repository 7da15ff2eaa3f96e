package mqtt

import (
	"time"

	"millrace/access/acl"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/sys"
)

const statisticsInterval = 10 * time.Second

// statistics publishes this node's $SYS figures to the clients of one loop. They go out at QoS 0 and are never stored.
type statistics struct {
	meter   sys.Meter
	names   [][]byte
	due     time.Time
	told    map[*subscription][]string // the values that each was sent, by figure
	matches []*subscription
	counted sys.Totals // since the last tick; plain numbers, so that counting costs a message no atomic operation
}

// tick sends all figures to new subscriptions, and once an interval those that changed to the others.
func (t *statistics) tick(l *loop) {
	for i, n := range t.counted {
		if n > 0 {
			l.server.metrics.totals[i].Add(n)
		}
	}
	clear(t.counted[:])
	if t.names == nil {
		for _, f := range t.meter.Figures() {
			t.names = append(t.names, []byte(f.Name))
		}
	}
	periodic := !l.now.Before(t.due)
	if !periodic && !t.hasNewSubscription(l) {
		return
	}
	if periodic {
		t.due = l.now.Add(statisticsInterval)
	}
	t.meter.Observe(l.server.sample(l.now))
	told := map[*subscription][]string{}
	for i, f := range t.meter.Figures() {
		for _, s := range t.subscribers(l, i) {
			values, known := t.told[s]
			if told[s] == nil {
				told[s] = append(values, make([]string, len(t.names)-len(values))...)
			}
			changed := f.Value != "" && f.Value != told[s][i]
			if changed && (periodic || !known) && s.reader.sink.(*conn).sendFigure(s, f, !known) {
				told[s][i] = f.Value
			}
		}
	}
	t.told = told
}

func (t *statistics) hasNewSubscription(l *loop) bool {
	for i := range t.names {
		for _, s := range t.subscribers(l, i) {
			if t.told[s] == nil {
				return true
			}
		}
	}
	return false
}

// subscribers returns the subscriptions of connected clients that match a figure. They are valid until the next call.
func (t *statistics) subscribers(l *loop, figure int) []*subscription {
	all := l.subscriptions.AppendMatches(t.matches[:0], t.names[figure])
	t.matches = all[:0]
	for _, s := range all {
		if c, ok := s.reader.sink.(*conn); ok && c.session.Phase() == session.Serving {
			t.matches = append(t.matches, s)
		}
	}
	return t.matches
}

// sendFigure reports whether the client has the value, or does not want it. The first of a subscription counts as retained.
func (c *conn) sendFigure(s *subscription, f sys.Figure, first bool) bool {
	p := packet.Publish{Name: []byte(f.Name), Payload: []byte(f.Value), Retain: first || s.options&packet.RetainAsPublished != 0}
	if first && s.options&packet.RetainedNever != 0 {
		return true
	}
	if !c.hasRoom(0) || c.rights != nil && !c.rights.allowsName(acl.Read, DefaultTopic, p.Name) {
		return false
	}
	if s.id != 0 {
		p.Properties = p.Properties.WithNumber(packet.SubscriptionID, s.id)
	}
	c.write(p.Append(nil, c.session.Version))
	return true
}

func (s *Server) sample(now time.Time) sys.Sample {
	m, net := s.Metrics(), s.net.Metrics()
	sample := sys.Sample{Version: s.options.Version, Uptime: now.Sub(s.began), Connected: m.Clients,
		ConnectedMax: s.metrics.clientsMax.Load(), Sockets: net.ConnectionsOpen.Load(), Subscriptions: m.Subscriptions,
		Sessions: m.Sessions, OfflineSessions: m.OfflineSessions, Retained: m.Retained, SharedGroups: m.SharedGroups}
	sample.Totals = sys.Totals{
		sys.BytesReceived: net.BytesIn.Load(), sys.BytesSent: net.BytesOut.Load(), sys.SocketsOpened: net.ConnectionsTotal.Load(),
		sys.PacketsReceived: net.FramesIn.Load(), sys.PacketsSent: m.Delivered,
		sys.PublishReceived: m.Published + m.Refused, sys.PublishSent: m.Delivered,
		sys.PublishDropped: m.SkippedStale + m.SkippedExpired + m.SkippedTooLarge,
	}
	for i := range sample.Totals {
		sample.Totals[i] += s.metrics.totals[i].Load()
	}
	return sample
}

func (l *loop) countConnect() {
	m := &l.server.metrics
	l.statistics.counted[sys.Connections]++
	for n, most := m.clients.Add(1), m.clientsMax.Load(); n > most && !m.clientsMax.CompareAndSwap(most, n); {
		most = m.clientsMax.Load()
	}
}
