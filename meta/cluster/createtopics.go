package cluster

import (
	"fmt"
	"strings"
)

// CheckCreateTopics returns the results that CreateTopics would have for this image, without creating anything.
func (i *Image) CheckCreateTopics(c CreateTopics) []CreateTopicResult {
	t := newTransaction(i)
	t.dry = true
	return c.run(t)
}

func (c CreateTopics) apply(t *transaction) []byte {
	return appendCreateTopicResults(nil, c.run(t))
}

// run validates and creates each topic independently. A request for too many partitions is refused as a whole, so that its
// outcome does not depend on the order of its topics.
func (c CreateTopics) run(t *transaction) []CreateTopicResult {
	results := make([]CreateTopicResult, len(c.Topics))
	var total int64
	names := make(map[string]int, len(c.Topics))
	for i := range c.Topics {
		total += max(int64(c.Topics[i].Partitions), int64(len(c.Topics[i].Assignments)), 0)
		names[c.Topics[i].Name]++
	}

	for i := range c.Topics {
		topic := &c.Topics[i]
		switch {
		case total > PartitionsPerRequestMax:
			results[i].Outcome = Outcome{ErrTooManyPartitions,
				fmt.Sprintf("%d partitions in one request are more than %d", total, PartitionsPerRequestMax)}
		case names[topic.Name] > 1:
			results[i].Outcome = Outcome{ErrInvalidRequest, fmt.Sprintf("topic %q appears in the request more than once", topic.Name)}
		default:
			results[i] = t.createTopic(topic, c)
		}
	}
	return results
}

// createTopic checks a topic's name and its claims of MQTT filters, places its partitions and stores it. A dry run stores nothing,
// but counts the partitions, so that PartitionsMax applies to the command's later topics.
func (t *transaction) createTopic(n *NewTopic, c CreateTopics) CreateTopicResult {
	if o := t.checkNewName(n); o.Failed() {
		return CreateTopicResult{Outcome: o}
	}
	partitions, o := t.newPartitions(n)
	if o.Failed() {
		return CreateTopicResult{Outcome: o}
	}
	if o := t.checkClaims(n.Name, n.Configs); o.Failed() {
		return CreateTopicResult{Outcome: o}
	}

	topic := &Topic{ID: n.ID, Name: n.Name, Created: c.Time, Partitions: partitions, Configs: n.Configs}
	if t.dry {
		t.next.partitionCount += len(partitions)
	} else {
		t.put(topic)
	}
	return CreateTopicResult{Topic: topic}
}

// checkNewName is the first check of a new topic, so that "already exists" takes precedence over other errors. As in Kafka,
// collisions are checked only against topics that existed before the command.
func (t *transaction) checkNewName(n *NewTopic) Outcome {
	if err := CheckTopicName(n.Name); err != nil {
		return Outcome{ErrInvalidName, err.Error()}
	}
	if t.topicByName(n.Name) != nil {
		return Outcome{ErrTopicExists, fmt.Sprintf("topic %q already exists", n.Name)}
	}
	if key, ok := collisionKey(n.Name); ok {
		if names := t.before.collisions(key); len(names) > 0 {
			return Outcome{ErrNameCollision, fmt.Sprintf("topic %q differs only in dots and underscores from existing topics: %s",
				n.Name, strings.Join(names, ", "))}
		}
	}

	if n.ID.IsZero() {
		return Outcome{ErrInvalidRequest, fmt.Sprintf("topic %q has no id", n.Name)}
	}
	if t.topicByID(n.ID) != nil {
		return Outcome{ErrTopicIDExists, fmt.Sprintf("id %s of topic %q is taken", n.ID, n.Name)}
	}
	return Outcome{}
}

// newPartitions returns the partitions of a new topic, as assigned in the request or else placed automatically.
func (t *transaction) newPartitions(n *NewTopic) ([]Partition, Outcome) {
	if n.Assignments != nil {
		switch {
		case n.ReplicationFactor != -1:
			return nil, Outcome{ErrInvalidRequest, "a manual partition assignment was given, but the replication factor is not -1"}
		case n.Partitions != -1:
			return nil, Outcome{ErrInvalidRequest, "a manual partition assignment was given, but the number of partitions is not -1"}
		}
		// With a factor of 0, the first partition's replicas set the replication factor.
		return t.assigned(n.Assignments, 0, n.Planned)
	}

	switch {
	case n.Partitions <= 0:
		return nil, Outcome{ErrInvalidPartitions, fmt.Sprintf("number of partitions must be larger than 0, not %d", n.Partitions)}
	case n.ReplicationFactor <= 0:
		return nil, Outcome{ErrInvalidReplicationFactor,
			fmt.Sprintf("replication factor must be larger than 0, not %d", n.ReplicationFactor)}
	}
	return t.placed(&Topic{ID: n.ID, Configs: n.Configs}, int(n.Partitions), int(n.ReplicationFactor))
}

// checkPartitionLimit refuses count more partitions if the cluster would then exceed PartitionsMax.
func (t *transaction) checkPartitionLimit(count int) Outcome {
	if t.next.partitionCount+count > PartitionsMax {
		return Outcome{ErrTooManyPartitions, fmt.Sprintf("the cluster has %d partitions; %d more would exceed its limit of %d",
			t.next.partitionCount, count, PartitionsMax)}
	}
	return Outcome{}
}
