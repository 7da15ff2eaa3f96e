package acl

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// An ACL for MQTT topics is a literal rule on the topic name MQTTPrefix+FILTER. Kafka topic names cannot contain a colon, so
// there is no conflict, and Kafka's tools can manage such rules like any other. A filter level equal to UserPlaceholder matches
// the user's name.
const (
	MQTTPrefix      = "mqtt:"
	UserPlaceholder = "%u"
)

// MQTTRule is a verdict on the names that an MQTT topic filter matches: Read to subscribe, Write to publish.
type MQTTRule struct {
	Filter string
	Verdict
}

func (r Rule) mqttFilter() (string, bool) {
	filter, ok := strings.CutPrefix(r.Name, MQTTPrefix)
	return filter, ok && r.Resource == Topic
}

func (r Rule) checkMQTT() error {
	filter, ok := r.mqttFilter()
	switch {
	case !ok:
		return nil
	case r.Pattern != Literal:
		return errors.New("an ACL on an MQTT filter must be LITERAL: end the filter with /# to cover a prefix")
	case filter == "" || !utf8.ValidString(filter) || strings.Contains(filter, "\x00"):
		return errors.New("an MQTT filter must be non-empty UTF-8 without NUL")
	}
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		whole := level == "+" || level == UserPlaceholder || level == "#" && i == len(levels)-1
		if !whole && (strings.ContainsAny(level, "+#") || strings.Contains(level, UserPlaceholder)) {
			return fmt.Errorf("MQTT filter %q: +, # and %s must be whole levels, and # the last", filter, UserPlaceholder)
		}
	}
	return nil
}

// MQTTRules returns the principal's rules on MQTT filters, with the user name substituted for the placeholder. A user name that
// is not a single plain level could match other users' topics, so for such a user the placeholder allows nothing and denies
// like +.
func (r Rights) MQTTRules() (list []MQTTRule) {
	user := strings.TrimPrefix(r.principal, UserPrefix)
	plain := user != "" && user[0] != '$' && !strings.ContainsAny(user, "/+#\x00")
	if !plain {
		user = "+"
	}
	r.eachTable(func(t *table) {
		for _, rule := range t.mqtt {
			if plain || rule.Deny != 0 || !strings.Contains(rule.Filter, UserPlaceholder) {
				list = append(list, MQTTRule{strings.ReplaceAll(rule.Filter, UserPlaceholder, user), rule.Verdict})
			}
		}
	})
	return list
}

// The MQTT server's internal topics. They contain messages and wills from all other topics.
const (
	MQTTSessionsTopic = "mqtt.sessions"
	MQTTRetainedTopic = "mqtt.retained"
)

// unnamed returns the operations, other than Describe and DescribeConfigs, that no literal rule for exactly this topic allows.
// Denying these keeps wildcard and prefix rules from granting access to the MQTT server's internal topics.
func (r Rights) unnamed(topic string) Operations {
	named := Operations(1<<Describe | 1<<DescribeConfigs)
	r.eachTable(func(t *table) {
		if x := t.byResource[Topic]; x != nil {
			named |= x.literals[topic].Allow
		}
	})
	return ^named
}
