package mirror

import (
	"slices"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// sessionNotes warns of the loss of MQTT sessions if one of the mirror topics among topics is the MQTT server's. The server trusts
// only the records that it has written itself, and a fetch does not tell which those are. The note needs no word from the source,
// so a forced promotion gives it too.
func sessionNotes(topics []*cluster.Topic) []TopicNote {
	names := []string{config.MQTTDefaultTopic, acl.MQTTSessionsTopic, acl.MQTTRetainedTopic}
	if !slices.ContainsFunc(topics, func(t *cluster.Topic) bool { return t.Mirroring() && slices.Contains(names, t.Name) }) {
		return nil
	}
	return []TopicNote{{Text: "persistent MQTT sessions are NOT carried over: their subscriptions, queued messages and wills are lost " +
		"with the promotion, and clients must subscribe again when CONNACK has no Session Present"}}
}
