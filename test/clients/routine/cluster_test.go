package routine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/peer"
	"millrace/test/clients/e2e"
)

const (
	nodes = 3

	// patience is reached only if something is broken, even on a busy machine.
	patience = 150 * time.Second

	// ballastBytes is the size of a header of each mark. The clients' records alone are too few to be worth compressing at rest.
	ballastBytes = 40_000
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// inTime reports whether a condition comes true within patience.
func inTime(cond func() bool) bool {
	for deadline := time.Now().Add(patience); !cond(); time.Sleep(200 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// eventually repeats an attempt until it succeeds.
func eventually(t *testing.T, what string, attempt func() error) {
	t.Helper()
	var err error
	if !inTime(func() bool { err = attempt(); return err == nil }) {
		t.Fatalf("not within %v: %s: %v", patience, what, err)
	}
}

// settings shorten the times of both brokers.
func settings() []string {
	return []string{
		"auto.create.topics.enable=false", // Otherwise a client would recreate the deleted topic.
		"auto.leader.rebalance.enable=false",
		"group.initial.rebalance.delay.ms=0",
		"log.cleaner.backoff.ms=1000",
		"log.retention.check.interval.ms=1000",
		"min.insync.replicas=2",
		"offsets.retention.check.interval.ms=1000",
		"offsets.retention.minutes=1",
		"producer.id.expiration.check.interval.ms=500",
	}
}

func millraceSpec(t *testing.T, binary string) *peer.Spec {
	return peer.Millrace("millrace", binary, "", append(settings(), "millrace.tier.url=file://"+t.TempDir(), "millrace.tier.upload.interval.ms=1000",
		"millrace.compress.after.ms=1000"))
}

func kafkaSpec(t *testing.T) *peer.Spec {
	spec, err := peer.Kafka(t.Context(), filepath.Join(e2e.Cache(), "java"),
		append(settings(), "offsets.topic.num.partitions=3", "log.initial.task.delay.ms=1000"), nil)
	check(t, err)
	return spec
}

// cluster is three nodes of either broker, and what an operator does with them.
type cluster struct {
	t          *testing.T
	nodes      []*peer.Process
	addrs      []string // not those of the proxies
	franz      *kgo.Client
	admin      *kadm.Client
	tiers      bool // Kafka has no object store without a plugin.
	compresses bool // at rest

	topics map[string]int // the partitions of each
}

func startCluster(t *testing.T, spec *peer.Spec, dir string) *cluster {
	processes, err := spec.Cluster(t.Context(), dir, nodes)
	check(t, err)
	isMillrace := spec.Program == peer.ProgramMillrace
	c := &cluster{t: t, nodes: processes, topics: map[string]int{}, tiers: isMillrace, compresses: isMillrace}
	for _, node := range c.nodes {
		check(t, node.Launch(t.Context()))
		t.Cleanup(node.Kill)
		c.addrs = append(c.addrs, node.Address)
	}
	for _, node := range c.nodes {
		check(t, node.AwaitReady(t.Context()))
	}

	c.franz = c.connect()
	t.Cleanup(c.franz.Close)
	c.admin = kadm.NewClient(c.franz)
	c.awaitPartitions("all nodes are known", inSync)
	return c
}

// connect returns a client that goes past the proxies. The caller closes it.
func (c *cluster) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.addrs...), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	check(c.t, err)
	return client
}

type partitionState = kmsg.MetadataResponseTopicPartition

func inSync(p partitionState) bool { return len(p.ISR) == len(p.Replicas) && p.Leader >= 0 }

// checkPartitions returns nil if every node knows all nodes, and exactly the topics that exist, and if each partition meets a condition.
func (c *cluster) checkPartitions(cond func(partitionState) bool) error {
	for _, seed := range c.franz.SeedBrokers() {
		metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), seed)
		if err != nil {
			return err
		}
		if len(metadata.Brokers) != nodes {
			return fmt.Errorf("a node knows %d nodes", len(metadata.Brokers))
		}

		known := map[string]int{}
		for _, topic := range metadata.Topics {
			if *topic.Topic == floodTopic {
				continue
			}
			if !topic.IsInternal {
				known[*topic.Topic] = len(topic.Partitions)
			}
			for _, p := range topic.Partitions {
				if !cond(p) {
					return fmt.Errorf("%s has %+v", *topic.Topic, p)
				}
			}
		}
		if !maps.Equal(known, c.topics) {
			return fmt.Errorf("a node knows the topics %v", known)
		}
	}
	return nil
}

func (c *cluster) awaitPartitions(what string, cond func(partitionState) bool) {
	c.t.Helper()
	eventually(c.t, what, func() error { return c.checkPartitions(cond) })
}

func (c *cluster) create(partitions int32, configs map[string]*string, topics ...string) {
	created, err := c.admin.CreateTopics(c.t.Context(), partitions, nodes, configs, topics...)
	check(c.t, errors.Join(err, created.Error()))
	c.awaitTopics(int(partitions), topics)
}

func (c *cluster) grow(partitions int, topics ...string) {
	grown, err := c.admin.UpdatePartitions(c.t.Context(), partitions, topics...)
	check(c.t, errors.Join(err, grown.Error()))
	c.awaitTopics(partitions, topics)
}

func (c *cluster) awaitTopics(partitions int, topics []string) {
	for _, topic := range topics {
		c.topics[topic] = partitions
	}
	c.awaitPartitions("the new partitions are in sync", inSync)
}

func (c *cluster) delete(topic string) {
	_, err := c.admin.DeleteTopic(c.t.Context(), topic)
	check(c.t, err)
	delete(c.topics, topic)
	c.awaitPartitions("all nodes know of the deletion", inSync)
}

// restart stops a node cleanly, and returns when it is back in sync.
func (c *cluster) restart(node *peer.Process) {
	check(c.t, node.Signal(syscall.SIGTERM))
	if !inTime(func() bool { return !node.Alive() }) {
		c.t.Fatal(node.Blame(errors.New("a node does not stop")))
	}
	check(c.t, node.Launch(c.t.Context()))
	check(c.t, node.AwaitReady(c.t.Context()))
	c.awaitPartitions("the restarted node is in sync", inSync)
}

func (c *cluster) configureTopic(topic, key, value string) {
	altered, err := c.admin.AlterTopicConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	check(c.t, err)
	check(c.t, altered[0].Err)
}

func (c *cluster) configureBrokers(key, value string) {
	altered, err := c.admin.AlterBrokerConfigs(c.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}})
	check(c.t, err)
	check(c.t, altered[0].Err)
}

// elect gives each topic one leader for all its partitions, so that a send to several of them is one request. Each turn has other
// leaders than the one before.
func (c *cluster) elect(turn int) {
	ctx := c.t.Context()
	var assignments kadm.AlterPartitionAssignmentsReq
	for i, topic := range slices.Sorted(maps.Keys(c.topics)) {
		var replicas []int32
		for n := range nodes {
			replicas = append(replicas, int32((i+turn+n)%nodes+1))
		}
		for number := range int32(c.topics[topic]) {
			assignments.Assign(topic, number, replicas)
		}
	}
	assigned, err := c.admin.AlterPartitionAssignments(ctx, assignments)
	check(c.t, errors.Join(err, assigned.Error()))

	eventually(c.t, "the preferred replicas lead", func() error {
		if _, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil); err != nil {
			return err
		}
		return c.checkPartitions(func(p partitionState) bool { return inSync(p) && p.Leader == p.Replicas[0] })
	})
}

// partition is a partition of a topic.
type partition struct {
	topic  string
	number int32
}

// stored is a record in a log.
type stored struct {
	offset     int64
	key, value string
}

// read returns the records of some partitions. It first writes a mark to each, so that all records that were acknowledged are below the
// high watermark, and so that a consumer has a last record to reach.
func (c *cluster) read(partitions []partition) map[partition][]stored {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	starts := map[string]map[int32]kgo.Offset{}
	var marks []*kgo.Record
	ballast := []kgo.RecordHeader{{Key: "ballast", Value: make([]byte, ballastBytes)}}
	for _, p := range partitions {
		if starts[p.topic] == nil {
			starts[p.topic] = map[int32]kgo.Offset{}
		}
		starts[p.topic][p.number] = kgo.NewOffset().AtStart()
		mark := fmt.Append(nil, "mark-", time.Now().UnixNano())
		marks = append(marks, &kgo.Record{Topic: p.topic, Partition: p.number, Key: mark, Value: mark, Headers: ballast})
	}

	client := c.connect(kgo.DisableIdempotentWrite(), kgo.FetchMaxWait(200*time.Millisecond))
	defer client.Close()
	check(c.t, client.ProduceSync(ctx, marks...).FirstErr())
	unread := map[partition]int64{}
	for _, mark := range marks {
		unread[partition{mark.Topic, mark.Partition}] = mark.Offset
	}

	logs := map[partition][]stored{}
	for client.AddConsumePartitions(starts); len(unread) > 0; {
		fetches := client.PollFetches(ctx)
		check(c.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			p := partition{r.Topic, r.Partition}
			logs[p] = append(logs[p], stored{r.Offset, string(r.Key), string(r.Value)})
			if r.Offset >= unread[p] {
				delete(unread, p)
			}
		})
	}
	return logs
}

// awaitCompressed waits until no replica of some partitions takes as much as a few of its marks.
func (c *cluster) awaitCompressed(partitions []partition) {
	asked := kadm.TopicsSet{}
	for _, p := range partitions {
		asked.Add(p.topic, p.number)
	}
	eventually(c.t, "the records are compressed at rest", func() error {
		all, err := c.admin.DescribeAllLogDirs(c.t.Context(), asked)
		for _, dirs := range all {
			dirs.EachPartition(func(p kadm.DescribedLogDirPartition) {
				if p.Size > 3*ballastBytes {
					err = fmt.Errorf("%s-%d takes %d bytes on node %d", p.Topic, p.Partition, p.Size, p.Broker)
				}
			})
		}
		return err
	})
}
