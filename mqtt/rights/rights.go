// Package rights applies the ACLs to MQTT. The node that a client is connected to checks every message on its way in
// (Placer) and out (Rights.Allows). The coordinator checks only wills.
//
// A message needs an ALLOW on its Kafka topic or on a filter that matches its name, and no DENY on either.
package rights

import (
	"strings"

	"millrace/access/acl"
	"millrace/mqtt/filter"
	"millrace/mqtt/packet"
	"millrace/mqtt/topics"
	"millrace/node/auth"
)

// Rights caches the ACLs of one user. A nil *Rights stands for a client to which no ACLs apply.
type Rights struct {
	user    *auth.Session
	stamp   auth.Stamp
	rules   []acl.MQTTRule
	topic   string      // The Kafka topic that was last checked.
	verdict acl.Verdict // The verdict on that topic.
}

// Of returns the Rights of a user, or nil if the user is unrestricted.
func Of(user *auth.Session) *Rights {
	if !user.Restricted() {
		return nil
	}
	return &Rights{user: user}
}

// onTopic returns the verdict on a Kafka topic. It also brings r.rules up to date.
func (r *Rights) onTopic(topic string) acl.Verdict {
	if stamp := r.user.Stamp(); stamp != r.stamp {
		r.stamp, r.rules = stamp, r.user.Rights().MQTTRules()
	} else if topic == r.topic {
		return r.verdict
	}
	r.topic, r.verdict = topic, r.user.Rights().Verdict(acl.Topic, topic)
	return r.verdict
}

func (r *Rights) onName(topic string, name []byte) acl.Verdict {
	v := r.onTopic(topic)
	for _, rule := range r.rules {
		if filter.Match(rule.Filter, name) {
			v.Allow, v.Deny = v.Allow|rule.Allow, v.Deny|rule.Deny
		}
	}
	return v
}

// AllowsName reports whether the user may perform an operation on a name in a Kafka topic. r must not be nil.
func (r *Rights) AllowsName(op acl.Operation, topic string, name []byte) bool {
	v := r.onName(topic, name)
	return (v.Allow &^ v.Deny).Has(op)
}

// Allows reports whether the user may perform an operation on a message. r must not be nil.
func (r *Rights) Allows(op acl.Operation, m *topics.Message) bool {
	catalog, topic := m.Feed.Catalog(), m.Feed.Topic
	if m.Feed == catalog.Retained && !m.ViaKafka {
		topic = catalog.Image.TopicByID(m.Source.Shard.Topic)
	}
	if topic == nil || !r.AllowsName(op, topic.Name, m.Name) {
		return false
	}
	if !m.ViaKafka || !m.Feed.IsOpen && m.Feed != catalog.Retained {
		return true
	}
	// The record also has an ordinary name, and $kafka/ must not be a way around the ACLs on that name.
	var plain topics.Message
	plain.Load(m.Feed, m.Record)
	return plain.Name == nil || !r.onName(topic.Name, plain.Name).Deny.Has(op) && (op == acl.Read || plain.Belongs())
}

// refuse records a denial in the audit log.
func (r *Rights) refuse(op acl.Operation, name string) packet.Reason {
	r.user.AuditDenial(op, acl.Topic, acl.MQTTPrefix+name[:min(len(name), acl.NameBytesMax)])
	return packet.NotAuthorized
}

// readable reports whether the user may read some of the names that match a filter, and whether all of them.
func (r *Rights) readable(catalog *topics.Catalog, text string) (some, all bool) {
	all = true
	for _, topic := range catalog.TopicsOf(text) {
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
		some = some || (part.Allow &^ part.Deny).Has(acl.Read)
		all = all && (whole.Allow &^ whole.Deny).Has(acl.Read)
	}
	return some, all
}

// MaySubscribe reports whether the user may read any name that matches an unshared filter. It only spares the client a
// subscription that would stay silent: what the client receives is decided for each message by Allows.
func (r *Rights) MaySubscribe(catalog *topics.Catalog, text string) bool {
	if r == nil {
		return true
	}
	some, _ := r.readable(catalog, text)
	if !some {
		r.refuse(acl.Read, text)
	}
	return some
}

// Grant identifies the versions of the ACLs and of the cluster state under which MayShare last allowed a subscription.
type Grant struct {
	stamp   auth.Stamp
	version uint64
}

// MayShare reports whether the user may be a member of the shared subscription $share/GROUP/FILTER. That needs READ on the
// group and on every name that matches the filter, because a member takes messages away from the others. granted caches
// a positive answer.
func (r *Rights) MayShare(catalog *topics.Catalog, shared string, granted *Grant) bool {
	if r == nil {
		return true
	}
	now := Grant{r.user.Stamp(), catalog.Image.Version}
	if *granted != now {
		group, text, _ := strings.Cut(strings.TrimPrefix(shared, packet.SharePrefix), "/")
		if _, all := r.readable(catalog, text); !all {
			r.refuse(acl.Read, text)
		} else if r.user.Authorize(acl.Read, acl.Group, group) {
			*granted = now
		}
	}
	return *granted == now
}
