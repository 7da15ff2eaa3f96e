package broker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
)

// bootstrapTopics creates the topics of millrace.bootstrap.topics that do not exist. In a cluster, those that need more
// brokers than have registered so far are created in the background, since the nodes start in any order.
func (b *Broker) bootstrapTopics(ctx context.Context) {
	var waiting []config.BootstrapTopic
	for _, topic := range b.config.BootstrapTopics() {
		switch err := b.createBootstrapTopic(ctx, topic); {
		case err == nil:
		case b.node.Clustered() && !errors.Is(err, errReservedName):
			b.log.Warn("a topic of "+config.BootstrapTopicsName+" will be created as soon as possible", "topic", topic.Name, "err", err)
			waiting = append(waiting, topic)
		default:
			b.log.Error("a topic of "+config.BootstrapTopicsName+" (KAFKA_CREATE_TOPICS) is not created: correct its entry",
				"topic", topic.Name, "err", err)
		}
	}
	if len(waiting) == 0 {
		return
	}
	retries, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := make(chan struct{})
	b.stopBootstrapTopics = func() {
		stop()
		<-ended
	}
	go func() {
		defer close(ended)
		for len(waiting) > 0 && sleep.For(retries, shortRetry) {
			waiting = slices.DeleteFunc(waiting, func(t config.BootstrapTopic) bool { return b.createBootstrapTopic(retries, t) == nil })
		}
	}()
}

var errReservedName = errors.New("the broker keeps this name for a topic of its own")

// createBootstrapTopic returns nil if the topic exists afterwards. It never changes an existing one.
func (b *Broker) createBootstrapTopic(ctx context.Context, want config.BootstrapTopic) error {
	if b.node.Image().TopicByName([]byte(want.Name)) != nil {
		return nil
	}
	if want.Name == node.ReservedTopic || node.IsOwnTopic(want.Name) {
		return errReservedName
	}
	topic := b.node.NewTopic(want.Name)
	topic.Partitions = cmp.Or(want.Partitions, topic.Partitions)
	topic.ReplicationFactor = cmp.Or(want.ReplicationFactor, topic.ReplicationFactor)
	if want.CleanupPolicy != "" {
		topic.Configs = map[string]string{"cleanup.policy": want.CleanupPolicy}
	}
	ctx, cancel := context.WithTimeout(ctx, bootstrapTimeout)
	defer cancel()
	command := cluster.CreateTopics{Time: time.Now(), Topics: []cluster.NewTopic{topic}}
	// The dry run keeps the retries of a topic that cannot be created out of the Raft log.
	for _, validateOnly := range []bool{true, false} {
		results, err := b.node.CreateTopics(ctx, command, validateOnly)
		if err != nil || results[0].Code == cluster.ErrTopicExists {
			return err
		}
		if results[0].Failed() {
			return results[0].Err()
		}
	}
	b.log.Info("topic of "+config.BootstrapTopicsName+" created", "topic", topic.Name, "partitions", topic.Partitions)
	return nil
}
