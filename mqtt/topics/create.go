package topics

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/mqtt/call"
	"millrace/mqtt/eventloop"
	"millrace/node"
	"millrace/node/rpc"
)

// Ready reports whether the server's topics exist and the loop has a producer ID. If not, it starts to arrange that in
// the background.
func (c *Catalog) Ready() bool {
	c.Sync()
	l := c.loop
	// An ID below the floor is either missing, or one that a mirror's source cluster may have used.
	needsID := l.Node.Clustered() && c.producerID < c.Image.ProducerIDFloor()
	if c.Default != nil && c.Sessions != nil && c.Retained != nil && !needsID {
		return true
	}
	if id := c.producerID; !c.preparing {
		c.preparing = true
		l.Running.Go(func() { c.prepare(id, needsID) })
	}
	return false
}

// prepare runs on a goroutine of its own. It creates the topics, and replaces the producer ID if needsID is set.
func (c *Catalog) prepare(id int64, needsID bool) {
	l := c.loop
	ctx, cancel := context.WithTimeout(l.Context, call.Timeout)
	defer cancel()
	err := createTopics(ctx, l.Host)
	if err == nil && needsID {
		var next int64
		next, err = l.Node.ProducerIDs.Next(ctx)
		if err == nil {
			id = next
		}
	}
	var pause time.Duration
	if err != nil && l.Context.Err() == nil {
		l.Warn("MQTT clients are waiting for the server's topics", "err", err)
		pause = rpc.PauseMax
	}
	l.After(pause, func() { c.preparing, c.producerID = false, id })
}

// WhenReady runs f, possibly at once, when the catalog is Ready, unless *cancelled is true by then.
func (c *Catalog) WhenReady(cancelled *bool, f func()) {
	switch {
	case *cancelled:
	case c.Ready():
		f()
	default:
		c.loop.After(10*rpc.PauseMin, func() { c.WhenReady(cancelled, f) })
	}
}

// createTopics creates those of the server's topics that are missing. It blocks until the controller has answered.
func createTopics(ctx context.Context, h *eventloop.Host) error {
	create, alter := cluster.CreateTopics{Time: time.Now()}, cluster.AlterConfigs{}
	for _, name := range []string{DefaultTopic, SessionsTopic, RetainedTopic} {
		want := h.Node.AutoTopic(name)
		if name != DefaultTopic {
			want.Partitions, want.Configs = 1, node.MQTTStateConfigs()
		} else if n := h.Config.PacketBytesMax; n > max(config.MQTTPacketBytesDefault, h.Node.Settings().Topic(nil).MessageBytesMax) {
			want.Configs = map[string]string{"max.message.bytes": strconv.Itoa(n)}
		}
		if t := h.Node.Image().TopicByName([]byte(name)); t == nil {
			create.Topics = append(create.Topics, want)
		} else if name != DefaultTopic && !h.Node.Settings().Topic(t.Configs).CleanupCompact {
			// The topic was auto-created with default configs when a Kafka client asked for it.
			maps.Copy(want.Configs, t.Configs)
			want.Configs["cleanup.policy"] = "compact"
			alter.Resources = append(alter.Resources, cluster.ResourceConfigs{
				Kind: cluster.TopicResource, Name: name, Version: t.ConfigVersion, Configs: want.Configs,
			})
			h.Logger.Warn("setting cleanup.policy=compact, which MQTT needs", "topic", name)
		}
	}
	if len(alter.Resources) > 0 {
		if _, err := h.Node.Controller.AlterConfigs(ctx, alter); err != nil {
			return err
		}
	}
	if len(create.Topics) == 0 {
		return nil
	}
	results, err := h.Node.CreateTopics(ctx, create, false)
	for i, r := range results {
		if r.Failed() && r.Code != cluster.ErrTopicExists {
			return fmt.Errorf("create topic %s: %w", create.Topics[i].Name, r.Err())
		}
	}
	return err
}
