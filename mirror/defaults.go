package mirror

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/cluster"
	"millrace/meta/config"
)

// The settings of the source's brokers are not copied. A promotion reports those whose value here would refuse requests that
// the source accepts, or delete records that it keeps.

// hazard is a way in which a setting here can be worse for clients than the source's.
type hazard struct {
	name   string
	worse  func(here, source string) bool
	effect string
}

// topicHazards lists the hazards in the brokers' defaults for topic configs.
func topicHazards() []hazard {
	return []hazard{
		{"message.timestamp.before.max.ms", lower, "records with older timestamps are refused"},
		{"message.timestamp.after.max.ms", lower, "records with timestamps further ahead are refused"},
		{"max.decompressed.message.bytes", lower, "larger records are refused"},
		{"min.insync.replicas", higher, "writes are refused sooner when replicas are down"},
		{"min.insync.replicas", lower, "records are acknowledged with fewer copies"},
		{"unclean.leader.election.enable", onlyHere, "an election may delete acknowledged records"},
		{"segment.bytes", lower, "retention and compaction delete records sooner"},
		{"segment.ms", lower, "retention and compaction delete records sooner"},
		{"max.compaction.lag.ms", lower, "compaction deletes superseded records sooner"},
		{"compression.type", compressesLess, "new records may take more space, so retention.bytes deletes sooner"},
		// Mirrored topics copy the source's values of the following, so only new topics are affected.
		{"retention.ms", lower, "topics that are created here delete records sooner"},
		{retentionBytes, lower, "topics that are created here delete records sooner"},
		{"delete.retention.ms", lower, "topics that are created here delete tombstones sooner"},
		{"min.compaction.lag.ms", lower, "topics that are created here are compacted sooner"},
		{"cleanup.policy", otherCleanup, "topics that are created here delete other records"},
		{messageBytesMax, lower, "topics that are created here refuse larger batches"},
	}
}

// brokerHazards lists the hazards in settings that have no topic config.
func brokerHazards() []hazard {
	return []hazard{
		{"offsets.retention.minutes", lower, "the committed offsets of idle groups are deleted sooner"},
		{"offset.metadata.max.bytes", lower, "commits with more metadata are refused"},
		{"auto.create.topics.enable", onlyThere, "writes to topics that do not exist yet are refused"},
		{"socket.request.max.bytes", lower, "larger requests are refused"},
		{"transaction.max.timeout.ms", lower, "producers with a longer transaction.timeout.ms are refused"},
		{"transactional.id.expiration.ms", lower, "idle transactional producers are forgotten, and then refused, sooner"},
		{"producer.id.expiration.ms", lower, "idle idempotent producers are forgotten sooner"},
		{"group.min.session.timeout.ms", higher, "consumers with a shorter session.timeout.ms are refused"},
		{"group.max.session.timeout.ms", lower, "consumers with a longer session.timeout.ms are refused"},
		{"group.max.size", lower, "further members of a group are refused"},
		{"group.consumer.max.size", lower, "further members of a group are refused"},
	}
}

// bound parses a limit. A negative value means unlimited.
func bound(text string) (int64, bool) {
	n, err := strconv.ParseInt(text, 10, 64)
	if n < 0 {
		n = math.MaxInt64
	}
	return n, err == nil
}

func lower(here, source string) bool {
	a, hereValid := bound(here)
	b, sourceValid := bound(source)
	return hereValid && sourceValid && a < b
}

func higher(here, source string) bool    { return lower(source, here) }
func onlyHere(here, source string) bool  { return here == "true" && source == "false" }
func onlyThere(here, source string) bool { return onlyHere(source, here) }

func compressesLess(here, source string) bool { return here != source && source != "uncompressed" }

func otherCleanup(here, source string) bool {
	return slices.ContainsFunc([]string{"compact", "delete"}, func(policy string) bool {
		return strings.Contains(here, policy) && !strings.Contains(source, policy)
	})
}

// hazardNotes compares the source's settings, keyed by name, with this broker's.
func hazardNotes(hazards []hazard, here []config.Entry, source map[string]string) (notes []TopicNote) {
	values := map[string]string{}
	for _, e := range here {
		values[e.Name] = e.Value
	}
	for _, h := range hazards {
		if theirs, told := source[h.name]; told && h.worse(values[h.name], theirs) {
			notes = append(notes, TopicNote{Text: fmt.Sprintf("the brokers' %s is %s here and %s on the source, so %s",
				h.name, values[h.name], theirs, h.effect)})
		}
	}
	return notes
}

// noteDefaults records the configs that a topic of the source inherits from its brokers, unless the operator has set them on
// the copy. local may be nil.
func (r *topicSync) noteDefaults(described []kmsg.DescribeConfigsResponseResourceConfig, local *cluster.Topic) {
	if r.defaults == nil {
		r.defaults = map[string]string{}
	}
	for _, c := range described {
		if c.Value == nil || c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			continue
		}
		names := []string{c.Name}
		if c.Name == "message.timestamp.difference.max.ms" && !describes(described, "message.timestamp.after.max.ms") { // before Kafka 3.6
			names = []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"}
		}
		for _, name := range names {
			if local == nil || local.Configs[name] == "" || decidesWhatIsKept(name) {
				r.defaults[name] = *c.Value
			}
		}
	}
}

func describes(described []kmsg.DescribeConfigsResponseResourceConfig, name string) bool {
	return slices.ContainsFunc(described, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == name })
}

// compareDefaults returns a note for each hazard.
func (p *promotion) compareDefaults(ctx context.Context, md *metadata, topicDefaults map[string]string) []TopicNote {
	settings := p.node.Settings()
	notes := hazardNotes(topicHazards(), p.node.DescribeTopic(&cluster.Topic{}), topicDefaults)
	theirs, err := p.src.brokerSettings(ctx, md)
	if err != nil {
		return append(notes, TopicNote{Text: fmt.Sprintf("the settings of the source's brokers are not compared with those here, "+
			"which needs DESCRIBE_CONFIGS on its cluster: %v", err)})
	}
	return append(notes, hazardNotes(brokerHazards(), settings.DescribeBroker(true), theirs)...)
}

// brokerSettings returns the settings of one of the source's brokers.
func (s *source) brokerSettings(ctx context.Context, md *metadata) (map[string]string, error) {
	if len(md.brokers) == 0 {
		return nil, errors.New("the source lists no broker")
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(md.brokers[0].NodeID))}}
	response, err := ask[*kmsg.DescribeConfigsResponse](ctx, s, request)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, r := range response.Resources {
		if r.ErrorCode != 0 {
			return nil, codeError(r.ErrorCode, r.ErrorMessage)
		}
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
	}
	return values, nil
}
