package config

import (
	"slices"
	"testing"
)

// A row that parseTopic forgets would be accepted, documented as effective, and ignored.
func TestEveryEffectiveTopicConfigReachesTheStruct(t *testing.T) {
	r := NewResolver(&Broker{MetaFsync: true}, nil, nil)
	values := []string{"2", "2000000", "0.25", "true", "false", "gzip", "compact", "LogAppendTime", "*"}
	for _, d := range TopicDefinitions() {
		if d.Name == MQTTTopics || d.Name == RemoteDeleteOnDisable { // read by the cluster state
			continue
		}
		changes := slices.ContainsFunc(values, func(value string) bool {
			return *r.Topic(map[string]string{d.Name: value}) != *r.Topic(nil)
		})
		if changes != (d.Standing == Effective) {
			t.Errorf("%s (%s): one of %q changes Topic: %v", d.Name, d.Standing, values, changes)
		}
	}
}
