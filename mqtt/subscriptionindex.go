package mqtt

import "slices"

// indexedMin is the number of subscriptions from which a connection indexes them.
const indexedMin = 64

// subscriptionIndex lets a SUBSCRIBE cost what it changes, however many subscriptions the connection has.
type subscriptionIndex struct {
	byFilter map[string]*subscription
	cost     int      // the sum of filterCost
	changed  []string // the filters added, updated or removed since the last save
	tracking bool     // changed is complete, so that the next save may be an amendment
}

// indexIfMany must follow the addition of subscriptions.
func (c *conn) indexIfMany() {
	if c.index == nil && len(c.subscriptions) >= indexedMin {
		x := &subscriptionIndex{byFilter: map[string]*subscription{}, cost: c.filtersCost()}
		for _, s := range c.subscriptions {
			x.byFilter[s.filter] = s
		}
		c.index = x
	}
}

// findSubscription returns nil if the connection has none with the filter.
func (c *conn) findSubscription(filter string) *subscription {
	if c.index != nil {
		return c.index.byFilter[filter]
	}
	if i := slices.IndexFunc(c.subscriptions, func(s *subscription) bool { return s.filter == filter }); i >= 0 {
		return c.subscriptions[i]
	}
	return nil
}

func (c *conn) filtersCost() (cost int) {
	if c.index != nil {
		return c.index.cost
	}
	for _, s := range c.subscriptions {
		cost += filterCost(s.filter)
	}
	return cost
}

func (c *conn) addSubscription(s *subscription) {
	c.add(s)
	if c.index != nil {
		c.index.byFilter[s.filter] = s
		c.index.cost += filterCost(s.filter)
	}
	c.indexIfMany()
}

func (c *conn) removeSubscription(s *subscription) {
	c.remove(slices.Index(c.subscriptions, s))
	if c.index != nil {
		delete(c.index.byFilter, s.filter)
		c.index.cost -= filterCost(s.filter)
	}
}

// noteChange must follow every change of what a state stores of a subscription.
func (c *conn) noteChange(s *subscription) {
	if c.index != nil && c.index.tracking {
		c.index.changed = append(c.index.changed, s.filter)
	}
}

// track forgets the changes so far. Unless on, the next save has all subscriptions. x may be nil.
func (x *subscriptionIndex) track(on bool) {
	if x != nil {
		x.changed, x.tracking = nil, on
	}
}
