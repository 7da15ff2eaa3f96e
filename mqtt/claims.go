package mqtt

import (
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/meta/cluster"
)

// claimsKey is the key of the claimTimes in mqtt.sessions, after internalKey.
const claimsKey = "claims"

// claimTimes says when existing topics got their first claim, as a timestamp position in partition 0. Without it, a
// session that was offline then would be sent the topic's earlier records. A claim that no coordinator saw is missing,
// which loses no message. The list is never changed in place.
type claimTimes []position

// noteClaims stores the claims that are new since an older cluster state.
func (co *coordinator) noteClaims(old *cluster.Image) {
	l := co.loop
	var times claimTimes
	for t := range l.image.Topics {
		first := model.ShardID{Topic: t.ID}
		if was := old.TopicByID(t.ID); was == nil || !isOpen(t) {
			continue
		} else if !isOpen(was) {
			times = append(times, position{first, -(l.server.clock.Millis(l.ticked) - claimSlack.Milliseconds()), -1})
		} else if p, ok := findPosition(co.claims, first); ok {
			times = append(times, p)
		}
	}
	if !slices.Equal(times, co.claims) {
		co.claims = times
		co.write(internalKey+claimsKey, encodePositions(times), nil)
	}
}

// limit moves the start of a feed that a reader had no position in up to the feed's claim.
func (c claimTimes) limit(start position, subscriptions []*subscription, f *feed) position {
	claim, ok := findPosition(c, model.ShardID{Topic: f.id.Topic})
	direct := slices.ContainsFunc(subscriptions, func(s *subscription) bool {
		topic, viaKafka := kafkaTopic(s.filter)
		return viaKafka && topic == f.topic.Name
	})
	if ok && !direct { // a later timestamp is a lower offset
		start.Offset = min(start.Offset, claim.Offset)
	}
	return start
}

func encodePositions(c []position) []byte {
	var topic model.TopicID
	b := appendCount(nil, len(c))
	for _, p := range c {
		b = p.append(b, &topic)
	}
	return b
}

func parsePositions(b []byte) (c []position) {
	var topic model.TopicID
	r := fields.New(b)
	for range r.Count(4) {
		c = append(c, parsePosition(&r, &topic))
	}
	return c
}
