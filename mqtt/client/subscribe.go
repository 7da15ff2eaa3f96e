package client

import (
	"bytes"
	"slices"
	"strings"

	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/fanout"
	"millrace/mqtt/filter"
	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
	"millrace/mqtt/stored"
	"millrace/mqtt/topics"
)

const (
	// The filters of a session may together have a filter.Cost of filterBytesEach for each subscription that
	// millrace.mqtt.filters.max allows, or of filterBytesMin if that is more.
	filterBytesEach = 128
	filterBytesMin  = 256 << 10
	// filterLevelsMax limits the levels of a filter with a wildcard, because each becomes a node of a filter.Tree.
	filterLevelsMax = 201
)

// reviewSubscriptions recomputes all that the connection derives from its subscriptions.
func (c *Conn) reviewSubscriptions() {
	c.shares, c.noLocal, c.hasIDs = nil, false, false
	for _, s := range c.reader.Subscriptions() {
		if s.Share != nil {
			c.shares = append(c.shares, s)
		}
	}
	c.noteOptions(c.reader.Subscriptions())
}

// noteOptions records the options of new or updated subscriptions, and schedules their retained messages.
func (c *Conn) noteOptions(changed []*fanout.Subscription) {
	for _, s := range changed {
		c.noLocal = c.noLocal || s.Options&packet.NoLocal != 0
		c.hasIDs = c.hasIDs || s.ID != 0
	}
	c.reader.LinkOwing(changed)
}

// onSubscribe serves a SUBSCRIBE or an UNSUBSCRIBE.
func (c *Conn) onSubscribe(kind byte, body []byte) packet.Reason {
	p := new(packet.Subscribe)
	if fault := p.Parse(c.session.Version, kind, bytes.Clone(body)); fault != packet.Success {
		return fault
	}
	count := 0
	for range p.Filters {
		count++
	}
	if count > max(2*c.hub.loop.Config.FiltersMax, 1000) {
		c.warnOfFilters(count)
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

// checkFilter returns the reason why no client may subscribe to a well-formed filter, or packet.Success.
func checkFilter(text string) packet.Reason {
	if packet.IsShared(text) {
		text = packet.Unshared(text)
	}
	switch topic, viaKafka := mapping.KafkaTopic(text); {
	case viaKafka && filter.Wild(topic):
		return packet.WildcardsUnsupported
	case viaKafka && topic == topics.SessionsTopic:
		return packet.NotAuthorized
	case filter.Wild(text) && strings.Count(text, "/") >= filterLevelsMax, strings.HasPrefix(text, packet.SharePrefix):
		return packet.InvalidFilter
	}
	return packet.Success
}

func (c *Conn) maySubscribe(s *fanout.Subscription) bool {
	if s.Share != nil {
		return c.mayShare(s)
	}
	return c.rights.MaySubscribe(c.hub.catalog, s.Filter)
}

// admit returns the requested subscriptions, and for each the granted QoS or the reason to refuse it.
func (c *Conn) admit(p *packet.Subscribe) (requested []*fanout.Subscription, reasons []packet.Reason) {
	id, _ := p.Properties.Number(packet.SubscriptionID)
	count, cost, most := len(c.reader.Subscriptions()), c.filtersCost(), c.hub.loop.Config.FiltersMax
	for text, options := range p.Filters {
		s := fanout.NewSubscription(string(text), options, id)
		if c.session.Bridge && s.Share == nil {
			s.Options |= packet.NoLocal | packet.RetainAsPublished
		}
		reason := checkFilter(s.Filter)
		if reason == packet.Success && !c.maySubscribe(s) {
			reason = packet.NotAuthorized
		}
		if reason == packet.Success && c.findSubscription(s.Filter) == nil {
			if count >= most || cost+filter.Cost(s.Filter) > max(filterBytesMin, most*filterBytesEach) {
				reason = packet.QuotaExceeded
				c.warnOfFilters(count + 1)
			} else {
				count, cost = count+1, cost+filter.Cost(s.Filter)
			}
		}
		requested, reasons = append(requested, s), append(reasons, max(reason, packet.Reason(s.Options.QoS())))
	}
	return requested, reasons
}

// subscribe joins the shared groups and finds the log ends, and then adds the subscriptions and sends SUBACK.
func (c *Conn) subscribe(p *packet.Subscribe) {
	h := c.hub
	h.catalog.Sync()
	requested, reasons := c.admit(p)
	var ends []stored.Position
	all := &eventloop.Countdown{Left: 1, Then: func() {
		if c.closed {
			return
		}
		var changed []*fanout.Subscription
		serial, count := h.router.RetainedSerial(), len(c.reader.Subscriptions())
		for i, s := range requested {
			if reasons[i] < packet.Unspecified {
				changed = append(changed, c.install(s, ends))
			}
		}
		c.reader.AttachAt(ends, c.reader.Subscriptions()[count:])
		c.reader.LowerBarriers(changed, serial, ends)
		c.noteOptions(changed)
		c.acknowledge(packet.TypeSuback, p.ID, reasons)
	}}
	for i, s := range requested {
		if s.Share == nil || reasons[i] >= packet.Unspecified {
			continue
		}
		all.Left++
		h.calls.Ask(c.shareRequest(call.OpTake, s), &c.closed, func(r *call.Response) {
			if r.Status != call.OK {
				reasons[i] = packet.QuotaExceeded
			}
			if r.Status == call.Full {
				h.loop.Warn("MQTT subscription refused: there are too many shared groups, or sessions have no memory left",
					"client_id", c.clientID, "limit", call.GroupsMax)
			}
			all.Done()
		})
	}
	h.catalog.FindEnds(topics.FeedsOf(h.catalog, requested), func(found []stored.Position) {
		ends = found
		all.Done()
	})
}

// install adds a subscription, or updates the existing one with the same filter. It returns the one that is in effect.
func (c *Conn) install(s *fanout.Subscription, ends []stored.Position) *fanout.Subscription {
	old := c.findSubscription(s.Filter)
	if old != nil {
		old.Options, old.ID = s.Options, s.ID
		delete(c.hub.statistics.sent, old)
		s = old
	} else {
		c.addSubscription(s)
		if s.Share != nil {
			c.shares = append(c.shares, s)
			c.pollShare(s)
		}
	}
	if s.IsPlain() && s.Options&packet.RetainedNever == 0 && (old == nil || s.Options&packet.RetainedIfNew == 0) {
		c.reader.OweRetained(s, ends)
	}
	c.noteChange(s)
	return s
}

func (c *Conn) unsubscribe(p *packet.Subscribe) {
	var reasons []packet.Reason
	all := &eventloop.Countdown{Left: 1, Then: func() { c.acknowledge(packet.TypeUnsuback, p.ID, reasons) }}
	plain := true // Removing only plain subscriptions changes no feeds, as long as another plain one remains.
	for text := range p.Filters {
		s := c.findSubscription(string(text))
		if s == nil {
			reasons = append(reasons, packet.NoSubscription)
			continue
		}
		reasons = append(reasons, packet.Success)
		if s.Share != nil {
			c.leaveShare(s)
			all.Left++
			c.hub.calls.Ask(c.shareRequest(call.OpLeave, s), nil, func(*call.Response) { all.Done() })
		}
		c.removeSubscription(s)
		c.noteChange(s)
		plain = plain && s.IsPlain() && !s.OwesRetained()
	}
	if !plain || !slices.ContainsFunc(c.reader.Subscriptions(), (*fanout.Subscription).IsPlain) {
		c.reader.Reattach()
		c.reviewSubscriptions()
	}
	all.Done()
}

// acknowledge writes a SUBACK or UNSUBACK, which a persistent session sends only after it has been saved.
func (c *Conn) acknowledge(kind byte, id uint16, reasons []packet.Reason) {
	c.session.Gate()
	c.write(packet.AppendSuback(nil, c.session.Version, kind, id, reasons))
	c.proceed()
}
