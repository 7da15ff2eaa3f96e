package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/peer"
	bt "millrace/test/brokertest"
)

const patience = 5 * time.Minute

// await polls until check passes. The error from check describes the last state seen.
func await(t *testing.T, what string, check func() error) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s: %v", patience, what, err)
		}
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
}

func equal(got, want any) error {
	if a, b := fmt.Sprint(got), fmt.Sprint(want); a != b {
		return fmt.Errorf("got %.600s, want %.600s", a, b)
	}
	return nil
}

// side is a millrace or Apache Kafka cluster.
type side struct {
	t         *testing.T
	addrs     []string
	brokers   []*bt.Broker    // nil for Apache Kafka
	cluster   *bt.Cluster     // nil for a single broker too
	processes []*peer.Process // of Apache Kafka
	client    *kgo.Client
	admin     *kadm.Client
}

func newMillrace(t *testing.T, nodes int, settings ...string) *side {
	if nodes > 1 {
		// A killed node is fenced at once. A node that stalls with the host must not be fenced.
		return sideOf(t, bt.StartCluster(t, nodes, append(settings, "min.insync.replicas=2", "broker.session.timeout.ms=30000")...))
	}
	b := bt.Start(t, pairs(settings...))
	return (&side{t: t, addrs: []string{b.Addr}, brokers: []*bt.Broker{b}}).connect()
}

func sideOf(t *testing.T, c *bt.Cluster) *side {
	s := &side{t: t, addrs: c.Addrs(), cluster: c}
	for _, n := range c.Nodes {
		s.brokers = append(s.brokers, n.Broker)
	}
	return s.connect()
}

// newSource returns the Apache Kafka if there is one, whatever its size.
func newSource(t *testing.T, nodes int) *side {
	if kafka == nil {
		return newMillrace(t, nodes, sourceSettings()...)
	}
	s := &side{t: t, processes: kafka}
	for _, p := range kafka {
		s.addrs = append(s.addrs, p.Address)
	}
	t.Cleanup(s.revive)
	return s.connect()
}

func pairs(list ...string) map[string]string {
	m := map[string]string{}
	for _, pair := range list {
		key, value, _ := strings.Cut(pair, "=")
		m[key] = value
	}
	return m
}

func (s *side) connect() *side {
	if s.client != nil {
		s.client.Close()
	}
	s.client = s.newClient()
	s.admin = kadm.NewClient(s.client)
	s.admin.SetTimeoutMillis(int32(bt.Patience.Milliseconds()))
	return s
}

func (s *side) newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(s.addrs...), kgo.MetadataMinAge(20 * time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8 << 20), kgo.UnknownTopicRetries(-1),
		kgo.RequestTimeoutOverhead(bt.Patience), // a request that is repeated may take effect twice
		kgo.AlwaysRetryEOF(),                    // a node may be killed while a connection to it is new
		kgo.ProducerLinger(0), kgo.FetchMaxWait(100 * time.Millisecond)}, options...)...)
	must(s.t, err)
	s.t.Cleanup(client.Close)
	return client
}

// ctx returns a context with the timeout for one call.
func (s *side) ctx() context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	s.t.Cleanup(cancel)
	return ctx
}

// kill kills the node with the given index, which is its id minus one.
func (s *side) kill(node int) {
	if s.brokers == nil {
		s.processes[node].Kill()
	} else {
		s.brokers[node].End()
	}
}

func (s *side) killAll() {
	for node := range s.addrs {
		s.kill(node)
	}
}

// spawn starts a node that is down. It does not wait for one that may need others.
func (s *side) spawn(node int) {
	switch {
	case s.brokers == nil && !s.processes[node].Alive():
		must(s.t, s.processes[node].Launch(s.ctx()))
	case s.brokers == nil || s.brokers[node].Alive():
	case s.cluster != nil:
		s.cluster.Nodes[node].Spawn(s.t)
	default:
		s.brokers[node].Restart(s.t)
	}
}

// revive starts the nodes that are down, and waits until all partitions have all their replicas in sync.
func (s *side) revive() {
	for node := range s.addrs {
		s.spawn(node)
	}
	client := s.newClient()
	defer client.Close()
	await(s.t, "all nodes are back", func() error {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(s.ctx(), client)
		if err != nil {
			return err
		}
		for _, t := range m.Topics {
			for _, p := range t.Partitions {
				if !bt.InSync(p) {
					return fmt.Errorf("%s: %+v", *t.Topic, p)
				}
			}
		}
		for _, b := range s.brokers {
			err = cmp.Or(err, equal(b.Ready(), true))
		}
		return cmp.Or(err, equal(len(m.Brokers), len(s.addrs)))
	})
	s.connect() // the old client would find its connections broken one by one
}

func (s *side) create(name string, partitions int32, configs ...string) {
	s.t.Helper()
	set := map[string]*string{}
	for key, value := range pairs(configs...) {
		set[key] = &value
	}
	await(s.t, "create "+name, func() error {
		_, err := s.admin.CreateTopic(s.ctx(), partitions, int16(len(s.addrs)), set, name)
		if errors.Is(err, kerr.TopicAlreadyExists) { // the response to an earlier try was lost
			return nil
		}
		return err
	})
	await(s.t, name+" has leaders", func() error {
		ends, err := s.bounds(name, s.admin.ListEndOffsets)
		return cmp.Or(err, equal(len(ends), partitions))
	})
}

func (s *side) describe(name string) (kmsg.MetadataResponseTopic, map[int32]string, error) {
	m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(s.ctx(), s.client)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, nil, err
	}
	addrs := map[int32]string{}
	for _, b := range m.Brokers {
		addrs[b.NodeID] = fmt.Sprintf("%s:%d", b.Host, b.Port)
	}
	return m.Topics[0], addrs, kerr.ErrorForCode(m.Topics[0].ErrorCode)
}

// partition waits until a partition has a leader, and returns the topic, the partition and the leader's address.
func (s *side) partition(name string, number int32) (topic bt.Topic, partition bt.Partition, addr string) {
	s.t.Helper()
	await(s.t, "a leader of "+name, func() error {
		t, addrs, err := s.describe(name)
		for _, p := range t.Partitions {
			if p.Partition == number && addrs[p.Leader] != "" {
				topic, partition, addr = bt.Topic{Name: name, ID: t.TopicID}, p, addrs[p.Leader]
				return nil
			}
		}
		return fmt.Errorf("none: %v", err)
	})
	return topic, partition, addr
}

// leader connects to the leader of partition 0.
func (s *side) leader(name string) (*bt.Conn, bt.Topic) {
	s.ends(name) // waits until the leader answers
	topic, _, addr := s.partition(name, 0)
	return bt.Dial(s.t, addr), topic
}

func (s *side) bounds(name string, list func(context.Context, ...string) (kadm.ListedOffsets, error)) ([]int64, error) {
	listed, err := list(s.ctx(), name)
	offsets := make([]int64, len(listed[name]))
	for i := range offsets {
		offsets[i] = listed[name][int32(i)].Offset
	}
	return offsets, cmp.Or(err, listed.Error())
}

func (s *side) ends(name string) (ends []int64) {
	s.t.Helper()
	await(s.t, "the ends of "+name, func() (err error) {
		ends, err = s.bounds(name, s.admin.ListEndOffsets)
		return err
	})
	return ends
}

// produce writes values to a partition as one batch.
func (s *side) produce(name string, partition int32, values ...string) {
	s.t.Helper()
	var records []*kgo.Record
	for _, value := range values {
		r := &kgo.Record{Topic: name, Partition: partition, Value: []byte(value)}
		if key, value, keyed := strings.Cut(value, "="); keyed {
			r.Key, r.Value = []byte(key), []byte(value)
			if value == "" {
				r.Value = nil
			}
		}
		records = append(records, r)
	}
	client := s.newClient(kgo.ProducerLinger(time.Minute), kgo.ManualFlushing(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	first := kgo.AbortingFirstErrPromise(client)
	for _, r := range records {
		client.Produce(s.ctx(), r, first.Promise())
	}
	must(s.t, client.Flush(s.ctx()), first.Err())
}

func numbered(prefix string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(prefix, i))
	}
	return values
}

// load writes to the partitions of topics until stop is called, which waits for the acknowledgements.
func (s *side) load(names []string, partitions int32, options ...kgo.Opt) (stop func()) {
	client, stopped := s.newClient(options...), make(chan struct{})
	var running sync.WaitGroup
	first := kgo.AbortingFirstErrPromise(client)
	running.Go(func() {
		for i := 0; ; time.Sleep(10 * time.Millisecond) {
			for _, name := range names {
				for range 3 {
					i++
					r := &kgo.Record{Topic: name, Partition: int32(i/7) % partitions,
						Key: fmt.Append(nil, "k", i), Value: []byte(strings.Repeat("v", i%300)),
						Headers:   []kgo.RecordHeader{{Key: "h", Value: []byte{byte(i)}}, {Key: "null"}}[:i%3],
						Timestamp: time.Now().Add(-time.Duration(i%50) * time.Second)}
					if client.BufferedProduceRecords() < 5000 {
						client.Produce(context.Background(), r, first.Promise())
					}
				}
			}
			select {
			case <-stopped:
				return
			default:
			}
		}
	})
	end := sync.OnceFunc(func() { close(stopped); running.Wait() })
	s.t.Cleanup(end)
	return func() {
		s.t.Helper()
		end()
		must(s.t, client.Flush(s.ctx()))
		must(s.t, first.Err())
	}
}

// read returns the records that a consumer gets from a partition, decoded by the tests' own code.
func (s *side) read(name string, partition int32, committed bool) (records []bt.Record) {
	s.t.Helper()
	await(s.t, "read "+name, func() error {
		topic, _, addr := s.partition(name, partition)
		c := bt.Dial(s.t, addr)
		defer c.NetConn.Close()
		records = nil
		for next := c.ListOffset(topic, partition, -2).Offset; ; {
			request := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: partition, Offset: next, BytesMax: 4 << 20})
			if committed {
				request.IsolationLevel = 1
			}
			p := c.FetchParts(request)[0]
			if p.ErrorCode != 0 || next >= p.HighWatermark || committed && next >= p.LastStableOffset {
				return kerr.ErrorForCode(p.ErrorCode)
			}
			some, after, err := bt.Delivered(p, next)
			if err != nil || after <= next {
				return fmt.Errorf("stuck at %d: %v", next, err)
			}
			records, next = append(records, some...), after
		}
	})
	return records
}

func lines(records []bt.Record) (list []string) {
	for _, r := range records {
		list = append(list, fmt.Sprintf("%d %d %t %q %t %q %#v",
			r.Offset, r.Timestamp, r.Key == nil, r.Key, r.Value == nil, r.Value, r.Headers))
	}
	return list
}

func valuesOf(records []bt.Record) (list []string) {
	for _, r := range records {
		list = append(list, string(r.Value))
	}
	return list
}

func (s *side) commit(group, name string, partition int32, offset int64) {
	s.t.Helper()
	offsets := kadm.Offsets{name: {partition: {
		Topic:       name,
		Partition:   partition,
		At:          offset,
		LeaderEpoch: -1,
		Metadata:    fmt.Sprint("m", offset),
	}}}
	await(s.t, "commit", func() error { return s.admin.CommitAllOffsets(s.ctx(), group, offsets) })
}

// committed returns offset and metadata.
func (s *side) committed(group, name string, partition int32) string {
	var fetched kadm.OffsetResponses
	await(s.t, "the offsets of "+group, func() (err error) {
		fetched, err = s.admin.FetchOffsets(s.ctx(), group)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	})
	if o, ok := fetched.Lookup(name, partition); ok {
		return fmt.Sprint(o.At, " ", o.Metadata)
	}
	return "none"
}

func (s *side) config(name, key string) string {
	described, err := s.admin.DescribeTopicConfigs(s.ctx(), name)
	for _, r := range described {
		for _, c := range r.Configs {
			if c.Key == key {
				return c.MaybeValue()
			}
		}
	}
	return fmt.Sprint("none ", err)
}

func (s *side) setConfig(name, key, value string) error {
	return outcome(s.admin.AlterTopicConfigs(s.ctx(), []kadm.AlterConfig{{Name: key, Value: &value}}, name))
}

func outcome(altered kadm.AlterConfigsResponses, err error) error {
	if err != nil || altered[0].Err == nil {
		return err
	}
	return fmt.Errorf("%w: %s", altered[0].Err, altered[0].ErrMessage)
}

func (s *side) deleteRecords(name string, below int64) error {
	deleted, err := s.admin.DeleteRecords(s.ctx(), kadm.Offsets{name: {0: {Topic: name, At: below}}})
	return cmp.Or(err, deleted.Error())
}

// begin opens a transaction with one record in partition 0.
func (s *side) begin(name, value string) *kgo.Client {
	s.t.Helper()
	client := s.newClient(kgo.TransactionalID(bt.FreshName("txn")), kgo.TransactionTimeout(10*time.Minute))
	must(s.t, client.BeginTransaction())
	must(s.t, client.ProduceSync(s.ctx(), &kgo.Record{Topic: name, Value: []byte(value)}).FirstErr())
	return client
}
