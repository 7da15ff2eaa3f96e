package cluster

import "fmt"

// apply removes each topic from the state, which leaves its files to the brokers. Deleting the last mirror topic ends the mirror.
func (c DeleteTopics) apply(t *transaction) []byte {
	outcomes := make([]Outcome, len(c.IDs))
	deletedMirrorTopic := false
	for i, id := range c.IDs {
		topic := t.topicByID(id)
		if topic == nil {
			outcomes[i] = Outcome{ErrUnknownTopicID, fmt.Sprintf("there is no topic with id %s", id)}
			continue
		}
		t.remove(topic)
		if topic.Mirroring() {
			deletedMirrorTopic = true
		}
	}

	if deletedMirrorTopic {
		t.endEmptyMirror()
	}
	return appendOutcomes(nil, outcomes)
}
