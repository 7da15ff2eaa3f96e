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

// features sums up a connection's subscriptions for the hot paths. noLocal and hasIDs may outlast the last that needs them.
type features struct {
	shares   []*subscription
	owing    *subscription // whose retained messages come next
	noLocal  bool
	hasIDs   bool
	fetching bool // retained messages
}

func (c *conn) noteFeatures() {
	c.features = features{fetching: c.fetching}
	for _, s := range c.subscriptions {
		if s.share != nil {
			c.shares = append(c.shares, s)
		}
	}
	c.addFeatures(c.subscriptions)
}

// addFeatures notes the options of new or updated subscriptions.
func (c *conn) addFeatures(changed []*subscription) {
	for _, s := range changed {
		c.noLocal = c.noLocal || s.options&packet.NoLocal != 0
		c.hasIDs = c.hasIDs || s.id != 0
	}
	if c.owing != nil {
		changed = c.subscriptions
	}
	c.owing = linkOwing(changed)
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
func (c *conn) admit(p *packet.Subscribe) (requested []*subscription, reasons []packet.Reason) {
	id, _ := p.Properties.Number(packet.SubscriptionID)
	count, cost, most := len(c.subscriptions), c.filtersCost(), c.loop.server.config.FiltersMax
	for text, options := range p.Filters {
		s := newSubscription(string(text), options, id)
		if c.session.Bridge && s.share == nil {
			s.options |= packet.NoLocal | packet.RetainAsPublished
		}
		reason := checkFilter(s.filter)
		if reason == packet.Success && !c.rights.maySubscribe(c.loop, s) {
			reason = packet.NotAuthorized
		}
		if reason == packet.Success && c.findSubscription(s.filter) == nil {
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
	requested, reasons := c.admit(p)
	var ends []position
	all := &countdown{left: 1, then: func() {
		if c.closed {
			return
		}
		var changed []*subscription
		serial, count := l.subscribes, len(c.subscriptions)
		for i, s := range requested {
			if reasons[i] < packet.Unspecified {
				changed = append(changed, c.install(s, ends))
			}
		}
		c.attachAt(ends, c.subscriptions[count:])
		c.lowerBarriers(changed, serial, ends)
		c.addFeatures(changed)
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

// install adds a subscription or updates the old one with the same filter, and returns the one that the connection has.
func (c *conn) install(s *subscription, ends []position) *subscription {
	old := c.findSubscription(s.filter)
	if old != nil {
		old.options, old.id = s.options, s.id
		delete(c.loop.statistics.told, old)
		s = old
	} else if c.addSubscription(s); s.share != nil {
		c.shares = append(c.shares, s)
		c.pollShare(s)
	}
	_, viaKafka := kafkaTopic(s.filter)
	if s.share == nil && !viaKafka && s.options&packet.RetainedNever == 0 && (old == nil || s.options&packet.RetainedIfNew == 0) {
		c.loop.subscribes++
		s.owed = &owedRetained{before: ends, serial: c.loop.subscribes}
	}
	c.noteChange(s)
	return s
}

func (c *conn) unsubscribe(p *packet.Subscribe) {
	var reasons []packet.Reason
	all := &countdown{left: 1, then: func() { c.acknowledge(packet.TypeUnsuback, p.ID, reasons) }}
	plain := true // the removed subscriptions leave the feeds and features as they are
	for text := range p.Filters {
		s := c.findSubscription(string(text))
		if s == nil {
			reasons = append(reasons, packet.NoSubscription)
			continue
		}
		reasons = append(reasons, packet.Success)
		if s.share != nil {
			c.leaveShare(s)
			all.left++
			c.loop.ask(c.shareRequest(opLeave, s), nil, func(*response) { all.done() })
		}
		c.removeSubscription(s)
		c.noteChange(s)
		plain = plain && s.isPlain() && s.owed == nil
	}
	if !plain || !slices.ContainsFunc(c.subscriptions, (*subscription).isPlain) {
		c.attach(func(f *feed) position { return f.since(c.loop.millis()) })
		c.noteFeatures()
	}
	all.done()
}

func (c *conn) acknowledge(kind byte, id uint16, reasons []packet.Reason) {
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
		c.fetching = false
		if r.Status != statusOK {
			c.end(r.Status.reason())
			return
		}
		for _, m := range r.Messages {
			c.queue.Push(c.loop.deliveryOf(m, s, flagRetain))
		}
		c.noteChange(s)
		owed.from = r.From
		if r.From == "" && s.owed == owed && s == c.owing {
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
