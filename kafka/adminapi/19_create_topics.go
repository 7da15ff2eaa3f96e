package adminapi

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
	"millrace/perf"
)

// CreateTopics (19), versions 0 to 7: v4 lets -1 stand for the default counts (as in Kafka, earlier versions accept that too),
// v5 returns counts and configs (KIP-525), v7 returns topic IDs (KIP-516).
//
// A topic gets error code NONE only once its logs are usable on this broker.

// CreateTopics handles each topic independently, so one that fails does not prevent the others.
func (s *Service) CreateTopics(r *call.Request) kmsg.Response { return createdTopics{s.Create(r)} }

// Create is CreateTopics for code in the broker that creates topics on a client's behalf.
func (s *Service) Create(r *call.Request) *kmsg.CreateTopicsResponse {
	req := r.Body.(*kmsg.CreateTopicsRequest)
	resp := req.ResponseKind().(*kmsg.CreateTopicsResponse)
	image := s.node.Image()
	counts := make(map[string]int, len(req.Topics))
	for i := range req.Topics {
		counts[req.Topics[i].Topic]++
	}
	command := cluster.CreateTopics{Time: time.Now(), Topics: make([]cluster.NewTopic, 0, len(counts))}
	resp.Topics = make([]kmsg.CreateTopicsResponseTopic, 0, len(counts))
	var at []int // For each topic of the command, its index in the response.
	for i := range req.Topics {
		perf.GiveWayAt(i)
		in := &req.Topics[i]
		n := counts[in.Topic]
		if n == 0 {
			continue // answered already
		}
		counts[in.Topic] = 0
		if !r.May(acl.Topic, in.Topic) {
			code, message := r.Denial(acl.Topic)
			resp.Topics = append(resp.Topics, createdTopic(in.Topic, code, message))
			continue
		}
		topic, code, message := s.newTopic(image, in)
		if err := s.node.FitInternal(&topic); err != nil && code == errcode.None {
			code, message = errcode.InvalidPartitions, err.Error()
		}
		if !mayClaim(r.Session, nil, topic.Configs) {
			code, message = errcode.ClusterAuthorizationFailed, claimDenied
		}
		if n > 1 {
			code, message = errcode.InvalidRequest, "topic appears in the request more than once"
		}
		if code == errcode.None {
			command.Topics = append(command.Topics, topic)
			at = append(at, len(resp.Topics))
		}
		resp.Topics = append(resp.Topics, createdTopic(in.Topic, code, message))
	}
	command.Topics, at = mayMutate(r, 6, command.Topics, at, func() []int { return newPartitionsOf(image, command) }, func(place int) {
		resp.Topics[place] = createdTopic(resp.Topics[place].Topic, errcode.ThrottlingQuotaExceeded, overMutations)
	})
	if len(command.Topics) == 0 {
		return resp
	}
	ctx, cancel := r.Deadline(req.TimeoutMillis)
	defer cancel()
	results, err := s.node.CreateTopics(ctx, command, req.ValidateOnly)
	// The topics of one replication factor share their defaults.
	defaults := map[int][]kmsg.CreateTopicsResponseTopicConfig{}
	for i, index := range at {
		perf.GiveWayAt(i)
		out := &resp.Topics[index]
		if err != nil {
			out.ErrorCode, out.ErrorMessage = failure(err)
		} else {
			s.fillCreated(out, results[i], defaults, r.Session.Rights())
		}
		if !req.ValidateOnly {
			r.Audit(out.ErrorCode, acl.Topic, out.Topic, "")
		}
		r.ReplyBytes += len(out.Configs) * configOnWire
	}
	return resp
}

// createdTopics is a response that is encoded a few topics at a time, yielding the CPU in between. Each topic has a kilobyte of
// configs, and kmsg's encoder never yields.
type createdTopics struct{ *kmsg.CreateTopicsResponse }

// AppendTo implements kmsg.Response.
func (r createdTopics) AppendTo(dst []byte) []byte {
	const step, headBytes, tagBytes = 100, 4 + 1, 1 // The head is the throttle time and a one-byte count.
	if !r.IsFlexible() || len(r.Topics) <= step {
		return r.CreateTopicsResponse.AppendTo(dst)
	}
	dst = binary.AppendUvarint(binary.BigEndian.AppendUint32(dst, uint32(r.ThrottleMillis)), uint64(len(r.Topics))+1)
	part, encoded := *r.CreateTopicsResponse, []byte(nil)
	for part.Topics = range slices.Chunk(r.Topics, step) {
		encoded = part.AppendTo(encoded[:0])
		dst = append(dst, encoded[headBytes:len(encoded)-tagBytes]...)
		perf.GiveWay()
	}
	return append(dst, 0)
}

// newPartitionsOf counts the partitions that each topic of a command would get.
func newPartitionsOf(image *cluster.Image, command cluster.CreateTopics) []int {
	counts := make([]int, len(command.Topics))
	for i, result := range image.CheckCreateTopics(command) {
		if !result.Failed() {
			counts[i] = len(result.Topic.Partitions)
		}
	}
	return counts
}

func createdTopic(name string, code int16, message string) kmsg.CreateTopicsResponseTopic {
	out := kmsg.NewCreateTopicsResponseTopic()
	out.Topic, out.ErrorCode, out.ErrorMessage = name, code, call.TextOrNull(message)
	out.NumPartitions, out.ReplicationFactor = -1, -1
	out.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	return out
}

func (s *Service) fillCreated(
	out *kmsg.CreateTopicsResponseTopic, result cluster.CreateTopicResult,
	defaults map[int][]kmsg.CreateTopicsResponseTopicConfig, rights acl.Rights,
) {
	if result.Code == cluster.ErrNameCollision && !rights.Unrestricted() {
		result.Message = "the name collides with another that differs only in dots and underscores"
	}
	if result.Failed() {
		out.ErrorCode, out.ErrorMessage = errcode.OfOutcome(result.Code), call.TextOrNull(result.Message)
		return
	}
	out.TopicID = result.Topic.ID
	if !rights.Allows(acl.DescribeConfigs, acl.Topic, out.Topic) {
		out.ConfigErrorCode = errcode.TopicAuthorizationFailed
		return
	}
	out.NumPartitions = int32(len(result.Topic.Partitions))
	factor := len(result.Topic.Partitions[0].Replicas)
	out.ReplicationFactor = int16(factor)
	if defaults[factor] == nil {
		defaults[factor] = s.defaultConfigs(result.Topic)
	}
	out.Configs = withOwn(defaults[factor], result.Topic.Configs)
}

// defaultConfigs returns the configs that a topic would have if it overrode none.
func (s *Service) defaultConfigs(t *cluster.Topic) []kmsg.CreateTopicsResponseTopicConfig {
	var configs []kmsg.CreateTopicsResponseTopicConfig
	for _, e := range s.node.DescribeTopic(&cluster.Topic{Partitions: t.Partitions}) {
		if !e.Listed() {
			continue
		}
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.ReadOnly, c.Source, c.IsSensitive = e.Name, e.ReadOnly, int8(configSource(e.Source)), e.Sensitive
		if !e.Null {
			c.Value = &e.Value
		}
		configs = append(configs, c)
	}
	return configs
}

// withOwn returns defaults with a topic's own configs applied. Topics without any share the defaults slice, because a response
// may hold tens of thousands of them.
func withOwn(defaults []kmsg.CreateTopicsResponseTopicConfig, own map[string]string) []kmsg.CreateTopicsResponseTopicConfig {
	if len(own) == 0 {
		return defaults
	}
	configs := slices.Clone(defaults)
	for _, d := range config.TopicDefinitions() {
		isSame := func(c kmsg.CreateTopicsResponseTopicConfig) bool { return c.Name == d.Name }
		if _, set := own[d.Name]; set && d.Unlisted && !slices.ContainsFunc(defaults, isSame) {
			configs = append(configs, kmsg.CreateTopicsResponseTopicConfig{Name: d.Name})
		}
	}
	for i := range configs {
		if value, ok := own[configs[i].Name]; ok {
			configs[i].Value, configs[i].Source = kmsg.StringPtr(value), int8(kmsg.ConfigSourceDynamicTopicConfig)
		}
	}
	return configs
}

// newTopic converts one topic of a request into its part of the Raft command. It runs the checks that need only the request,
// except that an existing name is reported before the remaining errors.
func (s *Service) newTopic(image *cluster.Image, in *kmsg.CreateTopicsRequestTopic) (cluster.NewTopic, int16, string) {
	refuse := func(code int16, format string, args ...any) (cluster.NewTopic, int16, string) {
		return cluster.NewTopic{}, code, fmt.Sprintf(format, args...)
	}
	if err := cluster.CheckTopicName(in.Topic); err != nil {
		return refuse(errcode.InvalidTopic, "%v", err)
	}
	if image.TopicByName([]byte(in.Topic)) != nil {
		return refuse(errcode.TopicAlreadyExists, "topic %q already exists", in.Topic)
	}
	if in.Topic == node.ReservedTopic {
		return refuse(errcode.InvalidRequest, "topic %q is reserved", in.Topic)
	}
	topic := s.node.AutoTopic(in.Topic)
	topic.Configs = nil
	if len(in.Configs) > 0 {
		topic.Configs = make(map[string]string, len(in.Configs))
	}
	for _, c := range in.Configs {
		if c.Value == nil {
			return refuse(errcode.InvalidConfig, "config %s has no value", c.Name)
		}
		topic.Configs[c.Name] = *c.Value
	}
	err := config.CheckTopicConfigs(topic.Configs)
	if err == nil {
		err = cmp.Or(node.CheckClaims(in.Topic, topic.Configs), s.node.Settings().CheckTopic(topic.Configs))
	}
	if err != nil {
		return refuse(errcode.InvalidConfig, "%v", err)
	}
	if len(in.ReplicaAssignment) > 0 {
		assignments, code, message := assignmentsOf(in)
		topic.Assignments, topic.Partitions, topic.ReplicationFactor = assignments, -1, -1
		return topic, code, message
	}
	if in.NumPartitions != -1 {
		topic.Partitions = in.NumPartitions
	}
	if in.ReplicationFactor != -1 {
		topic.ReplicationFactor = in.ReplicationFactor
	}
	return topic, errcode.None, ""
}

// assignmentsOf orders a manual assignment by partition. The cluster state validates the broker IDs.
func assignmentsOf(in *kmsg.CreateTopicsRequestTopic) ([][]int32, int16, string) {
	if in.ReplicationFactor != -1 || in.NumPartitions != -1 {
		return nil, errcode.InvalidRequest,
			"a manual partition assignment was given, but replication factor or number of partitions is not -1"
	}
	assignments := make([][]int32, len(in.ReplicaAssignment))
	for _, a := range in.ReplicaAssignment {
		if a.Partition < 0 || int(a.Partition) >= len(assignments) {
			return nil, errcode.InvalidReplicaAssignment, "partitions must be numbered from 0 without a gap"
		}
		if assignments[a.Partition] != nil {
			return nil, errcode.InvalidReplicaAssignment, fmt.Sprintf("partition %d is assigned more than once", a.Partition)
		}
		assignments[a.Partition] = a.Replicas
		if a.Replicas == nil {
			assignments[a.Partition] = []int32{}
		}
	}
	return assignments, errcode.None, ""
}
