package protocol

import (
	"encoding/binary"
	"net"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestB01EmptyAndNullTopicLists(t *testing.T) {
	b, c := start(t)
	topics := []bt.Topic{b.NewTopic(t, 1, nil), b.NewTopic(t, 2, nil), b.NewTopic(t, 3, nil)}
	f := func(frame string, version int16, all bool) {
		t.Helper()
		c.SendFrame(bt.Hex(t, frame))
		req := kmsg.NewPtrMetadataRequest()
		req.Version = version
		resp := c.Receive(req, bt.Correlation).(*kmsg.MetadataResponse)
		bt.Want(t, "brokers", len(resp.Brokers), 1)
		if !all {
			bt.Want(t, "topics", len(resp.Topics), 0)
			return
		}
		for i, topic := range topics {
			found := false
			for _, rt := range resp.Topics {
				if *rt.Topic == topic.Name {
					found = true
					bt.Want(t, "error", rt.ErrorCode, bt.ErrNone)
					bt.Want(t, "partitions", len(rt.Partitions), i+1)
				}
			}
			bt.Want(t, topic.Name+" is listed", found, true)
		}
	}
	f(bt.F5, 0, true)
	f(bt.F6, 1, false)
	f(bt.F7, 1, true)
}

func TestB02UnknownTopicIsNotCreatedUnasked(t *testing.T) {
	_, c := start(t)
	name := bt.FreshName("missing")
	for version := int16(4); version <= c.Versions()[3][1]; version++ {
		resp := c.Request(bt.MetadataRequest(name), version).(*kmsg.MetadataResponse)
		bt.Want(t, "topics", len(resp.Topics), 1)
		bt.Want(t, "error", resp.Topics[0].ErrorCode, bt.ErrUnknownTopicOrPartition)
		bt.Want(t, "name", *resp.Topics[0].Topic, name)
		bt.Want(t, "partitions", len(resp.Topics[0].Partitions), 0)
	}
}

func TestB03FiftyConnectionsCreateOneTopic(t *testing.T) {
	b, _ := start(t)
	name := bt.FreshName("auto")
	ask := func(c *bt.Conn) *kmsg.MetadataRequest {
		req := bt.MetadataRequest(name)
		req.AllowAutoTopicCreation = true
		return req
	}
	conns := make([]*bt.Conn, 50)
	ids := make([]int32, len(conns))
	for i := range conns {
		conns[i] = bt.Dial(t, b.Addr)
	}
	for i, c := range conns {
		ids[i] = c.Send(ask(c), 12)
	}
	for i, c := range conns {
		req := ask(c)
		req.Version = 12
		resp := c.Receive(req, ids[i]).(*kmsg.MetadataResponse)
		bt.WantOneOf(t, "first answer", resp.Topics[0].ErrorCode, bt.ErrNone, bt.ErrUnknownTopicOrPartition, bt.ErrLeaderNotAvailable)
	}
	var topic bt.Topic
	for _, c := range conns {
		bt.Eventually(t, name+" has a leader", func() bool {
			rt := c.Request(bt.MetadataRequest(name), 12).(*kmsg.MetadataResponse).Topics[0]
			if rt.ErrorCode != 0 || len(rt.Partitions) == 0 || rt.Partitions[0].ErrorCode != 0 || rt.Partitions[0].Leader < 0 {
				return false
			}
			if topic.Name != "" && rt.TopicID != topic.ID {
				t.Fatalf("two topic ids: %x and %x", rt.TopicID, topic.ID)
			}
			topic = bt.Topic{Name: name, ID: rt.TopicID}
			return true
		})
	}
	if bt.Outside() != "" {
		bt.Eventually(t, "the leader answers", func() bool { return conns[0].ListOffset(topic, 0, -1).ErrorCode == 0 })
	}
	bt.Want(t, "first produce", conns[0].Produce(topic, 0, bt.NewBatch(bt.Values(1, "v")...).Encode()).ErrorCode, bt.ErrNone)
}

func TestB04InvalidTopicNames(t *testing.T) {
	_, c := start(t)
	for _, name := range []string{"", ".", "..", strings.Repeat("a", 250), "a b", "ü", "a/b", "../a", "a\x00b"} {
		req := bt.MetadataRequest(name)
		req.AllowAutoTopicCreation = true
		resp := c.Request(req, 9).(*kmsg.MetadataResponse)
		bt.Want(t, strconv.Quote(name)+" in metadata", resp.Topics[0].ErrorCode, bt.ErrInvalidTopic)
		bt.Want(t, "name", *resp.Topics[0].Topic, name)
		created := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, 1, nil)), 5).(*kmsg.CreateTopicsResponse)
		bt.Want(t, strconv.Quote(name)+" in create topics", created.Topics[0].ErrorCode, bt.ErrInvalidTopic)
	}
	all := kmsg.NewPtrMetadataRequest()
	for _, rt := range c.Request(all, 9).(*kmsg.MetadataResponse).Topics {
		if len(*rt.Topic) > 249 || strings.ContainsAny(*rt.Topic, " /ü\x00") || strings.Trim(*rt.Topic, ".") == "" {
			t.Errorf("topic %q exists", *rt.Topic)
		}
	}
	longest := bt.FreshName("long-")
	longest += strings.Repeat("a", 249-len(longest))
	resp := c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(longest, 1, nil)), 5).(*kmsg.CreateTopicsResponse)
	bt.Want(t, "249 characters", resp.Topics[0].ErrorCode, bt.ErrNone)
	c.Request(bt.DeleteTopicsRequest(longest), 5)
}

// byID asks Metadata for ids and names; a nil name with a zero id is the malformed entry.
func byID(topics ...kmsg.MetadataRequestTopic) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = topics
	return req
}

func TestB05MetadataByTopicID(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	unknown := [16]byte{9, 9, 9}
	for version := int16(12); version <= c.Versions()[3][1]; version++ {
		rt := c.Request(byID(kmsg.MetadataRequestTopic{TopicID: unknown}), version).(*kmsg.MetadataResponse).Topics[0]
		bt.Want(t, "unknown id", rt.ErrorCode, bt.ErrUnknownTopicID)
		bt.Want(t, "id echoed", rt.TopicID, unknown)
		if rt.Topic != nil {
			t.Errorf("unknown id has the name %q, want null", *rt.Topic)
		}
		rt = c.Request(byID(kmsg.MetadataRequestTopic{TopicID: topic.ID}), version).(*kmsg.MetadataResponse).Topics[0]
		bt.Want(t, "known id", rt.ErrorCode, bt.ErrNone)
		bt.Want(t, "known id's name", *rt.Topic, topic.Name)
		bt.Want(t, "partitions", len(rt.Partitions), 1)
	}
	for version := int16(10); version <= 11; version++ {
		c := bt.Dial(t, b.Addr)
		req := byID(kmsg.MetadataRequestTopic{})
		resp, err := c.TryReceive(req, c.Send(req, version), bt.Patience)
		if err == bt.ErrClosed {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		rt := resp.(*kmsg.MetadataResponse).Topics[0]
		bt.Want(t, "null name", rt.ErrorCode, bt.ErrInvalidRequest)
		bt.Want(t, "its name", *rt.Topic, "")
	}
}

func TestB06OneMissingTopicAmongGood(t *testing.T) {
	b, c := start(t)
	first, second := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	missing := bt.FreshName("missing")
	resp := c.Request(bt.MetadataRequest(first.Name, missing, second.Name), 4).(*kmsg.MetadataResponse)
	codes := map[string]int16{}
	for _, rt := range resp.Topics {
		codes[*rt.Topic] = rt.ErrorCode
	}
	bt.Want(t, "topics", len(codes), 3)
	bt.Want(t, "first", codes[first.Name], bt.ErrNone)
	bt.Want(t, "missing", codes[missing], bt.ErrUnknownTopicOrPartition)
	bt.Want(t, "second", codes[second.Name], bt.ErrNone)
}

func TestB08AdvertisedAddressOfTheListenerUsed(t *testing.T) {
	addrs, err := bt.FreeAddrs(2)
	if err != nil {
		t.Fatal(err)
	}
	_, wide, _ := net.SplitHostPort(addrs[0])
	_, narrow, _ := net.SplitHostPort(addrs[1])
	bt.Start(t, map[string]string{
		"listeners":                      "WIDE://0.0.0.0:" + wide + ",NARROW://127.0.0.1:" + narrow,
		"advertised.listeners":           "WIDE://127.0.0.2:" + wide + ",NARROW://localhost:" + narrow,
		"listener.security.protocol.map": "WIDE:PLAINTEXT,NARROW:PLAINTEXT",
	})
	f := func(addr, host, port string) {
		t.Helper()
		c := bt.Dial(t, addr)
		meta := c.Request(bt.MetadataRequest(), 9).(*kmsg.MetadataResponse).Brokers
		bt.Want(t, "brokers", len(meta), 1)
		bt.Want(t, "metadata", net.JoinHostPort(meta[0].Host, strconv.Itoa(int(meta[0].Port))), net.JoinHostPort(host, port))
		cluster := c.Request(kmsg.NewPtrDescribeClusterRequest(), 0).(*kmsg.DescribeClusterResponse).Brokers
		bt.Want(t, "brokers", len(cluster), 1)
		bt.Want(t, "cluster", net.JoinHostPort(cluster[0].Host, strconv.Itoa(int(cluster[0].Port))), net.JoinHostPort(host, port))
	}
	f(addrs[0], "127.0.0.2", wide)
	f("127.0.0.2:"+wide, "127.0.0.2", wide)
	f(addrs[1], "localhost", narrow)
}

func TestB09TopicIsThereWhenCreateAnswers(t *testing.T) {
	b, c := start(t)
	for range 20 {
		topic := b.NewTopic(t, 1, nil)
		rt := c.Request(bt.MetadataRequest(topic.Name), 12).(*kmsg.MetadataResponse).Topics[0]
		bt.Want(t, "metadata", rt.ErrorCode, bt.ErrNone)
		bt.Want(t, "metadata partition", rt.Partitions[0].ErrorCode, bt.ErrNone)
		bt.Want(t, "produce", c.Produce(topic, 0, bt.NewBatch(bt.Values(1, "v")...).Encode()).ErrorCode, bt.ErrNone)
	}
}

func TestB10LeaderEpochsAgree(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.NewBatch(bt.Values(1, "v")...))
	p := c.Request(bt.MetadataRequest(topic.Name), 9).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
	epoch := p.LeaderEpoch
	if epoch < 0 {
		t.Fatalf("metadata has leader epoch %d", epoch)
	}
	bt.Want(t, "latest offset", c.ListOffset(topic, 0, -1).LeaderEpoch, epoch)
	bt.Want(t, "earliest offset", c.ListOffset(topic, 0, -2).LeaderEpoch, epoch)
	bt.Want(t, "offset by time", c.ListOffset(topic, 0, 1).LeaderEpoch, epoch)
	raw := c.Fetch(topic, 0, 0).RecordBatches
	bt.Want(t, "batch", int32(binary.BigEndian.Uint32(raw[12:])), epoch)
	ep := c.Request(bt.EpochRequest(topic, 0, epoch, epoch), 4).(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
	bt.Want(t, "epoch request", ep.ErrorCode, bt.ErrNone)
	bt.Want(t, "its epoch", ep.LeaderEpoch, epoch)
	bt.Want(t, "its end", ep.EndOffset, 1)
}

func TestM07MetadataByIDAndByName(t *testing.T) {
	b, c := start(t)
	first, second := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	name := func(topic bt.Topic) kmsg.MetadataRequestTopic {
		return kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr(topic.Name)}
	}
	id := func(topic bt.Topic) kmsg.MetadataRequestTopic {
		return kmsg.MetadataRequestTopic{TopicID: topic.ID}
	}
	for version := int16(12); version <= c.Versions()[3][1]; version++ {
		resp := c.Request(byID(id(first), name(second)), version).(*kmsg.MetadataResponse)
		bt.Want(t, "topics by id beside a name", len(resp.Topics), 1)
		bt.Want(t, "which", *resp.Topics[0].Topic, first.Name)
		both := name(second)
		both.TopicID = first.ID
		resp = c.Request(byID(both), version).(*kmsg.MetadataResponse)
		bt.Want(t, "the id wins", *resp.Topics[0].Topic, first.Name)
	}
	t.Run("neither", func(t *testing.T) {
		b.SkipOnKafka(t, "null name and zero id fail the whole request")
		resp := c.Request(byID(id(first), kmsg.MetadataRequestTopic{}), 12).(*kmsg.MetadataResponse)
		bt.Want(t, "brokers", len(resp.Brokers), 1)
		seen := false
		for _, rt := range resp.Topics {
			if rt.TopicID == first.ID {
				seen = true
				bt.Want(t, "the good entry", rt.ErrorCode, bt.ErrNone)
			} else if rt.ErrorCode == bt.ErrNone {
				t.Errorf("the malformed entry is answered with NONE")
			}
		}
		bt.Want(t, "the good entry is answered", seen, true)
	})
}
