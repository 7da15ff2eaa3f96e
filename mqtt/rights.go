package mqtt

import (
	"bytes"
	"slices"
	"strings"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/meta/config"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/node/auth"
)

// rights caches the ACLs of a user. A message needs an ALLOW on its Kafka topic or on a filter that matches its name,
// and no DENY on either. A client to whom no ACLs apply has nil.
type rights struct {
	user    *auth.Session
	stamp   auth.Stamp
	rules   []acl.MQTTRule
	topic   string // the last that was asked for
	verdict acl.Verdict
}

func rightsOf(user *auth.Session) *rights {
	if !user.Restricted() {
		return nil
	}
	return &rights{user: user}
}

// onTopic also brings r.rules up to date.
func (r *rights) onTopic(topic string) acl.Verdict {
	if stamp := r.user.Stamp(); stamp != r.stamp {
		r.stamp, r.rules = stamp, r.user.Rights().MQTTRules()
	} else if topic == r.topic {
		return r.verdict
	}
	r.topic, r.verdict = topic, r.user.Rights().Verdict(acl.Topic, topic)
	return r.verdict
}

func (r *rights) onName(topic string, name []byte) acl.Verdict {
	v := r.onTopic(topic)
	for _, rule := range r.rules {
		if filter.Match(rule.Filter, name) {
			v.Allow, v.Deny = v.Allow|rule.Allow, v.Deny|rule.Deny
		}
	}
	return v
}

func (r *rights) allowsName(op acl.Operation, topic string, name []byte) bool {
	v := r.onName(topic, name)
	return (v.Allow &^ v.Deny).Has(op)
}

func (r *rights) allows(op acl.Operation, m *message) bool {
	l, topic := m.feed.loop, m.feed.topic
	if m.feed == l.retained && !m.viaKafka {
		topic = l.image.TopicByID(m.source.Shard.Topic)
	}
	if topic == nil || !r.allowsName(op, topic.Name, m.name) {
		return false
	}
	if !m.viaKafka || !m.feed.open && m.feed != l.retained {
		return true
	}
	// The record has a second name, and $kafka/ must be no way around the rules on that.
	var plain message
	plain.load(m.feed, m.Record)
	return plain.name == nil || !r.onName(topic.Name, plain.name).Deny.Has(op) && (op == acl.Read || l.belongs(&plain))
}

func (r *rights) refuse(op acl.Operation, name string) packet.Reason {
	r.user.AuditDenial(op, acl.Topic, acl.MQTTPrefix+name[:min(len(name), acl.NameBytesMax)])
	return packet.NotAuthorized
}

// topicOf returns the Kafka topic that a name outside $kafka/ belongs to.
func (l *loop) topicOf(name []byte) string {
	l.claimed = l.claims.AppendMatches(l.claimed[:0], name)
	if len(l.claimed) > 0 {
		return l.claimed[0].Name
	}
	return DefaultTopic
}

// belongs reports whether a record may bear its name. Otherwise the right to write one topic would be the right to
// publish under the names of all. What MQTT stored was authorized under the claims of its time, but a table is
// also read from before its first claim.
func (l *loop) belongs(m *message) bool {
	return len(m.ProtocolData) > 0 && m.ProtocolData[0] == protocolTag && !m.feed.isTable() || l.topicOf(m.name) == m.feed.topic.Name
}

// placeAs is place for a user. The ACLs come first, so that no other reason tells of a forbidden topic.
func (l *loop) placeAs(r *rights, p *packet.Publish, spread uint64, record *model.Record) (*feed, packet.Reason) {
	if r == nil {
		return l.place(p, spread, record)
	}
	topic := r.topic
	rest, viaKafka := bytes.CutPrefix(p.Name, []byte(kafkaPrefix))
	if !viaKafka {
		topic = l.topicOf(p.Name)
	} else if rest, _, _ = bytes.Cut(rest, []byte("/")); string(rest) != topic {
		topic = string(rest)
	}
	if !r.allowsName(acl.Write, topic, p.Name) {
		return nil, r.refuse(acl.Write, string(p.Name))
	}
	f, reason := l.place(p, spread, record)
	if f != nil && viaKafka { // the key may have come from a property
		m := &l.placed
		m.record.Key = nil
		if record.Key != nil { // a copy, or every publish would escape to the heap
			m.record.Key = append(m.key[:0], record.Key...)
		}
		m.load(f, &m.record)
		m.nameViaKafka()
		if !r.allows(acl.Write, &m.message) {
			return nil, r.refuse(acl.Write, string(m.name))
		}
	}
	return f, reason
}

// placedMessage is the scratch space of placeAs.
type placedMessage struct {
	message
	record model.Record
	key    [256]byte
}

// topicsOf returns the Kafka topics that the names of a filter may belong to.
func (l *loop) topicsOf(text string) (topics []string) {
	if topic, ok := kafkaTopic(text); ok {
		return []string{topic}
	}
	owners := map[string]string{}
	var covering []string
	for _, f := range l.open {
		if f.id.Partition != 0 {
			continue
		}
		for claim := range config.MQTTClaims(f.topic.Configs) {
			if filter.Overlap(claim, text) {
				owners[claim] = f.topic.Name
			}
			if filter.Covers(claim, text) {
				covering = append(covering, claim)
			}
		}
	}
	for claim, topic := range owners {
		if !slices.ContainsFunc(covering, func(narrower string) bool { return filter.Covers(claim, narrower) && !filter.Covers(narrower, claim) }) {
			topics = append(topics, topic)
		}
	}
	if len(covering) == 0 {
		topics = append(topics, DefaultTopic)
	}
	return topics
}

// readable reports whether the user may read some of a filter's names, and whether all.
func (r *rights) readable(l *loop, text string) (some, all bool) {
	all = true
	for _, topic := range l.topicsOf(text) {
		whole := r.onTopic(topic)
		part := whole
		for _, rule := range r.rules {
			if filter.Overlap(rule.Filter, text) {
				part.Allow, whole.Deny = part.Allow|rule.Allow, whole.Deny|rule.Deny
			}
			if filter.Covers(rule.Filter, text) {
				whole.Allow, part.Deny = whole.Allow|rule.Allow, part.Deny|rule.Deny
			}
		}
		some, all = some || (part.Allow&^part.Deny).Has(acl.Read), all && (whole.Allow&^whole.Deny).Has(acl.Read)
	}
	return some, all
}

// maySubscribe only spares a client a subscription that would stay silent: what it receives is decided by withhold.
func (r *rights) maySubscribe(l *loop, s *subscription) bool {
	if r == nil || s.share != nil {
		return r.mayShare(l, s)
	}
	some, _ := r.readable(l, s.filter)
	if !some {
		r.refuse(acl.Read, s.filter)
	}
	return some
}

// shareGrant is the state of ACLs and claims under which a membership was last allowed.
type shareGrant struct {
	stamp   auth.Stamp
	version uint64
}

// mayShare requires READ on the group and on the whole filter, because a member takes messages away from the others.
func (r *rights) mayShare(l *loop, s *subscription) bool {
	if r == nil {
		return true
	}
	now := shareGrant{r.user.Stamp(), l.image.Version}
	if s.share.granted != now {
		group, text, _ := strings.Cut(strings.TrimPrefix(s.filter, packet.SharePrefix), "/")
		if _, all := r.readable(l, text); !all {
			r.refuse(acl.Read, text)
		} else if r.user.Authorize(acl.Read, acl.Group, group) {
			s.share.granted = now
		}
	}
	return s.share.granted == now
}

// leaveForbiddenGroups removes such subscriptions from a resumed session, which could otherwise never stay connected.
func (c *conn) leaveForbiddenGroups() {
	for i, s := range slices.Backward(c.subscriptions) {
		if s.share != nil && !c.rights.mayShare(c.loop, s) {
			c.loop.ask(c.shareRequest(opLeave, s), &c.closed, func(*response) {})
			c.remove(i)
			c.session.Touch()
		}
	}
}

// withhold reports whether the user may not receive a delivery, and then disposes of it.
func (c *conn) withhold(d delivery, m *message) bool {
	switch {
	case d.shared() && !c.rights.mayShare(c.loop, d.via):
		c.loop.later(func() { c.end(packet.NotAuthorized) }) // which returns the message to the group
	case !c.rights.allows(acl.Read, m):
		c.skip(d)
	default:
		return false
	}
	return true
}
