package acl

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// A rule on MQTT names is a literal rule on the topic MQTTPrefix+FILTER. No Kafka topic has a colon in its name, so Kafka's
// tools manage such rules like any other. A level that is UserPlaceholder stands for the user's name.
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

// MQTTRules lists the principal's rules on MQTT filters, with the user's name filled in. A name that is not one plain level
// could reach the names of others: its placeholder allows nothing and denies like +.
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

// The MQTT server's own topics. They hold messages and wills of all other topics.
const (
	MQTTSessionsTopic = "mqtt.sessions"
	MQTTRetainedTopic = "mqtt.retained"
)

// unnamed returns the operations, other than describing, that no rule allows on a topic by its full name.
func (r Rights) unnamed(topic string) Operations {
	named := Operations(1<<Describe | 1<<DescribeConfigs)
	r.eachTable(func(t *table) {
		if x := t.byResource[Topic]; x != nil {
			named |= x.literals[topic].Allow
		}
	})
	return ^named
}
