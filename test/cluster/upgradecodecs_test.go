package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// codecTopic is a topic with one partition, and the codec in which consumers get the batches that were sent to it with lz4.
type codecTopic struct {
	bt.Topic
	codec int16
	bytes int // What a consumer got for the first batch, or 0 before that.
}

// codecCluster is a cluster whose topics' codecs are checked at every step of an upgrade.
type codecCluster struct {
	operated
	topics map[string]*codecTopic
}

func newCodecCluster(t *testing.T, nodes int, settings ...string) codecCluster {
	older := programIn(t, "MILLRACE_TEST_OLDER")
	c := codecCluster{operated{t, bt.NewCluster(t, nodes, settings...)}, map[string]*codecTopic{}}
	for _, n := range c.Nodes {
		n.Binary = older
	}
	return c
}

// add creates a topic that a node leads, with a replica on every node.
func (c codecCluster) add(name string, leader *bt.Node, codec int16, configs ...string) {
	c.Helper()
	replicas := []int32{leader.ID}
	for _, n := range c.Others(leader) {
		replicas = append(replicas, n.ID)
	}
	spec := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}
	for _, config := range append(configs, "retention.ms=-1") {
		key, value, _ := strings.Cut(config, "=")
		spec.Configs = append(spec.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	c.is("create "+name, c.create(leader.ID, spec), 0)
	c.topics[name] = &codecTopic{Topic: bt.Topic{Name: name, ID: leader.Metadata(c, name).Topics[0].TopicID}, codec: codec}
}

// check sends a batch to every topic at its preferred leader, and compares the codec and the size in which a consumer gets it. All
// earlier batches must have that codec or none.
func (c codecCluster) check(step string) {
	c.Helper()
	c.awaitOutput("cluster status --json", `"healthy": true`)
	c.cli(0, "topic elect --all")
	for name, topic := range c.topics {
		p := c.Nodes[0].AwaitPartition(c, topic.Topic, 0, func(p bt.Partition) bool { return p.Leader == p.Replicas[0] })
		leader := c.Node(p.Leader)
		leader.AwaitPartition(c, topic.Topic, 0, func(p bt.Partition) bool { return p.Leader == leader.ID })
		conn := bt.Dial(c, leader.Addr)
		var offset int64
		bt.Eventually(c, name+" takes a batch", func() bool {
			answer := conn.Produce(topic.Topic, 0, bt.LogBatch(bt.LZ4, 0).Encode())
			offset = answer.BaseOffset
			return answer.ErrorCode == 0
		})

		batches := conn.Batches(topic.Topic, 0, 0)
		for _, b := range batches {
			if isNew := b.BaseOffset == offset; b.Codec != topic.codec && (isNew || b.Codec != bt.None) {
				c.Fatalf("%s: %s has codec %d at offset %d, want %d", step, name, b.Codec, b.BaseOffset, topic.codec)
			}
		}
		bytes := len(conn.Fetch(topic.Topic, 0, offset).RecordBatches)
		if topic.bytes == 0 {
			topic.bytes = bytes
		}
		if bytes > topic.bytes {
			c.Fatalf("%s: a batch of %s takes %d bytes, and took %d before", step, name, bytes, topic.bytes)
		}
		c.Logf("%s: %s has codec %d, %d bytes", step, name, topic.codec, bytes)
		conn.NetConn.Close()
	}
}

// forget restarts a node without the retired setting.
func (c codecCluster) forget(n *bt.Node) {
	c.Helper()
	n.Stop(c)
	delete(n.Settings, bt.KeepCompressed)
	n.Restart(c)
}

// gain runs the command of the upgrade guide, after which all topics but some keep the producer's codec.
func (c codecCluster) gain(but ...string) {
	c.Helper()
	c.cli(0, "config set brokers compression.type=producer")
	for _, n := range c.Nodes {
		c.awaitOutput(fmt.Sprintf("config describe broker %d compression.type", n.ID), "producer DYNAMIC_DEFAULT")
	}
	for name, topic := range c.topics {
		if !slices.Contains(but, name) {
			topic.codec = bt.LZ4
		}
	}
	c.check("with the gain")
}

func TestN62OlderClusterOfEachModeKeepsTheCodecs(t *testing.T) {
	f := func(mode string, plain, excluded int16) {
		t.Run(mode, func(t *testing.T) {
			settings := []string{"compression.type=producer"} // as in a file that spells out Kafka's defaults
			if mode != "false" {
				settings = append(settings, bt.KeepCompressed+"="+mode)
			}
			c := newCodecCluster(t, 3, settings...)
			c.Start(t)

			c.add("plain", c.Node(1), plain)
			c.add("table", c.Node(2), excluded, "cleanup.policy=compact")
			c.add("mqtt", c.Node(3), excluded)
			c.add("sensors", c.Node(1), excluded, "mqtt.topics=sensors/#")
			c.add("named", c.Node(2), bt.Gzip, "compression.type=gzip")
			c.add("spelled", c.Node(3), excluded, "compression.type=producer", "cleanup.policy=compact")
			c.add("kept", c.Node(1), bt.LZ4, bt.KeepCompressed+"=true")
			c.add("declined", c.Node(2), bt.None, bt.KeepCompressed+"=false")
			c.check("the older release")

			c.restartAs("", c.Nodes...)
			c.check("the level is raised")

			c.forget(c.Node(1))
			c.add("later", c.Node(1), plain)
			c.add("latertable", c.Node(1), excluded, "cleanup.policy=compact")
			c.check("node 1 has lost the setting")

			c.gain("named", "declined")
		})
	}
	f("false", bt.None, bt.None)
	f("auto", bt.LZ4, bt.None)
	f("true", bt.LZ4, bt.LZ4)
}

func TestN62OlderClusterWithDifferingFilesKeepsTheCodecs(t *testing.T) {
	c := newCodecCluster(t, 3)
	c.Node(1).Settings[bt.KeepCompressed] = "true"
	c.Node(2).Settings[bt.KeepCompressed] = "true"
	c.Start(t)
	c.add("first", c.Node(1), bt.LZ4)
	c.add("third", c.Node(3), bt.None)
	c.check("the older release")
	for _, n := range c.Nodes {
		n.End()
		n.Binary = ""
	}

	// Without node 3, the others would give it their default.
	c.Node(1).Spawn(t)
	c.Node(2).Spawn(t)
	bt.Eventually(t, "the log names the wait", func() bool {
		return strings.Contains(c.Node(1).Log(), "every node has told its "+bt.KeepCompressed)
	})
	c.Node(3).Spawn(t)
	for _, n := range c.Nodes {
		n.AwaitReady(t)
	}
	c.check("the level is raised")
	c.gain()
}

func TestN62OlderBrokerAloneKeepsTheCodecs(t *testing.T) {
	c := newCodecCluster(t, 1, bt.KeepCompressed+"=auto")
	n := c.Node(1)
	n.PeerAddr, n.List = "", ""
	n.Restart(t)
	c.add("plain", n, bt.LZ4)
	c.add("table", n, bt.None, "cleanup.policy=compact")
	c.check("the older release")

	c.restartAs("", n)
	c.check("the broker is upgraded")

	// The way out for a consumer without the codec also covers the batches that are kept.
	c.add("escaped", n, bt.LZ4)
	c.check("a topic is added")
	c.cli(0, "config set topic escaped compression.type=uncompressed")
	c.topics["escaped"] = &codecTopic{Topic: c.topics["escaped"].Topic, codec: bt.None}
	c.check("the way out")

	c.forget(n)
	c.check("the setting is gone")
	c.gain("escaped")
}
