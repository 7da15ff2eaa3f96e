package access

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

func TestS31S35S36Metadata(t *testing.T) {
	f := start(t)
	topic, c := f.topic("t"), f.as("alice")
	all := metadata(c)
	f.equal([]int{len(all.Topics), len(all.Brokers), int(all.AuthorizedOperations)}, "[0 1 0]")
	f.codes(c.Request(kmsg.NewPtrDescribeTopicPartitionsRequest(), 0))
	named := metadata(c, "t", "missing", "il legal").Topics
	f.codes(named, 29, 29, 29)
	f.equal(named[0].TopicID, [16]byte{})
	byID := c.Request(&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{TopicID: topic.ID}}}, 12).(*kmsg.MetadataResponse).Topics
	f.codes(byID, 29)
	f.equal(byID[0].Topic, nil)
	for op, shown := range map[string]int{"create": 0, "describe_configs": 0,
		"alter_configs": 0, "read": 1, "write": 1, "delete": 1, "alter": 1} {
		f.only(op + " topic t")
		f.equal(len(metadata(c).Topics), shown)
		f.equal(metadata(c, "t").Topics[0].ErrorCode, 29*(1-shown))
	}
	f.only("read topic t")
	f.equal(metadata(c).Topics[0].AuthorizedOperations, 264)
	f.only("all topic t", "describe cluster")
	f.equal(metadata(c).Topics[0].AuthorizedOperations, 3576)
	f.equal(metadata(c).AuthorizedOperations, 256)
}

func TestS33S34S46S47Producing(t *testing.T) {
	f := start(t)
	mine, other, c := f.topic("mine"), f.topic("other"), f.as("alice")
	f.codes(minimal(c, 0, 13, brokertest.Topic{ID: [16]byte{1}}), 100)
	f.codes(minimal(c, 1, 13, brokertest.Topic{ID: [16]byte{1}}), 0, 100)
	f.codes(minimal(c, 22, 4, mine), 31)
	f.only("idempotent_write cluster")
	f.codes(minimal(c, 22, 4, mine), 0)
	f.only("write topic mine")
	f.codes(minimal(c, 22, 4, mine), 0)

	req := brokertest.ProduceRequest(9, 1, mine, brokertest.Part{Records: batch(1)})
	req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: other.Name, Partitions: req.Topics[0].Partitions})
	f.codes(c.Request(req, 9), 0, 29)
	f.codes(f.as("bob").Request(req, 9), 29, 29) // after alice's permission was cached
	transactional := brokertest.NewBatch(brokertest.Values(1, "v")...).Idempotent(1, 0, 0)
	transactional.Attributes |= 0x10
	f.codes(c.Produce(mine, 0, transactional.Encode()), 53)
	c.Send(brokertest.ProduceRequest(9, 0, other, brokertest.Part{Records: batch(1)}), 9)
	c.MustClose()
	f.equal([]int64{f.root.LogEnd(mine, 0), f.root.LogEnd(other, 0)}, "[1 0]")
}

func TestS37S38S39WhichRulesCount(t *testing.T) {
	f := start(t)
	topic, c := f.topic("secret"), f.as("alice")
	f.only("all topic", "!write topic sec... User:*")
	f.codes(c.Produce(topic, 0, batch(1)), 29)
	f.codes(c.Fetch(topic, 0, 0), 0)
	f.equal(metadata(c).Topics[0].AuthorizedOperations, 3560)
	f.only("read topic secret", "!all topic secret", "!all topic secret User:admin")
	f.codes(c.Fetch(topic, 0, 0), 29)
	f.codes(f.as("admin").Fetch(topic, 0, 0), 0)
	f.only("read topic * User:alice 192.0.2.1", "read topic * User:Alice", "read topic * Group:alice")
	f.codes(c.Fetch(topic, 0, 0), 29)
	f.only("read topic * User:alice 127.0.0.1")
	f.codes(c.Fetch(topic, 0, 0), 0)
}

func TestS40RevocationReachesSessionsAndLongPolls(t *testing.T) {
	f := start(t)
	topic, c, bob := f.topic("t"), f.as("alice"), f.as("bob")
	f.only("read topic t")
	req := brokertest.FetchRequest(11, 0, topic, brokertest.FetchFrom{})
	req.SessionEpoch = 0
	req.SessionID = c.Request(req, 11).(*kmsg.FetchResponse).SessionID
	req.Topics, req.SessionEpoch = nil, -1
	bob.Request(req, 11) // must not close alice's session
	req.SessionEpoch, req.MaxWaitMillis = 1, 600_000
	f.codes(bob.Request(req, 11), 70)
	waiting := c.Send(req, 11)
	f.only()
	f.codes(f.root.Produce(topic, 0, batch(1)), 0)
	resp := c.Receive(req, waiting).(*kmsg.FetchResponse)
	f.codes(resp, 0, 29)
	p := resp.Topics[0].Partitions[0]
	f.equal([]any{len(p.RecordBatches), p.HighWatermark}, "[0 -1]")
	f.codes(c.Fetch(topic, 0, 0), 29)
}

func TestS41S42S43S44S45CreatingAndDeleting(t *testing.T) {
	f := start(t)
	hidden, c := f.topic("hid.den"), f.as("alice")
	f.only("create topic app-...", "delete topic app-...")
	made := c.Request(createTopics("app-2", "app", "hid.den"), 7).(*kmsg.CreateTopicsResponse).Topics
	f.codes(made, 0, 29, 29)
	f.equal([]any{made[0].NumPartitions, len(made[0].Configs), made[0].ConfigErrorCode}, "[-1 0 29]")
	f.codes(c.Request(brokertest.DeleteTopicsRequest("app-2", "app-3", "hid.den", "other"), 6), 0, 3, 29, 29)
	byID := c.Request(&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: hidden.ID}}}, 6)
	f.codes(byID, 29)
	f.only("describe topic hid...")
	f.codes(c.Request(brokertest.DeleteTopicsRequest("hid.den", "hid.not"), 6), 29, 3)

	f.only("create topic a", "describe topic b", "create topic c", "describe topic c")
	auto := brokertest.MetadataRequest("a", "b", "c", "__consumer_offsets")
	auto.AllowAutoTopicCreation = true
	f.codes(c.Request(auto, 9), 0, 29, 29, 0, 0, 29)
	f.equal(len(metadata(f.root).Topics), 2)

	f.only("create cluster", "delete cluster", "!all topic c...")
	collided := c.Request(createTopics("cc", "d", "hid_den"), 7)
	f.codes(collided, 29, 0, 17)
	f.equal(strings.Contains(string(collided.AppendTo(byID.AppendTo(nil))), hidden.Name), false)
	f.codes(c.Request(brokertest.DeleteTopicsRequest("c", "d"), 6), 29, 0)
}

func TestS49S50S51Groups(t *testing.T) {
	f := start(t)
	a, b, c := f.topic("a"), f.topic("b"), f.as("alice")
	commit := brokertest.Minimal(8, 8, a).(*kmsg.OffsetCommitRequest)
	for _, name := range []string{"b", "missing"} {
		commit.Topics = append(commit.Topics, kmsg.OffsetCommitRequestTopic{Topic: name, Partitions: commit.Topics[0].Partitions})
	}
	f.only("read group", "read topic a")
	f.codes(c.Request(commit, 8), 0, 29, 29)
	f.codes(f.root.Request(commit, 8), 0, 0, 3)
	f.equal(len(c.Request(&kmsg.OffsetFetchRequest{Group: "a"}, 7).(*kmsg.OffsetFetchResponse).Topics), 1)
	f.codes((&brokertest.Consumer{Conn: c, Group: "g", ID: "m", Rebalance: 60_000, Topics: []string{"a", "b"}, Version: 1}).Join(), 29)
	minimal(f.root, 8, 8, b)
	for right, listed := range map[string]int{"read topic": 0, "describe group b": 1, "describe cluster": 2} {
		f.only(right)
		resp := minimal(c, 16, 4, a).(*kmsg.ListGroupsResponse)
		f.codes(resp, 0)
		f.equal(len(resp.Groups), listed)
	}
}

func TestRegexMatchesWhatEachMemberMayDescribe(t *testing.T) {
	f := start(t, "group.consumer.assignment.interval.ms=0")
	a, b, hidden := f.topic("a"), f.topic("b"), f.topic("hidden")
	f.only("read group g User:*", "read topic a", "read topic b User:bob")
	join := func(user string) *brokertest.Consumer {
		m := &brokertest.Consumer{Conn: f.as(user), Group: "g", ID: user, Rebalance: 600_000, Regex: new(".*"), Version: 1}
		f.codes(m.Join(), 0)
		return m
	}
	alice, bob := join("alice"), join("bob")
	settle := func(ofAlice, ofBob brokertest.Topic) {
		brokertest.Eventually(t, "each member has its own topic", func() bool {
			alice.Own()
			bob.Own()
			if alice.Has(hidden, 0) || bob.Has(hidden, 0) || alice.Has(ofBob, 0) || bob.Has(ofAlice, 0) {
				t.Fatal("a member was assigned a topic that it may not see")
			}
			return alice.Has(ofAlice, 0) && bob.Has(ofBob, 0)
		})
	}
	settle(a, b)
	f.codes(alice.DescribeConsumerGroup("g"), 29)
	f.only("read group g User:*", "read topic b", "read topic a User:bob")
	settle(b, a)
}

func TestS52S53ManagingACLs(t *testing.T) {
	f := start(t)
	req := createACLs("read topic t alice", "read topic ...", "alter cluster other",
		"any topic", "read topic", "read topic t User:a example.org",
		"read topic xy", "read topic xy", "read topic x...", "read topic", "write topic mqtt:d/%u/#")
	req.Creations[4].ResourcePatternType = kmsg.ACLResourcePatternTypeMatch
	f.codes(f.root.Request(req, 3), 42, 42, 42, 42, 42, 42, 0, 0, 0, 0, 0)
	f.broker.Kill(t)
	f.broker.Restart(t)
	c := f.as("admin")
	for pattern, want := range map[kmsg.ACLResourcePatternType]string{1: "xy ", 2: "* x xy ", 3: "xy "} {
		describe := &kmsg.DescribeACLsRequest{
			ResourceType: 1, ResourceName: new("xy"), ResourcePatternType: pattern, Operation: 1, PermissionType: 1,
		}
		got := ""
		for _, r := range c.Request(describe, 3).(*kmsg.DescribeACLsResponse).Resources {
			got += strings.Repeat(r.ResourceName+" ", len(r.ACLs))
		}
		f.equal(got, want)
	}
	f.codes(metadata(f.as("alice"), "xy").Topics, 3)
}

func TestS54S60RightsComeBeforeValidation(t *testing.T) {
	f := start(t)
	c := f.as("alice")
	describe, alter, increment := new(kmsg.DescribeConfigsRequest), new(kmsg.AlterConfigsRequest), new(kmsg.IncrementalAlterConfigsRequest)
	for _, kind := range []kmsg.ConfigResourceType{2, 32, 4, 8} {
		describe.Resources = append(describe.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: "?"})
		alter.Resources = append(alter.Resources, kmsg.AlterConfigsRequestResource{
			ResourceType: kind,
			Configs:      make([]kmsg.AlterConfigsRequestResourceConfig, 2),
		})
		increment.Resources = append(increment.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind,
			Configs: make([]kmsg.IncrementalAlterConfigsRequestResourceConfig, 2)})
	}
	for _, req := range []kmsg.Request{describe, alter, increment} {
		f.codes(c.Request(req, 1), 29, 30, 31, 31)
	}
	f.codes(c.Request(new(kmsg.DescribeLogDirsRequest), 2), 0)
	f.codes(c.Request(new(kmsg.DescribeLogDirsRequest), 3), 31)
	f.codes(c.Request(new(kmsg.DescribeUserSCRAMCredentialsRequest), 0), 31)
}
