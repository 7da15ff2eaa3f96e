package mqtt

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func TestQ01PublishIsARecordKeyedByName(t *testing.T) {
	f := shared(t)
	c, before := f.client(v3), time.Now().UnixMilli()
	c.Publish(message("plant1/press4/temp", "21.5", 0))
	f.equal(f.stored("mqtt", "plant1/press4/temp"), "21.5")
	at := f.consume("mqtt", 0, "plant1/press4/temp")[0].Timestamp
	f.equal(before <= at && at <= time.Now().UnixMilli(), true)
}

func TestQ02PropertiesAreHeaders(t *testing.T) {
	f := shared(t)
	properties := user("b", "1", "a", "2", "b", "3", "mqtt.retain", "1").
		WithValue(packet.ContentType, []byte("text/plain")).WithValue(packet.CorrelationData, []byte{0, 255})
	s := f.client(v5).Subscribe("q02", 0)
	f.client(v5).Publish(message("q02", "x", 1, properties...))
	f.equal(f.stored("mqtt", "q02"), "x b=1 a=2 b=3 mqtt.user.mqtt.retain=1 mqtt.content-type=text/plain mqtt.correlation-data=\x00\xff")
	f.equal(s.Next().Properties, properties)
}

func TestQ03RecordReachesSubscribers(t *testing.T) {
	f := shared(t)
	a, b := f.client(v5).Subscribe("q03/#", 1), f.client(v3).Subscribe("q03/#", 1)
	f.produce("mqtt", record("q03/b", "v", bt.Header{Key: "x", Value: []byte("1")}, bt.Header{Key: "x", Value: []byte("2")}),
		record("key", "w", bt.Header{Key: "mqtt.topic", Value: []byte("q03/c")}))
	a.Expect("q03/b v q1 x=1 x=2", "q03/c w q1")
	b.Expect("q03/b v q1", "q03/c w q1")
}

func TestQ05HeadersSurviveARoundTrip(t *testing.T) {
	f := shared(t)
	c := f.client(v5).Subscribe("q05/in", 0)
	headers := []bt.Header{{Key: "b", Value: []byte{0, 255}}, {Key: "n"}, {Key: "\xff%", Value: []byte{}}}
	f.produce("mqtt", record("q05/in", "v", headers...))
	p := c.Expect("q05/in v q0 kafka.b64.b=AP8= kafka.null.n= kafka.b64.%FF%25=")
	c.Publish(message("q05/out", "v", 1, p.Properties...))
	f.equal(f.stored("mqtt", "q05/out"), f.stored("mqtt", "q05/in"))
}

func TestQ06OneNameHasOneOrder(t *testing.T) {
	f := own(t, "num.partitions=3")
	s := f.client(v3).Subscribe("q06/name", 1)
	f.publishRange(f.client(v3), "q06/name", 0, 10_000)
	f.expectRange(s, "q06/name", 0, 10_000)
	partition := kgo.StickyKeyPartitioner(nil).ForTopic("mqtt").Partition(kgo.KeyStringRecord("q06/name", ""), 3)
	records := f.consume("mqtt", int32(partition), "q06/name")
	f.equal(len(records), 10_000)
	for i, r := range records {
		f.equal(string(r.Value), i)
	}
}

func TestQ07ClaimMovesNewMessages(t *testing.T) {
	f := shared(t)
	f.connect(persistent(v3, "q07"), newSession).Subscribe("q07/#", 1).Disconnect()
	s, c := f.client(v3).Subscribe("q07/#", 1), f.client(v3).Publish(message("q07/a", "0", 1))
	s.Expect("q07/a 0 q1")
	f.broker.CreateTopic(t, "q07", 1, map[string]string{"mqtt.topics": "q07/#"})
	c.Publish(message("q07/a", "1", 1))
	s.Expect("q07/a 1 q1")
	f.equal(f.stored("mqtt", "q07/a")+f.stored("q07", "q07/a"), "01")
	back := f.connect(persistent(v3, "q07"), oldSession)
	f.equal(back.Next().Payload[0]+back.Next().Payload[0], '0'+'1')
	f.nothingMore(s, "q07/a")
}

func TestQ08FilterIsClaimedOnce(t *testing.T) {
	f := shared(t)
	f.broker.CreateTopic(t, "q08-first", 1, map[string]string{"mqtt.topics": "q08/#"})
	for claim, mention := range map[string]string{
		"q08/x, q08/#": "q08-first", "q08/#/x": "not a topic filter", "q08/a\x01b": "control characters",
	} {
		request := bt.CreateTopicsRequest(false, bt.NewTopicSpec("q08-second", 1, map[string]string{"mqtt.topics": claim}))
		r := bt.Dial(t, f.broker.Addr).Request(request, 7).(*kmsg.CreateTopicsResponse).Topics[0]
		f.equal(r.ErrorCode == kerr.InvalidConfig.Code && strings.Contains(*r.ErrorMessage, mention), true)
	}
}

func TestQ09AnyTopicIsReachedUnderKafka(t *testing.T) {
	f := shared(t)
	s := f.client(v5).Subscribe("$kafka/q09/#", 0)
	topic := f.broker.CreateTopic(t, "q09", 1, nil)
	large := record("large", strings.Repeat("x", 2<<20))
	bt.Dial(t, f.broker.Addr).MustProduce(topic, 0, bt.NewBatch(record("k1", "v"), large, record("\xff", "w")).Compressed(4))
	p := s.Expect("$kafka/q09/k1 v q0 kafka.partition=0 kafka.offset=0 kafka.timestamp=*", "$kafka/q09/large xx*", "$kafka/q09 w q0*")
	f.equal(strings.HasSuffix(p.String(), " kafka.key=/w=="), true)
	f.client(v5).Publish(message("$kafka/q09/k2", "x", 1), message("$kafka/q09", "y", 1, user("kafka.key", "/w==")...))
	f.equal(f.stored("q09", "k2")+" "+f.stored("q09", "\xff"), "x w; y")
}

func TestQ10UnknownTopicIsNeverAcknowledged(t *testing.T) {
	f := shared(t)
	send(f.client(v5), message("$kafka/nosuch/x", "", 1)).Expect("40 000190")
	send(f.client(v3), message("$kafka/nosuch/x", "", 1)).Expect("closed")
	send(f.client(v5), message("$kafka/mqtt.sessions/x", "", 1)).Expect("40 000187")
}

func TestQ11CompactedTopicIsRetained(t *testing.T) {
	f := own(t)
	f.broker.CreateTopic(t, "config", 1, map[string]string{"mqtt.topics": "config/#", "cleanup.policy": "compact"})
	f.produce("config", record("config/dev7", "old"), record("config/dev7", "on"))
	f.client(v3).Subscribe("config/#", 1).Expect("config/dev7 on q1 retain")
	f.restart(f.broker.Kill)
	s := f.client(v3).Subscribe("config/dev7", 1)
	s.Expect("config/dev7 on q1 retain")
	f.produce("config", bt.Record{Key: []byte("config/dev7")})
	s.Expect("config/dev7  q1")
	f.client(v3).Subscribe("config/#", 1).Ping()
}

func TestQ12RetainedMessagesAreATable(t *testing.T) {
	f := shared(t)
	f.client(v3).Publish(retained("q12", "x"), retained("q12", "")).Subscribe("q12", 0).Ping()
	f.equal(f.stored("mqtt", "q12"), "x mqtt.retain=1;  mqtt.retain=1")
	bt.Eventually(t, "the copies", func() bool { return f.stored("mqtt.retained", "q12") == "x mqtt.retain=1; null" })
}

func TestQ13ExpiredMessageIsOnlyInKafka(t *testing.T) {
	f := shared(t)
	f.connect(persistent(v5, "q13"), newSession).Subscribe("q13/#", 1).Disconnect()
	f.client(v5).Publish(
		retained("q13/short", "x", none.WithNumber(packet.MessageExpiry, 1)...),
		message("q13/long", "x", 1, none.WithNumber(packet.MessageExpiry, 1000)...),
	)
	time.Sleep(1100 * time.Millisecond)
	left, _ := f.connect(persistent(v5, "q13"), oldSession).Expect("q13/long*").Properties.Number(packet.MessageExpiry)
	f.equal(left > 800 && left < 1000, true)
	f.equal(strings.HasPrefix(f.stored("mqtt", "q13/short"), "x mqtt.expires-at="), true)
	bt.Eventually(t, "the tombstone", func() bool { return strings.HasSuffix(f.stored("mqtt.retained", "q13/short"), "null") })
}

func TestQ14KillLosesNothingAcknowledged(t *testing.T) {
	f := own(t)
	f.connect(persistent(v3, "away"), newSession).Subscribe("a", 1).Disconnect()
	f.connect(persistent(v3, "worker"), newSession).Subscribe("$share/g/a", 1)
	c := f.client(v3)
	f.publishRange(c, "a", 0, 1000)
	c.Publish(retained("r", "x"))
	f.restart(f.broker.Kill)
	f.equal(len(f.consume("mqtt", 0, "a")), 1000)
	f.expectRange(f.connect(persistent(v3, "away"), oldSession), "a", 0, 1000)
	f.expectRange(f.connect(persistent(v3, "worker"), oldSession), "a", 0, 1000)
	f.client(v3).Subscribe("r", 1).Expect("r x q1 retain")
}

func TestQ15SlowSubscriberLosesNothing(t *testing.T) {
	f := shared(t)
	s, c := f.client(v5, none.WithNumber(packet.ReceiveMaximum, 5)...).Subscribe("q15/a", 1), f.client(v3)
	f.publishRange(c, "q15/a", 0, 2000)
	c.Publish(message("q15/b", "before the subscription", 1))
	s.Expect("q15/a 0*", "q15/a 1*", "q15/a 2*", "q15/a 3*", "q15/a 4*")
	s.Subscribe("q15/b", 1).Ack(packet.TypePuback, 2).Ack(packet.TypePuback, 4)
	f.expectRange(s, "q15/a", 5, 2000)
	f.nothingMore(s, "q15/b")
}

func TestQ16UnusualNames(t *testing.T) {
	f := shared(t)
	for _, name := range []string{"fabrik/müller/°C", "a b/c", "/", strings.Repeat("n", 65535)} {
		s := f.client(v5).Subscribe(name, 0)
		f.client(v3).Publish(message(name, "x", 1))
		s.Expect(name + " x q0")
		f.equal(f.stored("mqtt", name), "x")
	}
}

func TestKafkaProducersCannotWriteTheServersTopics(t *testing.T) {
	f := shared(t)
	f.client(v3)
	for _, name := range []string{"mqtt.retained", "mqtt.sessions"} {
		k, topic := f.kafka(name)
		f.equal(k.Produce(topic, 0, bt.NewBatch(record("a", "forged")).Encode()).ErrorCode, kerr.InvalidTopicException.Code)
	}
}

func TestTheServersTopicsCannotClaimNames(t *testing.T) {
	f := shared(t)
	f.client(v3)
	for _, name := range []string{"mqtt.retained", "mqtt.sessions"} {
		k, _ := f.kafka(name)
		altered := k.Request(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "mqtt.topics", Value: new("unclaimable/#")}}}}}, 1)
		f.equal(altered.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode, kerr.InvalidConfig.Code)
	}
	k, _ := f.kafka("mqtt")
	created := k.Request(&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "__consumer_offsets", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "mqtt.topics", Value: new("unclaimable/#")}},
	}}}, 4)
	f.equal(created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, kerr.InvalidConfig.Code)
}
