package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"millrace/meta/cluster"
)

const (
	clientID       = "millrace-mirror"
	dialTimeout    = 5 * time.Second
	requestTimeout = 10 * time.Second // for requests to the source, measured from the last progress
	// idleTimeout is the longest that franz-go allows. A throttled mirror pauses for minutes, and a new connection costs a comparison.
	idleTimeout = 15 * time.Minute
	// responseBytesMax is the most that franz-go reads, and so the largest batch that can be copied.
	responseBytesMax = 1 << 30
)

// source is a client of the source cluster. It is safe for concurrent use.
type source struct {
	cluster.MirrorSource
	client  *kgo.Client
	traffic *traffic
}

// Request implements kmsg.Requestor, for requests that go to any broker or to a coordinator.
func (s *source) Request(ctx context.Context, request kmsg.Request) (kmsg.Response, error) {
	return watchedRequestor{s.client, s.traffic}.Request(ctx, request)
}

// broker returns a requestor for one broker of the source.
func (s *source) broker(id int32) kmsg.Requestor {
	return watchedRequestor{s.client.Broker(int(id)), s.traffic}
}

// connect returns a client, which connects lazily. Each new connection rereads the properties file, so credentials can be
// rotated while the mirror runs.
func (s *Service) connect(settings cluster.MirrorSource, options ...kgo.Opt) (*source, error) {
	load := func() (Access, error) { return s.o.LoadAccess(settings.ConfigFile) }
	access, err := load()
	if err != nil {
		return nil, fmt.Errorf("node %d cannot use the source's client config: %w", s.node.ID, err)
	}
	watched := new(traffic)
	options = append(options, kgo.SeedBrokers(settings.Addresses...), kgo.ClientID(clientID), kgo.DisableClientMetrics(),
		kgo.RequestRetries(2), kgo.RetryTimeout(dialTimeout), kgo.MetadataMinAge(time.Second),
		kgo.ConnIdleTimeout(idleTimeout), kgo.WithHooks(watched),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			noteDial(ctx)
			access, err := load()
			if err != nil {
				return nil, err
			}
			ctx, cancel := context.WithTimeout(ctx, dialTimeout)
			defer cancel()
			conn, err := access.Dial(ctx, address)
			if err != nil {
				return nil, err
			}
			return watched.Watch(conn), nil
		}))
	if access.SASL != nil {
		options = append(options, kgo.SASL(login{access.SASL.Name(), load}))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return nil, err
	}
	return &source{settings, client, watched}, nil
}

// is reports whether s, which may be nil, was made with these settings.
func (s *source) is(settings cluster.MirrorSource) bool {
	return s != nil && reflect.DeepEqual(s.MirrorSource, settings)
}

// close closes the client. s may be nil.
func (s *source) close() {
	if s != nil {
		s.client.Close()
	}
}

// login is a sasl.Mechanism that delegates to the mechanism currently in the properties file.
type login struct {
	first string // the mechanism's name when the client was created
	load  func() (Access, error)
}

// Name implements sasl.Mechanism.
func (l login) Name() string {
	if access, err := l.load(); err == nil && access.SASL != nil {
		return access.SASL.Name()
	}
	return l.first
}

// Authenticate implements sasl.Mechanism.
func (l login) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	access, err := l.load()
	if err != nil || access.SASL == nil {
		return nil, nil, cmp.Or(err, errors.New("the source's client config no longer has a login"))
	}
	return access.SASL.Authenticate(ctx, host)
}

// ask sends a request and waits for its response.
func ask[R kmsg.Response](ctx context.Context, to kmsg.Requestor, request kmsg.Request) (response R, err error) {
	answer, err := to.Request(ctx, request)
	if err != nil {
		return response, fmt.Errorf("%s at the source: %w", kmsg.NameForKey(request.Key()), err)
	}
	return answer.(R), nil
}

// codeError returns the error for a Kafka error code, with the broker's own message if there is one.
func codeError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || message == nil || *message == "" {
		return err
	}
	return fmt.Errorf("%s: %s", kerr.TypedErrorForCode(code).Message, *message)
}

// metadata is the source's answer to Metadata.
type metadata struct {
	clusterID string
	brokers   []kmsg.MetadataResponseBroker
	topics    map[string]*kmsg.MetadataResponseTopic
}

func metadataRequest(names []string) *kmsg.MetadataRequest {
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation = false
	if names != nil {
		request.Topics = make([]kmsg.MetadataRequestTopic, len(names))
	}
	for i := range names {
		request.Topics[i].Topic = &names[i]
	}
	return request
}

// metadata asks for the named topics, or for all if names is nil.
func (s *source) metadata(ctx context.Context, names []string) (*metadata, error) {
	return s.metadataFrom(ctx, s, metadataRequest(names))
}

// metadataFrom sends a Metadata request to a broker. Once the source's cluster id is known, it refuses a response from another
// cluster.
func (s *source) metadataFrom(ctx context.Context, broker kmsg.Requestor, request *kmsg.MetadataRequest) (*metadata, error) {
	response, err := ask[*kmsg.MetadataResponse](ctx, broker, request)
	switch {
	case err != nil:
		return nil, err
	case response.ErrorCode != 0:
		return nil, codeError(response.ErrorCode, nil)
	case response.ClusterID == nil || *response.ClusterID == "":
		return nil, errors.New("the source names no cluster id")
	case s.ClusterID != "" && *response.ClusterID != s.ClusterID:
		return nil, fmt.Errorf("%w: its id is %s, and nothing is copied until %s is back",
			errOtherCluster, *response.ClusterID, s.ClusterID)
	}
	md := &metadata{*response.ClusterID, response.Brokers, map[string]*kmsg.MetadataResponseTopic{}}
	for i := range response.Topics {
		if t := &response.Topics[i]; t.Topic != nil {
			md.topics[*t.Topic] = t
		}
	}
	return md, nil
}

var (
	errOtherCluster = errors.New("another cluster answers at the address of the source")
	errDeleted      = errors.New("the topic was deleted on the source")
	errRemade       = errors.New("the topic was deleted and created again on the source")
)

// origin returns the topic that t is a copy of.
func (md *metadata) origin(t *cluster.Topic) (*kmsg.MetadataResponseTopic, error) {
	switch found := md.topics[t.Name]; {
	case found == nil:
		return nil, errors.New("the source does not list the topic")
	case found.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return nil, errDeleted
	case found.ErrorCode != 0:
		return nil, codeError(found.ErrorCode, nil)
	case found.TopicID != t.Mirror.SourceID:
		return nil, errRemade
	default:
		return found, nil
	}
}

func namesOf(topics []*cluster.Topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// topicPartition is a partition of the source.
type topicPartition struct {
	topic     string
	partition int32
}

func (p topicPartition) String() string {
	return fmt.Sprintf("partition %d of topic %s", p.partition, p.topic)
}

// route is the leader of a partition of the source.
type route struct{ broker, epoch int32 }

// routesOf returns the leaders of topics of the source; the broker is -1 where there is none.
func routesOf(topics ...*kmsg.MetadataResponseTopic) map[topicPartition]route {
	routes := map[topicPartition]route{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			routes[topicPartition{*t.Topic, p.Partition}] = route{p.Leader, p.LeaderEpoch}
		}
	}
	return routes
}

// boundary selects the offset that a ListOffsets request asks for.
type boundary struct {
	timestamp int64
	isolation int8
}

func logStart() boundary      { return boundary{-2, 0} }
func highWatermark() boundary { return boundary{-1, 0} }
func lastStable() boundary    { return boundary{-1, 1} }

// offsets asks the leaders of partitions for an offset. It returns the offsets that it got, and one error if any are missing.
func (s *source) offsets(
	ctx context.Context, routes map[topicPartition]route, of boundary,
) (found map[topicPartition]int64, failure error) {
	byBroker := map[int32]map[string][]kmsg.ListOffsetsRequestTopicPartition{}
	for at, r := range routes {
		if r.broker < 0 {
			failure = fmt.Errorf("%s has no leader on the source", at)
			continue
		}
		if byBroker[r.broker] == nil {
			byBroker[r.broker] = map[string][]kmsg.ListOffsetsRequestTopicPartition{}
		}
		byBroker[r.broker][at.topic] = append(byBroker[r.broker][at.topic],
			kmsg.ListOffsetsRequestTopicPartition{Partition: at.partition, CurrentLeaderEpoch: r.epoch, Timestamp: of.timestamp})
	}
	found = map[topicPartition]int64{}
	for broker, topics := range byBroker {
		request := kmsg.NewPtrListOffsetsRequest()
		request.ReplicaID, request.IsolationLevel = -1, of.isolation
		for name, partitions := range topics {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: name, Partitions: partitions})
		}
		response, err := ask[*kmsg.ListOffsetsResponse](ctx, s.broker(broker), request)
		if err != nil {
			failure = err
			continue
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if at := (topicPartition{t.Topic, p.Partition}); p.ErrorCode != 0 {
					failure = fmt.Errorf("offsets of %s: %w", at, codeError(p.ErrorCode, nil))
				} else if p.Offset >= 0 {
					found[at] = p.Offset
				}
			}
		}
	}
	if len(found) < len(routes) {
		failure = cmp.Or(failure, errors.New("the source has not given the offsets of all partitions"))
	}
	return found, failure
}
