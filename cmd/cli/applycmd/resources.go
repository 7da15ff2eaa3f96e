package applycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/access/acl"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/cmd/cli/strimzi"
)

// describedTopicsMax limits the topics of one DescribeConfigs request, whose response has about 4 KB for each.
const describedTopicsMax = 500

// topicMetadata returns those of the named topics that exist, or all if names is nil.
func topicMetadata(ctx context.Context, s *remote.Session, names []string) (found []kmsg.MetadataResponseTopic, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		switch err := kerr.ErrorForCode(t.ErrorCode); {
		case err == nil:
			found = append(found, t)
		case !errors.Is(err, kerr.UnknownTopicOrPartition):
			return nil, remote.Explain(base.Deref(t.Topic), err)
		}
	}
	return found, nil
}

func optionalTopicID(id [16]byte) string {
	if id == [16]byte{} {
		return ""
	}
	return remote.TopicID(id)
}

// describeTopics adds the named topics to c, or all if names is nil, but no internal ones.
func describeTopics(ctx context.Context, s *remote.Session, c *strimzi.Cluster, names []string) error {
	found, err := topicMetadata(ctx, s, names)
	if err != nil {
		return err
	}
	leaving := leavingReplicas(ctx, s)
	var resources []kmsg.DescribeConfigsRequestResource
	for _, t := range found {
		id := strimzi.ID{Kind: strimzi.Topic, Name: base.Deref(t.Topic)}
		if t.IsInternal || strimzi.IsInternal(id.Name) {
			continue
		}
		replicas := math.MaxInt16
		for _, p := range t.Partitions {
			replicas = min(replicas, len(p.Replicas)-countIn(p.Replicas, leaving[id.Name][p.Partition]))
		}
		c.TopicIDs[id.Name] = optionalTopicID(t.TopicID)
		c.Set(id, strimzi.Item{Type: strimzi.Partitions}, strconv.Itoa(len(t.Partitions)))
		c.Set(id, strimzi.Item{Type: strimzi.Replicas}, strconv.Itoa(replicas))
		resources = append(resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: id.Name})
	}
	for chunk := range slices.Chunk(resources, describedTopicsMax) {
		resp, err := (&kmsg.DescribeConfigsRequest{Resources: chunk, IncludeSynonyms: true}).RequestWith(ctx, s)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if err := remote.Refusal(r.ErrorCode, r.ErrorMessage); err != nil {
				return remote.Explain(r.ResourceName, err)
			}
			for _, config := range r.Configs {
				addConfig(c, r.ResourceName, config)
			}
		}
	}
	return nil
}

// addConfig adds a topic's own config to c, and notes the value that the topic has or would have without one.
func addConfig(c *strimzi.Cluster, topic string, config kmsg.DescribeConfigsResponseResourceConfig) {
	id := strimzi.ID{Kind: strimzi.Topic, Name: topic}
	switch {
	case config.Value == nil:
	case config.Name == "compression.type" && len(config.ConfigSynonyms) > 0:
		// Its value can stem from the retired millrace.keep.compressed. The synonyms have what is stored, by the names that files declare.
		for _, stored := range config.ConfigSynonyms {
			if stored.Source == kmsg.ConfigSourceDynamicTopicConfig {
				c.Set(id, strimzi.Item{Type: strimzi.Config, Name: stored.Name}, base.Deref(stored.Value))
			}
		}
	case config.Source != kmsg.ConfigSourceDynamicTopicConfig:
		c.Inherit(topic, config.Name, *config.Value)
	default:
		c.Set(id, strimzi.Item{Type: strimzi.Config, Name: config.Name}, *config.Value)
		// A synonym that ends otherwise, such as log.retention.hours, has another unit.
		if next := config.ConfigSynonyms; len(next) > 1 && next[1].Value != nil && strings.HasSuffix(next[1].Name, config.Name) {
			c.Inherit(topic, config.Name, *next[1].Value)
		}
	}
}

func countIn(ids, among []int32) (n int) {
	for _, id := range ids {
		if slices.Contains(among, id) {
			n++
		}
	}
	return n
}

// leavingReplicas returns the replicas that a reassignment is removing, which do not count towards the replication factor. It
// returns none if the cluster does not tell this user.
func leavingReplicas(ctx context.Context, s *remote.Session) map[string]map[int32][]int32 {
	leaving := map[string]map[int32][]int32{}
	if resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, s); err == nil {
		for _, t := range resp.Topics {
			leaving[t.Topic] = map[int32][]int32{}
			for _, p := range t.Partitions {
				leaving[t.Topic][p.Partition] = p.RemovingReplicas
			}
		}
	}
	return leaving
}

// describeUsers adds all passwords, ACLs and quotas to c. It returns the users that have a password, and what it has left out
// because no KafkaUser can express it. A cluster that lacks one of the APIs has nothing of that sort.
func describeUsers(ctx context.Context, s *remote.Session, c *strimzi.Cluster) (users []remote.UserRow, omitted []string, _ error) {
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, s.Raw)
	if err != nil {
		return nil, nil, err
	}
	offers := func(key kmsg.Key) bool {
		return slices.ContainsFunc(versions.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key.Int16() })
	}
	if offers(kmsg.DescribeUserSCRAMCredentials) {
		if users, err = s.Users(ctx); err != nil {
			return nil, nil, fmt.Errorf("list the users: %w", err)
		}
	}
	for _, user := range users {
		c.Set(strimzi.ID{Kind: strimzi.User, Name: user.User}, passwordItem(), strimzi.PasswordMatches)
	}
	if c.NoACLs = !offers(kmsg.DescribeACLs); !c.NoACLs {
		if omitted, err = describeRules(ctx, s, c); err != nil {
			return nil, nil, fmt.Errorf("list the ACLs: %w", err)
		}
	}
	var quotas []remote.QuotaRow
	if offers(kmsg.DescribeClientQuotas) {
		if quotas, err = s.Quotas(ctx, nil, false); err != nil {
			return nil, nil, fmt.Errorf("list the quotas: %w", err)
		}
	}
	for _, q := range quotas {
		name, ofUser := q.Entity["user"]
		if !ofUser || len(q.Entity) > 1 || base.Deref(name) == acl.Wildcard ||
			!c.AddQuota(*cmp.Or(name, new(acl.Wildcard)), q.Quota, q.Value) {
			omitted = append(omitted, fmt.Sprintf("quota %s of %s", q.Quota, q.Entity))
		}
	}
	return users, omitted, nil
}

func describeRules(ctx context.Context, s *remote.Session, c *strimzi.Cluster) (omitted []string, _ error) {
	rules, err := remote.DescribeACLs(ctx, s,
		[]remote.ACLRule{{Permission: acl.Any, Operation: acl.Any, Resource: acl.Any, Pattern: acl.Any}})
	if errors.Is(err, kerr.SecurityDisabled) || err == nil && len(rules) == 0 && lacksAuthorizer(ctx, s) {
		c.NoACLs = true
		return nil, nil
	}
	for _, r := range rules {
		rule := acl.Rule{Principal: r.Principal, Host: r.Host, Name: r.Name, Resource: acl.Resource(r.Resource),
			Pattern: acl.Pattern(r.Pattern), Operation: acl.Operation(r.Operation), Permission: acl.Permission(r.Permission)}
		if !c.AddRule(rule) {
			omitted = append(omitted, "ACL "+rule.String())
		}
	}
	slices.Sort(omitted)
	return omitted, err
}

// lacksAuthorizer reports whether a broker says that it has no authorizer. millrace then lists no ACLs, without an error.
func lacksAuthorizer(ctx context.Context, s *remote.Session) bool {
	cluster, err := s.Brokers(ctx)
	if err != nil || len(cluster.Brokers) == 0 {
		return false
	}
	described, err := s.DescribeBrokerConfigs(ctx, cluster.Brokers[0].NodeID)
	for i := 0; err == nil && i < len(described); i++ {
		for _, config := range described[i].Configs {
			if config.Key == "authorizer.class.name" {
				return !config.Sensitive && config.MaybeValue() == ""
			}
		}
	}
	return false
}
