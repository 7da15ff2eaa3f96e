package mirror

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

const (
	// epochMargin is how far above the source's leader epochs those of a mirror topic begin, since the source's keep
	// increasing.
	epochMargin = 100_000
	// topicsPerCommand limits the topics in one Raft command.
	topicsPerCommand = 200
	messageBytesMax  = "max.message.bytes"
)

// topicSync is the result of syncTopics.
type topicSync struct {
	skipped []TopicNote // topics that should be mirrored and are not
	leftOut []TopicNote // topics excluded by their reserved names, although the expressions match them
	failed  []TopicNote // mirror topics that do not have the source's partitions or configs
	notes   []TopicNote
	// defaults holds the configs that the topics inherit from the source's brokers.
	defaults map[string]string
}

func (r *topicSync) fail(image *cluster.Image, name string, err error) {
	if t := image.TopicByName([]byte(name)); t != nil && t.Mirroring() {
		r.failed = append(r.failed, TopicNote{name, "its partitions and configs do not follow: " + err.Error()})
	} else {
		r.skipped = append(r.skipped, TopicNote{name, err.Error()})
	}
}

// choose returns the source's topics that are, or are to become, following mirror topics.
func (r *topicSync) choose(image *cluster.Image, src *source, md *metadata) (names []string, _ error) {
	filter, err := newFilter(src.MirrorSource)
	if err != nil {
		return nil, err
	}
	anyWanted := false
	for _, name := range slices.Sorted(maps.Keys(md.topics)) {
		origin, local := md.topics[name], image.TopicByName([]byte(name))
		wanted, why := filter.selects(name)
		anyWanted = anyWanted || wanted
		switch {
		case local != nil && local.Mirror != nil && (local.Mirroring() || local.Mirror.SourceID == origin.TopicID):
			if _, err := md.origin(local); err == nil && local.Following() {
				names = append(names, name)
			}
		case why != "":
			r.leftOut = append(r.leftOut, TopicNote{name, why})
		case !wanted:
		case local != nil:
			r.skipped = append(r.skipped, TopicNote{name, "this cluster has a topic of that name, which is left alone: " +
				"delete it to have the source's, or --exclude it"})
		case origin.ErrorCode != 0:
			r.fail(image, name, codeError(origin.ErrorCode, nil))
		case origin.TopicID == [16]byte{}:
			r.skipped = append(r.skipped, TopicNote{name, "it has no topic id, which needs Apache Kafka 2.8 or later"})
		default:
			names = append(names, name)
		}
	}
	if !anyWanted {
		text := fmt.Sprintf("NONE of the source's %d topics is selected; --topics is a regular expression, such as 'a|b'", len(md.topics))
		r.notes = append(r.notes, TopicNote{Text: text})
	}
	return names, nil
}

// syncTopics creates the missing mirror topics, and updates the others to the source's partition counts and configs.
func (s *Service) syncTopics(ctx context.Context, src *source, md *metadata) (r topicSync, _ error) {
	image := s.node.Image()
	names, err := r.choose(image, src, md)
	if err != nil || len(names) == 0 {
		return r, err
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	described, err := ask[*kmsg.DescribeConfigsResponse](ctx, src, request)
	if err != nil {
		return r, err
	}
	var grown, changed []cluster.SourceTopic // They go apart, so that configs follow even if the nodes have no room for partitions.
	defaults := sourceDefaults(ctx, src, md, described.Resources)
	for _, resource := range described.Resources {
		origin, local := md.topics[resource.ResourceName], image.TopicByName([]byte(resource.ResourceName))
		if _, asked := slices.BinarySearch(names, resource.ResourceName); !asked {
			continue
		}
		t, err := s.sourceTopic(origin, &resource, defaults, local, &r)
		if err != nil {
			r.fail(image, resource.ResourceName, err)
		} else if local == nil || len(local.Partitions) < int(t.Partitions) {
			grown = append(grown, t)
		} else if !local.HasCopied(t.Configs) {
			changed = append(changed, t)
		}
	}
	for _, some := range slices.AppendSeq(slices.Collect(slices.Chunk(changed, topicsPerCommand)), slices.Chunk(grown, topicsPerCommand)) {
		if err := s.putTopics(ctx, src, some, &r); err != nil {
			return r, err
		}
	}
	return r, s.inheritKeep(ctx)
}

func (s *Service) putTopics(ctx context.Context, src *source, topics []cluster.SourceTopic, r *topicSync) error {
	// Configs are described by name, so check the topic ids again. The configs of a recreated topic could cause the copy to be
	// compacted.
	var names []string
	for _, t := range topics {
		names = append(names, t.Name)
	}
	md, err := src.metadata(ctx, names)
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(topics, func(t cluster.SourceTopic) bool {
		other := md.topics[t.Name] == nil || md.topics[t.Name].TopicID != t.SourceID
		if other {
			r.fail(s.node.Image(), t.Name, errDeleted)
		}
		return other
	})
	// Check first, so that a command that would be refused in every round stays out of the Raft log.
	command := cluster.SyncMirrorTopics{ClusterID: src.ClusterID, Time: time.Now(), Topics: topics}
	outcomes, err := s.node.Image().Check(command)
	if err == nil && slices.Contains(outcomes, cluster.Outcome{}) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		outcomes, err = s.node.Grow(ctx, command, func() ([]cluster.Outcome, error) { return s.node.Controller.OperateMirror(ctx, command) })
	}
	for i, o := range outcomes {
		if o.Failed() {
			r.fail(s.node.Image(), topics[i].Name, o.Err())
		}
	}
	return err
}

// sourceTopic describes a topic of the source as it should exist here. defaults is the result of sourceDefaults.
// local is nil if the topic does not exist yet.
func (s *Service) sourceTopic(
	origin *kmsg.MetadataResponseTopic, configs *kmsg.DescribeConfigsResponseResource, defaults map[string]string,
	local *cluster.Topic, r *topicSync,
) (cluster.SourceTopic, error) {
	t := cluster.SourceTopic{NewTopic: s.node.AutoTopic(*origin.Topic), SourceID: origin.TopicID}
	if err := codeError(configs.ErrorCode, configs.ErrorMessage); err != nil {
		return t, fmt.Errorf("DescribeConfigs at the source: %w", err)
	}
	for _, p := range origin.Partitions {
		if p.LeaderEpoch > math.MaxInt32/2 {
			return t, fmt.Errorf("its leader epoch %d leaves no room for ours", p.LeaderEpoch)
		}
		t.EpochFloor = max(t.EpochFloor, p.LeaderEpoch+epochMargin, epochMargin)
	}
	r.noteDefaults(configs.Configs, local)
	if _, known := s.node.Image().Mirror.Fences[t.Name]; !known && slices.ContainsFunc(configs.Configs, isFence) {
		r.notes = append(r.notes, unknownFenceNote(t.Name, "max.message.bytes=0"))
	}
	var left []string
	t.Partitions = int32(len(origin.Partitions))
	t.Configs, left = copiedConfigs(configs.Configs, s.unfencedLimit(t.Name, local))
	underlay(t.Configs, defaults, local)
	if _, set := config.Override(t.Configs, messageBytesMax); set { // behind a fence, the default is the topic's limit
		left = slices.DeleteFunc(left, func(name string) bool { return name == messageBytesMax })
	}
	if len(left) > 0 {
		r.notes = append(r.notes, TopicNote{t.Name, "configs that are not copied: " + strings.Join(left, ", ")})
	}
	return t, s.node.Settings().CheckTopic(t.Configs)
}

// unfencedLimit returns the max.message.bytes to use in place of a fence's 0, or "" if none is known. local may be nil.
func (s *Service) unfencedLimit(name string, local *cluster.Topic) string {
	if local != nil && slices.Contains(local.Mirror.Copied, messageBytesMax) {
		return local.Configs[messageBytesMax]
	}
	return s.node.Image().Mirror.Fences[name].Previous
}

// decidesWhatIsKept reports whether a config is copied even if it is only a default of the source's brokers.
func decidesWhatIsKept(name string) bool { return slices.Contains(config.SourceDefaults(), name) }

// isOfTheCluster reports whether a config is about the source's brokers, storage or MQTT names rather than its records.
func isOfTheCluster(name string) bool {
	return strings.HasSuffix(name, ".throttled.replicas") || strings.HasPrefix(name, "remote.") ||
		strings.HasPrefix(name, "local.retention.") || name == config.MQTTTopics || name == config.InternalSegmentBytes
}

// canCopy reports whether a config of the source is valid here, and is no fence.
func canCopy(name, value string) bool {
	return !isOfTheCluster(name) && !(name == messageBytesMax && value == "0") &&
		config.CheckTopicConfigs(map[string]string{name: value}) == nil
}

// copiedConfigs returns the configs to set or inherit here, and the names of those that are set on the source and left out.
func copiedConfigs(described []kmsg.DescribeConfigsResponseResourceConfig, unfencedLimit string) (copied map[string]string, left []string) {
	copied = map[string]string{}
	for _, c := range described {
		switch {
		case c.Value == nil || c.Source != kmsg.ConfigSourceDynamicTopicConfig && !decidesWhatIsKept(c.Name):
		case isFence(c): // regardless of who set it
			if unfencedLimit != "" {
				copied[c.Name] = unfencedLimit
			} else {
				left = append(left, c.Name)
			}
		case !canCopy(c.Name, *c.Value):
			left = append(left, c.Name)
		case c.Source == kmsg.ConfigSourceDynamicTopicConfig:
			copied[c.Name] = *c.Value
		default:
			copied[config.Inherited(c.Name)] = *c.Value
		}
	}

	slices.Sort(left)
	return copied, left
}
