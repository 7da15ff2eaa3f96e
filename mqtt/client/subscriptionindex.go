package client

import (
	"slices"

	"millrace/mqtt/fanout"
	"millrace/mqtt/filter"
	"millrace/mqtt/stored"
)

// indexedMin is the number of subscriptions from which a connection indexes them.
const indexedMin = 64

// subscriptionIndex makes the cost of a SUBSCRIBE depend on what it changes, not on how many subscriptions there are.
type subscriptionIndex struct {
	byFilter map[string]*fanout.Subscription
	cost     int      // The sum of filter.Cost.
	changed  []string // The filters that were added, updated or removed since the last save.
	tracking bool     // changed is complete, so the next save may be an amendment.
}

// indexIfMany must be called after subscriptions have been added.
func (c *Conn) indexIfMany() {
	if c.index == nil && len(c.reader.Subscriptions()) >= indexedMin {
		x := &subscriptionIndex{byFilter: map[string]*fanout.Subscription{}, cost: c.filtersCost()}
		for _, s := range c.reader.Subscriptions() {
			x.byFilter[s.Filter] = s
		}
		c.index = x
	}
}

// findSubscription returns the connection's subscription with a filter, or nil.
func (c *Conn) findSubscription(text string) *fanout.Subscription {
	if c.index != nil {
		return c.index.byFilter[text]
	}
	for _, s := range c.reader.Subscriptions() {
		if s.Filter == text {
			return s
		}
	}
	return nil
}

func (c *Conn) filtersCost() (cost int) {
	if c.index != nil {
		return c.index.cost
	}
	for _, s := range c.reader.Subscriptions() {
		cost += filter.Cost(s.Filter)
	}
	return cost
}

func (c *Conn) addSubscription(s *fanout.Subscription) {
	c.reader.Add(s)
	if c.index != nil {
		c.index.byFilter[s.Filter] = s
		c.index.cost += filter.Cost(s.Filter)
	}
	c.indexIfMany()
}

func (c *Conn) removeSubscription(s *fanout.Subscription) {
	c.reader.Remove(slices.Index(c.reader.Subscriptions(), s))
	if c.index != nil {
		delete(c.index.byFilter, s.Filter)
		c.index.cost -= filter.Cost(s.Filter)
	}
}

// noteChange must be called after every change to the stored parts of a subscription.
func (c *Conn) noteChange(s *fanout.Subscription) {
	if c.index != nil && c.index.tracking {
		c.index.changed = append(c.index.changed, s.Filter)
	}
}

// track forgets the changes so far. If on is false, the next save includes all subscriptions. x may be nil.
func (x *subscriptionIndex) track(on bool) {
	if x != nil {
		x.changed, x.tracking = nil, on
	}
}

// encodeAmendment returns the session's state with only the subscriptions that have changed since the last save.
func (c *Conn) encodeAmendment() []byte {
	var changed []*fanout.Subscription
	for _, text := range c.index.changed {
		if s := c.index.byFilter[text]; s != nil {
			changed = append(changed, s)
		}
	}
	return stored.EncodeAmendment(c.index.changed, c.snapshot(changed))
}
