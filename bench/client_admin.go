package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
)

// This file has the client that sets a benchmark up and cleans up after it; none of its requests is part of a load. The runner embeds
// one admin. A load may be shared by several processes, which then use the same topics. In a cluster, admin.retry repeats a request that
// fails because a leader or the controller changes; with a single broker it asks once.

const (
	adminTimeout  = 2 * time.Minute // 10,000 partitions take some brokers a minute
	reachTimeout  = 10 * time.Second
	pingTimeout   = 3 * time.Second // For a broker that has responded before.
	deleteTimeout = 20 * time.Second
	pollEvery     = 20 * time.Millisecond

	clientID = "millrace-bench"
	// namePrefix begins the names of all topics and groups.
	namePrefix = "millrace-bench-"
)

// ErrNotDeleted is wrapped by the error of a run that has left topics behind.
var ErrNotDeleted = errors.New("were not deleted")

// admin creates and deletes topics, from one goroutine. Any goroutine may ask it about them.
type admin struct {
	client            *kgo.Client
	adm               *kadm.Client
	brokers           []string          // The addresses of all brokers that were up at the start.
	prefix            string            // Prefix of this run's topic names.
	replicas          int               // of each topic; 0 leaves it to the cluster
	configs           map[string]string // of each topic, over those of the workload
	defaults          map[string]string // of each topic, below those of the workload
	effective         map[string]string // All configs of the topic that was last created, as the cluster reported them.
	created           []string          // The topics that deleteTopics has yet to delete.
	topicCount        int               // The topics named so far; their names end in this number.
	replicationFactor atomic.Int64      // The replicas that the cluster has given to the partition that was last looked up.
}

// topic is a topic that this run created.
type topic struct {
	name       string
	partitions int
	leaders    []string    // HOST:PORT, by partition; each worker follows changes in a copy.
	moved      atomic.Bool // A worker has had to look for a new leader.
}

// connect returns an admin client, or an error within reachTimeout if the broker does not respond.
func connect(ctx context.Context, broker, prefix string, options ...kgo.Opt) (*admin, error) {
	options = append([]kgo.Opt{kgo.SeedBrokers(broker), kgo.ClientID(clientID),
		kgo.DialTimeout(reachTimeout), kgo.RetryTimeout(reachTimeout)}, options...)
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}

	ping, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	var cluster *kmsg.MetadataResponse
	if err = client.Ping(ping); err == nil {
		cluster, err = (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ping, client)
	}
	if err != nil {
		client.Close()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, fmt.Errorf("no broker answers at %s: %w", broker, err)
	}

	adm := kadm.NewClient(client)
	adm.SetTimeoutMillis(int32(adminTimeout.Milliseconds()))
	return &admin{client: client, adm: adm, prefix: prefix, brokers: slices.Sorted(maps.Values(addresses(cluster)))}, nil
}

// addresses returns the HOST:PORT of each broker by its node ID.
func addresses(m *kmsg.MetadataResponse) map[int32]string {
	all := map[int32]string{}
	for _, b := range m.Brokers {
		all[b.NodeID] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	return all
}

// clustered reports whether several brokers were up at the start, so that leaders and coordinators can move.
func (a *admin) clustered() bool { return len(a.brokers) > 1 }

// createTopic creates a topic and waits until all its partitions serve requests.
func (a *admin) createTopic(ctx context.Context, partitions int, configs map[string]string) (*topic, error) {
	topics, err := a.createTopics(ctx, 1, partitions, configs)
	if err != nil {
		return nil, err
	}
	return topics[0], nil
}

// createTopics is createTopic for several topics. They may exist already, since the processes of a load all create them, and since a
// request is repeated if the controller changes.
func (a *admin) createTopics(ctx context.Context, count, partitions int, configs map[string]string) ([]*topic, error) {
	values := map[string]*string{}
	for _, each := range []map[string]string{a.defaults, configs, a.configs} {
		for k, v := range each {
			values[k] = &v
		}
	}

	topics := make([]*topic, count)
	for i := range topics {
		a.topicCount++
		topics[i] = &topic{name: a.prefix + strconv.Itoa(a.topicCount), partitions: partitions}
	}

	// Some brokers accept no more than topicPartitionsMax partitions in one request.
	for some := range slices.Chunk(topics, max(topicPartitionsMax/partitions, 1)) {
		// Record the names first, so that the topics are deleted even if the response is lost.
		a.created = append(a.created, namesOf(some)...)
		if err := a.retry(ctx, func(ctx context.Context) error { return a.create(ctx, some, values) }); err != nil {
			return nil, err
		}
	}

	for _, t := range topics {
		if err := a.awaitLeaders(ctx, t); err != nil {
			return nil, err
		}
	}
	return topics, nil
}

func namesOf(topics []*topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.name
	}
	return names
}

// create sends one CreateTopics request for topics that have the same number of partitions.
func (a *admin) create(ctx context.Context, topics []*topic, configs map[string]*string) error {
	created, err := a.adm.CreateTopics(ctx, int32(topics[0].partitions), int16(cmp.Or(a.replicas, -1)), configs, namesOf(topics)...)
	for _, t := range topics {
		failed := cmp.Or(err, created[t.name].Err)
		if failed == nil {
			a.effective = effectiveConfigs(created[t.name])
		}
		if failed == nil || errors.Is(failed, kerr.TopicAlreadyExists) {
			continue
		}

		if message := created[t.name].ErrMessage; message != "" {
			failed = fmt.Errorf("%w (%s)", failed, message)
		}
		if errors.Is(failed, kerr.TopicAuthorizationFailed) {
			// The refused topics do not exist, and an attempt to delete them would be refused too.
			a.created = slices.DeleteFunc(a.created, func(name string) bool { return created[name].Err != nil })
			failed = fmt.Errorf("%w; the user needs all operations on the topics and groups %s*", failed, namePrefix)
		}
		return fmt.Errorf("create topic %s with %d partitions: %w", t.name, t.partitions, failed)
	}
	return nil
}

// awaitLeaders fills in t.leaders. It also asks them, because some brokers announce a leader before that node knows that it leads.
func (a *admin) awaitLeaders(ctx context.Context, t *topic) (err error) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	for {
		t.leaders, err = a.leadersOf(ctx, t)
		if i := slices.Index(t.leaders, ""); i >= 0 {
			err = fmt.Errorf("partition %d has none", i)
		}
		if err == nil {
			_, err = a.endOffsets(ctx, t)
		}
		if err == nil {
			return nil
		}
		if !sleep.For(ctx, pollEvery) {
			return fmt.Errorf("topic %s: not all leaders answer yet (%v): %w", t.name, err, context.Cause(ctx))
		}
	}
}

// leadersOf returns the address of each partition's leader, or "" where there is none. It bypasses the client's cache.
func (a *admin) leadersOf(ctx context.Context, t *topic) ([]string, error) {
	m, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.name}}}).RequestWith(ctx, a.client)
	if err != nil {
		return nil, err
	}

	brokers := addresses(m)
	leaders := make([]string, t.partitions)
	for _, d := range m.Topics {
		if err := kerr.ErrorForCode(d.ErrorCode); err != nil {
			return nil, err
		}
		for _, p := range d.Partitions {
			if p.Partition >= 0 && int(p.Partition) < len(leaders) {
				leaders[p.Partition] = brokers[p.Leader]
				a.replicationFactor.Store(int64(len(p.Replicas)))
			}
		}
	}
	return leaders, nil
}

// endOffsets returns the end offset of each partition, topic after topic.
func (a *admin) endOffsets(ctx context.Context, topics ...*topic) (ends []int64, err error) {
	err = a.retry(ctx, func(ctx context.Context) error {
		listed, err := a.adm.ListEndOffsets(ctx, namesOf(topics)...)
		if err != nil {
			return fmt.Errorf("end offsets of %s: %w", topics[0].name, firstShardError(err))
		}

		ends = ends[:0]
		for _, t := range topics {
			for i := range t.partitions {
				o, ok := listed.Lookup(t.name, int32(i))
				if !ok {
					o.Err = kerr.UnknownTopicOrPartition
				}
				if o.Err != nil {
					return fmt.Errorf("end offset of %s partition %d: %w", t.name, i, o.Err)
				}
				ends = append(ends, o.Offset)
			}
		}
		return nil
	})
	return ends, err
}

// firstShardError returns the cause of an error that kadm has collected from several brokers, and any other error as it is.
func firstShardError(err error) error {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok && len(shards.Errs) > 0 {
		return shards.Errs[0].Err
	}
	return err
}

// refreshOnFailure takes the error of a request about groups, which may be nil, and returns its firstShardError. After a failure in a
// cluster it has the client list the brokers again, because franz-go sends such requests to a dead coordinator for as long as that is
// in its list.
func (a *admin) refreshOnFailure(ctx context.Context, err error) error {
	if err != nil && a.clustered() {
		a.reachable(ctx)
	}
	return firstShardError(err)
}

// producerID requests the ID and epoch of a new idempotent producer.
func (a *admin) producerID(ctx context.Context) (id int64, epoch int16, err error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	// A new broker of a cluster refuses until it has got a block of IDs from the controller.
	err = a.retry(ctx, func(ctx context.Context) error {
		res, err := req.RequestWith(ctx, a.client)
		if err != nil {
			return err
		}
		id, epoch = res.ProducerID, res.ProducerEpoch
		return kerr.ErrorForCode(res.ErrorCode)
	})
	if err != nil {
		return 0, 0, fmt.Errorf("ask for a producer id: %w", err)
	}
	return id, epoch, nil
}

// deleteTopics deletes all topics that were created, even if ctx is done. Its error names those that remain.
func (a *admin) deleteTopics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), deleteTimeout)
	defer cancel()

	if len(a.created) == 0 {
		return nil
	}
	if !a.reachable(ctx) {
		return fmt.Errorf("topics %v %w: the broker does not answer", a.created, ErrNotDeleted)
	}

	var left []string
	var errs []error
	deleted, err := a.adm.DeleteTopics(ctx, a.created...)
	for _, name := range a.created {
		d, ok := deleted[name]
		failed := err
		if failed == nil && ok {
			failed = d.Err
		}
		// Two processes of a load can both be the last. Older releases tell the slower one that the topic's ID is unknown.
		if failed != nil && !errors.Is(failed, kerr.UnknownTopicOrPartition) && !errors.Is(failed, kerr.UnknownTopicID) {
			left = append(left, name)
			errs = append(errs, failed)
		}
	}

	a.created = left
	if len(left) > 0 {
		return fmt.Errorf("topics %v %w: %w", left, ErrNotDeleted, errs[0])
	}
	return nil
}

// reachable reports whether a broker answers, and lets the client learn the controller. In a cluster it makes up to as many tries as there
// are brokers. franz-go rotates among the brokers and the seeds, so a try usually goes to another one.
func (a *admin) reachable(ctx context.Context) bool {
	if !a.clustered() { // Ping does not retry a refused connection.
		ping, stop := context.WithTimeout(ctx, pingTimeout)
		defer stop()
		return a.client.Ping(ping) == nil
	}
	for range a.brokers {
		ping, stop := context.WithTimeout(ctx, pingTimeout)
		_, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ping, a.client)
		stop()
		if err == nil {
			return true
		}
	}
	return false
}

// close closes the client.
func (a *admin) close() {
	if a.client != nil {
		a.client.Close()
	}
}

// assignment is one connection's share of a topic: some partitions that have the same leader.
type assignment struct {
	partitions []int32
	exclusive  bool // No other connection produces to these partitions.
}

// assignments distributes the partitions over connections, of which it makes at least one for each leader. If there are more
// connections than partitions, several share a partition.
func (t *topic) assignments(connections int) []assignment {
	var addresses []string
	led := map[string][]int32{}
	for p, address := range t.leaders {
		if led[address] == nil {
			addresses = append(addresses, address)
		}
		led[address] = append(led[address], int32(p))
	}

	all := make([]assignment, max(connections, len(addresses)))
	own := map[string][]*assignment{}
	for i := range all {
		// Further connections go where they get the most partitions.
		address := slices.MaxFunc(addresses, func(a, b string) int { return len(led[a])*(len(own[b])+1) - len(led[b])*(len(own[a])+1) })
		if i < len(addresses) {
			address = addresses[i]
		}
		own[address] = append(own[address], &all[i])
	}

	for address, partitions := range led {
		assignments := own[address]
		for i := range max(len(partitions), len(assignments)) {
			l := assignments[i%len(assignments)]
			l.partitions = append(l.partitions, partitions[i%len(partitions)])
			l.exclusive = len(partitions) >= len(assignments)
		}
	}
	return all
}

// effectiveConfigs returns all configs of a new topic, defaults included.
func effectiveConfigs(created kadm.CreateTopicResponse) map[string]string {
	all := map[string]string{}
	for name, c := range created.Configs {
		if c.Value != nil {
			all[name] = *c.Value
		}
	}
	return all
}
