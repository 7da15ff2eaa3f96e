package checker

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// A node that has acknowledged a change has applied it. So these errands stay with one node, and read their own writes.

// createTopic leaves the replicas to the cluster.
func (v *visit) createTopic(partitions int32, configs map[string]string) bt.Topic {
	spec := bt.NewTopicSpec(v.name, partitions, configs)
	spec.ReplicationFactor = int16(min(3, len(v.Lab.Nodes)))
	v.do(bt.CreateTopicsRequest(true, spec))
	v.expect(kerr.UnknownTopicOrPartition, bt.MetadataRequest(v.name), 4)
	v.do(bt.CreateTopicsRequest(false, spec))
	v.expect(kerr.TopicAlreadyExists, bt.CreateTopicsRequest(false, spec), 0)
	return bt.Topic{Name: v.name, ID: ask[*kmsg.MetadataResponse](v, bt.MetadataRequest(v.name), 10).Topics[0].TopicID}
}

func (v *visit) deleteTopic(topic bt.Topic) {
	if req := bt.DeleteTopicsRequest(topic.Name); oneIn(2) {
		v.do(req)
	} else {
		req.Topics[0].Topic, req.Topics[0].TopicID = nil, topic.ID
		v.expect(nil, req, 6)
	}
	v.lastly(func(v *visit) {
		v.expect(kerr.UnknownTopicOrPartition, bt.MetadataRequest(topic.Name), 4)
		v.expect(kerr.UnknownTopicID, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: topic.ID}}}, 12)
		v.expect(kerr.UnknownTopicOrPartition, bt.DeleteTopicsRequest(topic.Name), 0)
	})
}

func (v *visit) manageTopic() {
	v.expect(kerr.InvalidTopicException, bt.CreateTopicsRequest(false, bt.NewTopicSpec(v.name+"/", 1, nil)), 0)
	v.expect(kerr.InvalidPartitions, bt.CreateTopicsRequest(false, bt.NewTopicSpec(v.name, 0, nil)), 0)
	v.expect(kerr.InvalidConfig, bt.CreateTopicsRequest(false, bt.NewTopicSpec(v.name, 1, map[string]string{"retention.ms": "soon"})), 0)
	topic := v.createTopic(1, nil)
	grow := &kmsg.CreatePartitionsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: v.name, Count: 3}}}
	v.do(grow)
	v.expect(kerr.InvalidPartitions, grow, 0)
	v.want("partitions", 3, len(ask[*kmsg.MetadataResponse](v, bt.MetadataRequest(v.name), 0).Topics[0].Partitions))

	var listed []int32
	page := &kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 2,
		Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: v.name}}}
	for more := true; more; {
		resp := ask[*kmsg.DescribeTopicPartitionsResponse](v, page, 0)
		for _, p := range resp.Topics[0].Partitions {
			listed = append(listed, p.Partition)
		}
		page.Cursor, more = (*kmsg.DescribeTopicPartitionsRequestCursor)(resp.NextCursor), resp.NextCursor != nil
	}
	v.want("pages of partitions", "[0 1 2]", listed)
	v.want("reassignments", 0, len(ask[*kmsg.ListPartitionReassignmentsResponse](v, bt.Minimal(46, 0, topic), 0).Topics))
	v.expect(kerr.NoReassignmentInProgress, bt.Minimal(45, 0, topic), 0)
	resources := ask[*kmsg.ListConfigResourcesResponse](v, &kmsg.ListConfigResourcesRequest{}, 1).ConfigResources
	v.want("it has configs", true, slices.ContainsFunc(resources, func(r kmsg.ListConfigResourcesResponseConfigResource) bool {
		return r.Name == v.name
	}))
	v.deleteTopic(topic)
}

// The operations of IncrementalAlterConfigs.
const (
	setOp = iota
	deleteOp
	appendOp
	subtractOp
)

func alterRequest(kind kmsg.ConfigResourceType, name string, changes ...bt.ConfigChange) kmsg.Request {
	req := bt.AlterTopicRequest(name, changes...)
	req.Resources[0].ResourceType = kind
	return req
}

// replaceRequest sets one config, and resets all others.
func replaceRequest(kind kmsg.ConfigResourceType, name, key, value string) kmsg.Request {
	return &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kind, ResourceName: name, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}}},
	}}
}

// configs lists the values that have the given source.
func (v *visit) configs(kind kmsg.ConfigResourceType, name string, source kmsg.ConfigSource) (pairs []string) {
	req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: oneIn(2), IncludeDocumentation: oneIn(8),
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}}
	for _, c := range ask[*kmsg.DescribeConfigsResponse](v, req, 1).Resources[0].Configs {
		if c.Source == source {
			pairs = append(pairs, c.Name+"="+text(c.Value))
		}
	}
	return sorted(pairs)
}

func (v *visit) configureTopic() {
	const kind, own = kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig
	topic := v.createTopic(1, map[string]string{"retention.ms": "77777", "cleanup.policy": "delete"})
	v.do(alterRequest(kind, v.name, bt.Change("cleanup.policy", appendOp, new("compact")), bt.Change("retention.ms", deleteOp, nil)))
	v.want("configs", "[cleanup.policy=delete,compact]", v.configs(kind, v.name, own))
	v.expect(kerr.InvalidConfig, alterRequest(kind, v.name,
		bt.Change("flush.ms", setOp, new("5")), bt.Change("segment.ms", setOp, new("0"))), 0)
	v.do(alterRequest(kind, v.name, bt.Change("cleanup.policy", subtractOp, new("delete")), bt.Change("segment.ms", setOp, new("9"))))
	v.want("configs", "[cleanup.policy=compact segment.ms=9]", v.configs(kind, v.name, own))
	v.do(replaceRequest(kind, v.name, "flush.ms", "7"))
	v.want("replaced configs", "[flush.ms=7]", v.configs(kind, v.name, own))
	v.deleteTopic(topic)

	const group = kmsg.ConfigResourceTypeGroupConfig
	name := v.name
	v.do(alterRequest(group, name, bt.Change("share.isolation.level", setOp, new("read_committed"))))
	v.expect(kerr.InvalidConfig, alterRequest(group, name, bt.Change("share.delivery.count.limit", setOp, new("99"))), 0)
	v.do(replaceRequest(group, name, "share.delivery.count.limit", "3"))
	v.lastly(func(v *visit) {
		v.want("group configs", "[share.delivery.count.limit=3]", v.configs(group, name, kmsg.ConfigSourceGroupConfig))
	})
}

// configureBrokers changes settings that the other workloads do not notice.
func (v *visit) configureBrokers() {
	if v.brokersInDoubt {
		return
	}
	v.brokersInDoubt = true
	const kind, key = kmsg.ConfigResourceTypeBroker, "millrace.log.slow.request.ms"
	id, value := fmt.Sprint(v.c.node.ID), fmt.Sprint(2000+rand.IntN(1000))
	v.do(alterRequest(kind, "", bt.Change(key, setOp, &value)))
	v.want("the default", true, slices.Contains(v.configs(kind, "", kmsg.ConfigSourceDynamicDefaultBrokerConfig), key+"="+value))
	v.do(alterRequest(kind, id, bt.Change(key, setOp, new("1"+value))))
	v.want("the own value", true, slices.Contains(v.configs(kind, id, kmsg.ConfigSourceDynamicBrokerConfig), key+"=1"+value))
	v.expect(kerr.InvalidRequest, alterRequest(kind, id, bt.Change("node.id", setOp, new("9"))), 0)
	v.do(alterRequest(kind, id, bt.Change(key, deleteOp, nil)))
	v.want("the default", true, slices.Contains(v.configs(kind, id, kmsg.ConfigSourceDynamicDefaultBrokerConfig), key+"="+value))

	const loggers = kmsg.ConfigResourceTypeBrokerLogger
	v.do(alterRequest(loggers, id, bt.Change("kafka", setOp, new("INFO"))))
	v.want("the log level", true, slices.Contains(v.configs(loggers, id, kmsg.ConfigSourceDynamicBrokerLoggerConfig), "kafka=INFO"))
	v.brokersInDoubt = false
}

// QuotaRequest sets quotas of one entity, and removes those whose value is 0.
func QuotaRequest(kind, name string, ops ...kmsg.AlterClientQuotasRequestEntryOp) *kmsg.AlterClientQuotasRequest {
	for i := range ops {
		ops[i].Remove = ops[i].Value == 0
	}
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{
		{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: kind, Name: &name}}, Ops: ops},
	}}
}

// Quota is one operation of a QuotaRequest.
type Quota = kmsg.AlterClientQuotasRequestEntryOp

func (v *visit) manageQuotas() {
	kind, name, rate := pick("client-id", "user"), v.name, float64(1+rand.IntN(1000))
	quotas := func(v *visit) (pairs []string) {
		req := &kmsg.DescribeClientQuotasRequest{Strict: oneIn(2),
			Components: []kmsg.DescribeClientQuotasRequestComponent{{EntityType: kind, Match: &name}}}
		for _, entry := range ask[*kmsg.DescribeClientQuotasResponse](v, req, 0).Entries {
			for _, q := range entry.Values {
				pairs = append(pairs, fmt.Sprint(q.Key, "=", q.Value))
			}
		}
		return sorted(pairs)
	}
	v.expect(kerr.InvalidRequest, QuotaRequest(kind, name, Quota{Key: "connection_creation_rate", Value: 5}), 0)
	v.do(QuotaRequest(kind, name, Quota{Key: "producer_byte_rate", Value: rate}, Quota{Key: "request_percentage", Value: 50}))
	v.want("quotas", fmt.Sprintf("[producer_byte_rate=%v request_percentage=50]", rate), quotas(v))
	v.do(QuotaRequest(kind, name, Quota{Key: "request_percentage"}))
	v.lastly(func(v *visit) { v.want("quotas", fmt.Sprintf("[producer_byte_rate=%v]", rate), quotas(v)) })

	// The first change uses up this quota.
	v.do(QuotaRequest("client-id", name+"-admin", Quota{Key: "controller_mutation_rate", Value: 0.01}))
	v.c.id = name + "-admin"
	spec := bt.NewTopicSpec(name, 1, nil)
	spec.ReplicationFactor = int16(min(3, len(v.Lab.Nodes)))
	v.expect(nil, bt.CreateTopicsRequest(false, spec), 6)
	v.expect(kerr.ThrottlingQuotaExceeded, bt.DeleteTopicsRequest(name), 5)
	v.c = v.connect(v.c.node.ID)
	v.do(bt.DeleteTopicsRequest(name))
}

// AllowRequest lets a user do something with the resources whose names have a prefix.
func AllowRequest(user string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, prefix string) *kmsg.CreateACLsRequest {
	return &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kind, ResourceName: prefix, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
		Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}}
}

func (v *visit) manageUser() {
	const anything, scramSHA256 = 1, 1
	user, principal := v.name, "User:"+v.name
	allow := AllowRequest(user, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, v.Topic.Name)
	if v.Lab.Variety.Login == nil {
		v.expect(kerr.SecurityDisabled, allow, 0)
		return
	}
	rules := func(v *visit) int {
		return len(ask[*kmsg.DescribeACLsResponse](v, &kmsg.DescribeACLsRequest{
			ResourceType: anything, ResourcePatternType: anything, Principal: &principal, Operation: anything, PermissionType: anything,
		}, 1).Resources)
	}
	describe := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: user}}}
	v.do(bt.SetPasswordRequest(user, "secret", scramSHA256))
	v.want("credentials", 1, len(ask[*kmsg.DescribeUserSCRAMCredentialsResponse](v, describe, 0).Results[0].CredentialInfos))
	v.askAs(user, "wrong", kerr.SaslAuthenticationFailed, nil)
	v.askAs(user, "secret", kerr.TopicAuthorizationFailed, nil)
	v.expect(nil, allow, 1)
	v.want("rules", 1, rules(v))
	v.askAs(user, "secret", nil, forbidden(v.Topic))
	deleted := ask[*kmsg.DeleteACLsResponse](v, &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: anything, ResourcePatternType: anything, Principal: &principal, Operation: anything, PermissionType: anything,
	}}}, 1)
	v.want("deleted rules", 1, len(deleted.Results[0].MatchingACLs))
	v.do(bt.DeleteUserRequest(user))
	v.lastly(func(v *visit) {
		v.want("rules", 0, rules(v))
		v.expect(kerr.ResourceNotFound, describe, 0)
	})
}

// forbidden returns requests that a user who may only read a topic must be refused.
func forbidden(topic bt.Topic) (requests []kmsg.Request) {
	for _, key := range []int16{0, 8, 9, 11, 12, 13, 14, 15, 19, 21, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 37, 42, 43,
		44, 45, 46, 47, 48, 49, 50, 51, 55, 57, 64, 65, 68, 69, 74, 76, 77, 78, 79, 88, 89, 90, 91, 92} {
		requests = append(requests, bt.Minimal(key, 9, topic))
	}
	return requests
}

// askAs logs in at the visit's node, and looks at the operator's topic.
func (v *visit) askAs(user, password string, want *kerr.Error, refused []kmsg.Request) {
	client, err := kgo.NewClient(v.Options(v.Lab.Variety.Login(user, password)...)...)
	v.Lab.Check(err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(v.WhileOpen, 2*lab.BeyondSession)
	defer cancel()
	node := client.SeedBrokers()[slices.Index(v.Lab.Nodes, v.c.node)]
	answer := func(req kmsg.Request) *kerr.Error {
		resp, err := node.Request(ctx, req)
		code := errorOf(resp, err)
		v.abandonIf(err != nil && code == nil || slices.Contains(passing, code))
		return code
	}
	got := answer(bt.MetadataRequest(v.Topic.Name))
	v.do(bt.MetadataRequest()) // The node has not been restarted, perhaps on an older state.
	v.want("Metadata for "+user+" with the password "+password, want, got)
	for _, req := range refused {
		got := answer(req)
		v.want(fmt.Sprint(kmsg.NameForKey(req.Key()), " is refused: ", got), true,
			got != nil && strings.HasSuffix(got.Message, "AUTHORIZATION_FAILED"))
	}
}

func (v *visit) describeCluster() {
	req := &kmsg.DescribeClusterRequest{EndpointType: 1, IncludeClusterAuthorizedOperations: true}
	req.UnknownTags.Set(10001, nil) // what ails the nodes
	cluster := ask[*kmsg.DescribeClusterResponse](v, req, 0)
	for _, b := range cluster.Brokers {
		v.want("a broker's address", v.Lab.Node(b.NodeID).Addr, fmt.Sprint(b.Host, ":", b.Port))
	}
	everything := &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true, IncludeClusterAuthorizedOperations: true}
	all := ask[*kmsg.MetadataResponse](v, everything, 2)
	v.want("the cluster id", cluster.ClusterID, text(all.ClusterID))
	v.expect(kerr.BrokerIDNotRegistered, bt.Minimal(64, 0, v.Topic), 0)
	v.do(bt.Minimal(57, 0, v.Topic)) // the level that the feature has

	// The tags ask for loads, and for reports on tiering and on damage.
	dirs := &kmsg.DescribeLogDirsRequest{}
	for _, tag := range []uint32{19788, 19796, 19780} {
		dirs.UnknownTags.Set(tag, nil)
	}
	var replicas []string
	for _, dir := range ask[*kmsg.DescribeLogDirsResponse](v, dirs, 1).Dirs {
		for _, topic := range dir.Topics {
			for _, p := range topic.Partitions {
				v.want("a replica's size is known", true, p.Size >= 0 && p.OffsetLag >= 0)
				replicas = append(replicas, fmt.Sprint(topic.Topic, p.Partition, p.IsFuture))
			}
		}
	}
	v.want("each replica is in one directory", len(replicas), len(slices.Compact(sorted(replicas))))
}
