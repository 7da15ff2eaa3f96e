package mqtt

import (
	"bytes"
	"slices"
	"strings"

	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
)

const (
	filterBytesMin  = 256 << 10 // what the filters of a session may take together, at least
	filterBytesEach = 128       // and for each that millrace.mqtt.filters.max allows
	filterLevelsMax = 201       // of a filter with a wildcard, where each level is a node of the tree
	levelBytes      = 16        // what such a level counts towards those bytes
)

// features sums up a connection's subscriptions for the hot paths.
type features struct {
	shares   []*subscription
	owing    *subscription // whose retained messages come next
	noLocal  bool
	hasIDs   bool
	fetching bool // retained messages
}

func (c *conn) noteFeatures() {
	c.features = features{fetching: c.fetching, owing: c.linkOwing()}
	for _, s := range c.subscriptions {
		c.noLocal = c.noLocal || s.options&packet.NoLocal != 0
		c.hasIDs = c.hasIDs || s.id != 0
		if s.share != nil {
			c.shares = append(c.shares, s)
		}
	}
	c.placeBarrier(c.owing)
}

func newSubscription(filter string, options packet.Options, id uint32) *subscription {
	s := &subscription{filter: filter, options: options, id: id}
	if strings.HasPrefix(filter, packet.SharePrefix) {
		// A message goes to another member if its receiver disappears, which QoS 2 forbids.
		s.share, s.options = new(membership), options&^3|packet.Options(min(options.QoS(), 1))
	}
	return s
}

// heldOf returns the subscription, or nil, that a list has for each filter of a packet, in one pass over both.
func heldOf(list []*subscription, p *packet.Subscribe) map[string]*subscription {
	held := map[string]*subscription{}
	for text := range p.Filters {
		held[string(text)] = nil
	}
	for _, s := range list {
		if _, named := held[s.filter]; named {
			held[s.filter] = s
		}
	}
	return held
}

func (c *conn) onSubscribe(kind byte, body []byte) packet.Reason {
	p := new(packet.Subscribe)
	if fault := p.Parse(c.session.Version, kind, bytes.Clone(body)); fault != packet.Success {
		return fault
	}
	count := 0
	for range p.Filters {
		count++
	}
	if count > max(2*c.loop.server.config.FiltersMax, 1000) {
		c.loop.server.warnOfFilters(c.clientID, count)
		return packet.QuotaExceeded
	}
	if !c.session.Fits(packet.AppendSuback(nil, c.session.Version, packet.TypeSuback, p.ID, make([]packet.Reason, count))) {
		return packet.TooLarge
	}
	if kind == packet.TypeSubscribe {
		c.whenSettled(func() { c.subscribe(p) })
	} else {
		c.whenSettled(func() { c.unsubscribe(p) })
	}
	return packet.Success
}

// checkFilter returns why a client may not subscribe to a valid filter, or Success.
func checkFilter(text string) packet.Reason {
	if packet.IsShared(text) {
		text = unshared(text)
	}
	switch topic, viaKafka := kafkaTopic(text); {
	case viaKafka && filter.Wild(topic):
		return packet.WildcardsUnsupported
	case viaKafka && topic == SessionsTopic:
		return packet.NotAuthorized
	case filter.Wild(text) && strings.Count(text, "/") >= filterLevelsMax, strings.HasPrefix(text, packet.SharePrefix):
		return packet.InvalidFilter
	}
	return packet.Success
}

func filterCost(text string) int {
	if filter.Wild(text) {
		return len(text) + levelBytes*strings.Count(text, "/")
	}
	return len(text)
}

// admit returns the requested subscriptions, and for each the granted QoS or the reason to refuse it.
func (c *conn) admit(p *packet.Subscribe, held map[string]*subscription) (requested []*subscription, reasons []packet.Reason) {
	id, _ := p.Properties.Number(packet.SubscriptionID)
	count, cost, most := len(c.subscriptions), 0, c.loop.server.config.FiltersMax
	for _, s := range c.subscriptions {
		cost += filterCost(s.filter)
	}
	for text, options := range p.Filters {
		s := newSubscription(string(text), options, id)
		if c.session.Bridge && s.share == nil {
			s.options |= packet.NoLocal | packet.RetainAsPublished
		}
		reason := checkFilter(s.filter)
		if reason == packet.Success && !c.rights.maySubscribe(c.loop, s) {
			reason = packet.NotAuthorized
		}
		if reason == packet.Success && held[s.filter] == nil {
			if count >= most || cost+filterCost(s.filter) > max(filterBytesMin, most*filterBytesEach) {
				reason = packet.QuotaExceeded
				c.loop.server.warnOfFilters(c.clientID, count+1)
			} else {
				count, cost = count+1, cost+filterCost(s.filter)
			}
		}
		requested, reasons = append(requested, s), append(reasons, max(reason, packet.Reason(s.options.QoS())))
	}
	return requested, reasons
}

func (c *conn) subscribe(p *packet.Subscribe) {
	l := c.loop
	l.sync()
	held := heldOf(c.subscriptions, p)
	requested, reasons := c.admit(p, held)
	var ends []position
	all := &countdown{left: 1, then: func() {
		if c.closed {
			return
		}
		var added []*subscription
		serial := l.subscribes
		for i, s := range requested {
			if reasons[i] < packet.Unspecified && c.install(s, held[s.filter], ends) {
				added, held[s.filter] = append(added, s), s
			}
		}
		c.attachAt(ends, added)
		c.lowerBarriers(serial, ends)
		c.acknowledge(packet.TypeSuback, p.ID, reasons)
	}}
	for i, s := range requested {
		if s.share != nil && reasons[i] < packet.Unspecified {
			all.left++
			l.ask(c.shareRequest(opTake, s), &c.closed, func(r *response) {
				if r.Status != statusOK {
					reasons[i] = packet.QuotaExceeded
				}
				if r.Status == statusFull {
					l.server.warn("MQTT subscription refused: there are too many shared groups", "client_id", c.clientID, "limit", groupsMax)
				}
				all.done()
			})
		}
	}
	l.findEnds(l.feedsOf(requested, false), func(found []position) {
		ends = found
		all.done()
	})
}

// install adds a subscription or updates the old one with the same filter, and reports whether it is new.
func (c *conn) install(s, old *subscription, ends []position) bool {
	if old != nil {
		old.options, old.id = s.options, s.id
		delete(c.loop.statistics.told, old)
		s = old
	} else if c.add(s); s.share != nil {
		c.pollShare(s)
	}
	_, viaKafka := kafkaTopic(s.filter)
	if s.share == nil && !viaKafka && s.options&packet.RetainedNever == 0 && (old == nil || s.options&packet.RetainedIfNew == 0) {
		c.loop.subscribes++
		s.owed = &owedRetained{before: ends, serial: c.loop.subscribes}
	}
	return old == nil
}

func (c *conn) unsubscribe(p *packet.Subscribe) {
	var reasons []packet.Reason
	all := &countdown{left: 1, then: func() { c.acknowledge(packet.TypeUnsuback, p.ID, reasons) }}
	held := heldOf(c.subscriptions, p)
	for text := range p.Filters {
		s := held[string(text)]
		if delete(held, string(text)); s == nil {
			reasons = append(reasons, packet.NoSubscription)
			continue
		}
		reasons = append(reasons, packet.Success)
		if s.share != nil {
			c.leaveShare(s)
			all.left++
			c.loop.ask(c.shareRequest(opLeave, s), nil, func(*response) { all.done() })
		}
		c.remove(slices.Index(c.subscriptions, s))
	}
	c.attachAt(nil, nil)
	c.noteFeatures()
	all.done()
}

func (c *conn) acknowledge(kind byte, id uint16, reasons []packet.Reason) {
	c.noteFeatures()
	c.session.Gate()
	c.write(packet.AppendSuback(nil, c.session.Version, kind, id, reasons))
	c.proceed()
}

// fetchRetained queues the next part of the retained messages that are owed, once the backlog before them is.
func (c *conn) fetchRetained() {
	if c.owing == nil || c.fetching || c.queue.Len() >= queueMax || !c.atBarrier() {
		return
	}
	s := c.owing
	q, owed := c.request(opRetained), s.owed
	q.Filter, q.From, q.Positions, c.fetching = s.filter, owed.from, owed.before, true
	c.loop.ask(q, &c.closed, func(r *response) {
		if c.fetching = false; r.Status != statusOK {
			c.end(r.Status.reason())
			return
		}
		for _, m := range r.Messages {
			c.queue.Push(c.loop.deliveryOf(m, s, flagRetain))
		}
		if owed.from = r.From; r.From == "" && s.owed == owed && s == c.owing {
			s.owed, c.owing = nil, owed.next
			c.session.Touch()
			c.placeBarrier(c.owing)
		}
		c.wake()
	})
}

func (l *loop) deliveryOf(m reference, via *subscription, flags byte) delivery {
	return delivery{feed: l.feed(m.Position.Shard), offset: m.Position.Offset, via: via, qos: min(m.QoS, via.options.QoS()), flags: flags}
}

// abandon implements persistent.
func (c *conn) abandon() {
	if c.session.Persistent() {
		c.session.Expiry = 0
		c.loop.reportAbandoned(c.clientID, len(c.session.Inflight())+c.queue.Len(), 0)
		c.loop.later(func() { c.end(packet.QuotaExceeded) })
	}
}
