package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

const (
	probeQuery rpc.Query[cluster.MirrorSource, probed] = "mirror.probe"

	addressesMax = 100
	// A mirror advances this cluster's producer ids by a random number within these limits, far beyond any id that the source
	// has assigned.
	producerIDGapMin = 1 << 48
	producerIDGapMax = 1 << 52
)

// StartRequest starts a mirror or changes it. A nil field keeps its current value, or is unset in a new mirror.
type StartRequest struct {
	Addresses      []string `json:"addresses"`
	ConfigFile     *string  `json:"config_file"`
	Topics         *string  `json:"topics"`
	Exclude        *string  `json:"exclude"`
	BytesPerSecond *int64   `json:"bytes_per_second"`
}

// Started answers a StartRequest.
type Started struct {
	ClusterID string      `json:"cluster_id"` // the source's cluster id
	Changed   bool        `json:"changed"`    // an existing mirror was changed
	Topics    []string    `json:"topics"`
	Skipped   []TopicNote `json:"skipped"`
	Notes     []TopicNote `json:"notes"`
	Space     *Space      `json:"space"` // null if unknown; a note then says why
}

// probed is the answer of a node that has reached the source.
type probed struct {
	FreeBytes *int64 // nil if unknown
}

func (r StartRequest) settings(m *cluster.Mirror) (s cluster.MirrorSource, _ error) {
	if m.Active() {
		s = m.MirrorSource
	}
	s = cluster.MirrorSource{Addresses: r.Addresses, ConfigFile: *cmp.Or(r.ConfigFile, &s.ConfigFile), Topics: *cmp.Or(r.Topics, &s.Topics),
		Exclude: *cmp.Or(r.Exclude, &s.Exclude), BytesPerSecond: *cmp.Or(r.BytesPerSecond, &s.BytesPerSecond)}
	for _, address := range s.Addresses {
		host, port, err := net.SplitHostPort(address)
		n, _ := strconv.ParseUint(port, 10, 16)
		if err != nil || host == "" || strings.ContainsAny(host, "/@ ") || strconv.FormatUint(n, 10) != port || n == 0 {
			return s, fmt.Errorf("source %q is not HOST:PORT", address)
		}
	}
	switch {
	case len(s.Addresses) == 0 || len(s.Addresses) > addressesMax:
		return s, fmt.Errorf("name 1 to %d brokers of the source", addressesMax)
	case s.ConfigFile != "" && !filepath.IsAbs(s.ConfigFile):
		return s, fmt.Errorf("the source's client config %q is not an absolute path", s.ConfigFile)
	case s.BytesPerSecond < 0:
		return s, errors.New("the throttle is negative")
	}
	_, err := newFilter(s)
	return s, err
}

// Start checks that every live node can reach the source, and then starts or changes the mirror. After an error nothing has
// changed, unless the error says that the outcome is unknown. It blocks.
func (s *Service) Start(ctx context.Context, request StartRequest) (out Started, _ error) {
	if err := s.catchUp(ctx); err != nil {
		return out, err
	}
	image := s.node.Image()
	settings, err := request.settings(image.Mirror)
	if err != nil {
		return out, err
	}
	all := metadataRequest(nil)
	all.IncludeTopicAuthorizedOperations = true
	src, md, err := s.probe(ctx, settings, all)
	if err != nil {
		return out, err
	}
	defer src.close()
	command := cluster.StartMirror{MirrorSource: src.MirrorSource, Time: time.Now(),
		ProducerIDGap: producerIDGapMin + rand.Int64N(producerIDGapMax-producerIDGapMin)}
	if outcomes, err := image.Check(command); err != nil || outcomes[0].Failed() {
		return out, cmp.Or(err, outcomes[0].Err())
	}
	if err := checkRights(ctx, image, src, md); err != nil {
		return out, err
	}
	free, err := s.probeFromOthers(ctx, src.MirrorSource)
	if err != nil {
		return out, err
	}
	free[s.node.ID] = s.freeBytes()
	if err := s.propose(ctx, command); err != nil {
		return out, err
	}
	s.o.Logger.Info("mirror started", "source", strings.Join(src.Addresses, ","), "source_cluster_id", src.ClusterID)
	topics, err := s.syncTopics(ctx, src, md)
	space, spaceNotes := s.compareSpace(ctx, src, free)
	mirrored := topicsWhere(s.node.Image(), (*cluster.Topic).Mirroring)
	out = Started{src.ClusterID, image.Mirror.Active(), namesOf(mirrored), append([]TopicNote{}, topics.skipped...),
		append([]TopicNote{}, slices.Concat(topics.failed, topics.leftOut, topics.notes, spaceNotes, sessionNotes(mirrored))...), space}
	if err != nil {
		out.Notes = append(out.Notes, TopicNote{Text: "not all topics are created yet: " + err.Error()})
	}
	if !out.Changed && image.HasProducerIDs() {
		out.Notes = append(out.Notes, TopicNote{Text: "producers that have used this cluster may have the ids of the source's: " +
			"restart them before they write to a promoted topic, transactional ones under a new transactional.id"})
	}
	return out, nil
}

// catchUp makes this node's cluster state current.
func (s *Service) catchUp(ctx context.Context) error {
	if !s.node.Clustered() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := s.node.Raft.Barrier(ctx); err != nil {
		return fmt.Errorf("this cluster has no controller: %w", err)
	}
	return nil
}

// probe connects to the source and to each of its brokers. The returned client has the source's cluster id set, and the caller
// must close it.
func (s *Service) probe(ctx context.Context, settings cluster.MirrorSource, request *kmsg.MetadataRequest) (*source, *metadata, error) {
	src, err := s.connect(settings)
	if err != nil {
		return nil, nil, err
	}
	md, err := src.metadataFrom(ctx, src, request)
	if err != nil {
		src.close()
		return nil, nil, fmt.Errorf("node %d cannot use the source %s: %w",
			s.node.ID, strings.Join(settings.Addresses, ","), s.explain(ctx, settings, err))
	}
	src.ClusterID = md.clusterID
	failures := make([]error, len(md.brokers))
	var calls sync.WaitGroup
	for i, b := range md.brokers {
		calls.Go(func() {
			if _, err := src.metadataFrom(ctx, src.broker(b.NodeID), metadataRequest([]string{})); err != nil {
				failures[i] = fmt.Errorf("node %d cannot use the source's broker %d at its advertised address %s: %w", s.node.ID, b.NodeID,
					net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), err)
			}
		})
	}
	calls.Wait()
	if err := cmp.Or(failures...); err != nil {
		src.close()
		return nil, nil, err
	}
	return src, md, nil
}

// explain adds the likely cause to the error of a first request.
func (s *Service) explain(ctx context.Context, settings cluster.MirrorSource, err error) error {
	switch {
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET):
		return fmt.Errorf("%w; it may need TLS or a login (--source-config)", err)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%w; no Kafka broker answers there: is it another kind of port, such as HTTP, or behind a firewall?", err)
	case errors.Is(err, kerr.UnsupportedSaslMechanism):
		return fmt.Errorf("%w Set sasl.mechanism in %s to one that it offers: %s", err, settings.ConfigFile,
			cmp.Or(someOf(s.offeredMechanisms(ctx, settings)), "see its sasl.enabled.mechanisms"))
	}
	return err
}

// offeredMechanisms returns the source's SASL mechanisms, or nil on failure. It repeats the handshake, because franz-go does
// not expose the response.
func (s *Service) offeredMechanisms(ctx context.Context, settings cluster.MirrorSource) []string {
	access, err := s.o.LoadAccess(settings.ConfigFile)
	if err != nil || access.SASL == nil {
		return nil
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(settings.Addresses...), kgo.ClientID(clientID), kgo.DisableClientMetrics(),
		kgo.Dialer(func(ctx context.Context, _, address string) (net.Conn, error) { return access.Dial(ctx, address) }))
	if err != nil {
		return nil
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	response, err := ask[*kmsg.SASLHandshakeResponse](ctx, client, &kmsg.SASLHandshakeRequest{Mechanism: access.SASL.Name()})
	if err != nil {
		return nil
	}
	return response.SupportedMechanisms
}

func (s *Service) answerProbe(ctx context.Context, settings cluster.MirrorSource) (probed, error) {
	src, _, err := s.probe(ctx, settings, metadataRequest([]string{})) // listing all topics could exceed the query's timeout
	src.close()
	return probed{s.freeBytes()}, err
}

// probeFromOthers has the other live nodes probe the source, and returns their free bytes.
func (s *Service) probeFromOthers(ctx context.Context, settings cluster.MirrorSource) (free map[int32]*int64, failure error) {
	var mu sync.Mutex
	free = map[int32]*int64{}
	s.eachNode(func(id int32) {
		if id != s.node.ID {
			answer, err := probeQuery.Ask(ctx, s.node.RPC, id, settings)
			if errors.Is(err, context.DeadlineExceeded) {
				err = fmt.Errorf("node %d has not reached the source in time; is there a firewall between them? %w", id, err)
			}
			mu.Lock()
			defer mu.Unlock()
			free[id], failure = answer.FreeBytes, cmp.Or(failure, err)
		}
	})
	return free, failure
}

// checkRights returns an error that names a permission which the mirror's user lacks on the source.
func checkRights(ctx context.Context, image *cluster.Image, src *source, md *metadata) error {
	names, err := new(topicSync).choose(image, src, md)
	if err != nil {
		return err
	}
	for _, operation := range []acl.Operation{acl.Read, acl.DescribeConfigs} {
		denied := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			granted := md.topics[name].AuthorizedOperations
			return granted < 0 || acl.Operations(granted).Has(operation) // negative if the source does not report them
		})
		if len(denied) > 0 {
			return fmt.Errorf("the source does not grant %s on these topics: %s; grant it, or leave them out with --exclude",
				operation, someOf(denied))
		}
	}
	if _, err := src.acls(ctx); err != nil {
		return err
	}
	if m := image.Mirror; m == nil || m.Ended || m.Topics != src.Topics || m.Exclude != src.Exclude { // Other changes must stay possible.
		if err := src.checkNothingHidden(ctx, md); err != nil {
			return err
		}
	}
	_, err = readGroups(ctx, src, nil, false)
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return fmt.Errorf("the source does not grant DESCRIBE on all groups: %w", err)
	}
	return nil
}
