package mqtt

import (
	"maps"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func (f *fixture) mayNotPublish(c *bt.MQTT, names ...string) {
	f.Helper()
	for _, name := range names {
		f.equal(name+" "+send(c, retained(name, "")).Next().String(), name+" 40 000187")
	}
}

func (f *fixture) mayNotSubscribe(c *bt.MQTT, filters ...string) {
	f.Helper()
	for _, filter := range filters {
		f.equal(filter+" "+c.Send(bt.MQTTSubscribe(v5, filter, 1)).Next().String(), filter+" 90 00010087")
	}
}

func createClaiming(c *bt.Conn, topic, claim string) int16 {
	spec := bt.NewTopicSpec(topic, 1, map[string]string{"mqtt.topics": claim})
	return c.Request(bt.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
}

func TestDeviceIsHeldToItsOwnNames(t *testing.T) {
	f := secured(t)
	f.acl("allow * all topic mqtt:d/%u/#")
	f.equal(createClaiming(f.conn, "orders", ""), 0)
	anna, bert := f.login("anna"), f.login("bert").Publish(retained("d/bert", "x"))
	f.equal(send(anna, retained("d/anna", "x")).Next(), "40 0001") // The code 0x10 would reveal other users' subscriptions.
	forbidden := []string{
		"d/bert", "d", "$SYS/x", "$kafka/", "$kafka/mqtt/d/anna",
		"$kafka/orders", "$kafka/missing", "$kafka/mqtt.retained", "$kafka/mqtt.sessions",
	}
	f.mayNotPublish(anna, forbidden...)
	f.mayNotSubscribe(anna, forbidden...)
	send(anna, message("d/bert", "y", 2)).Expect("50 000187")
	anna.Publish(message("d/bert", "y", 0))
	send(f.connect(as("anna", clean(v3)), newSession), message("d/bert", "y", 1)).Expect("closed")
	f.equal(f.stored("mqtt", "d/bert"), "x mqtt.retain=1")
	f.logged("mqtt:d/bert")

	anna.Subscribe("#", 0).Expect("d/anna x q0 retain")
	bert.Publish(message("d/bert", "forged", 1, user("mqtt.topic", "d/anna")...))
	f.login("root").Publish(message("d/anna", "end", 1))
	anna.Expect("d/anna end q0")
}

func TestNameHasTheRightsOfItsKafkaTopic(t *testing.T) {
	f := secured(t)
	f.equal(createClaiming(f.conn, "vault", "v/#"), 0)
	f.acl("allow anna all topic mqtt", "allow bert all topic vault")
	anna, bert := f.login("anna"), f.login("bert").Publish(retained("v/1", "x"))
	anna.Publish(retained("a", "x"))
	f.mayNotPublish(anna, "v/1", "$kafka/mqtt/v/1")
	f.mayNotPublish(bert, "a", "$kafka/vault/a")
	send(bert, message("$kafka/vault", "x", 1, user("kafka.key", "YQ==")...)).Expect("40 000187")
	f.mayNotSubscribe(anna, "v/#", "$kafka/vault/#")
	bt.Eventually(t, "both are copied", func() bool { return f.stored("mqtt.retained", "a") != "" })
	bert.Subscribe("#", 0).Expect("v/1 x q0 retain")

	retain := bt.Header{Key: "mqtt.retain", Value: []byte("1")}
	renamed := record("v/2", "forged", retain, bt.Header{Key: "mqtt.topic", Value: []byte("a")})
	f.produce("vault", record("a", "forged", retain), renamed, record("v/3", "end"))
	bert.Expect("v/3 end q0")
	anna.Subscribe("#", 0).Expect("a x q0 retain")
	f.conn.Request(bt.DeleteTopicsRequest("vault"), 5)
	anna.Subscribe("#", 0).Expect("a x q0 retain")
	anna.Ping()
}

func TestDenialCountsAtOnceAndUnderBothNames(t *testing.T) {
	f := secured(t)
	f.acl("allow anna all topic *")
	device, root := as("anna", persistent(v5, "id")), f.login("root")
	away := f.connect(device, newSession).Subscribe("#", 1)
	writer := f.login("anna").Publish(message("a", "unacknowledged", 1))
	away.Expect("a unacknowledged q1")
	away.Disconnect()
	root.Publish(message("a", "queued", 1))
	live, viaKafka := f.login("anna").Subscribe("#", 0), f.login("anna").Subscribe("$kafka/mqtt/#", 0)
	f.acl("deny anna all topic mqtt:a")
	f.mayNotPublish(writer, "a", "$kafka/mqtt/a")
	root.Publish(message("a", "live", 1), message("b", "end", 1))
	live.Expect("b end q0")
	viaKafka.Expect("$kafka/mqtt/b end*")
	f.connect(device, oldSession, "b end q1")
	f.acl("allow anna all topic mqtt:b", "deny anna write topic mqtt")
	f.mayNotPublish(writer, "b")
}

func TestWillNeedsTheRightAtConnectAndWhenPublished(t *testing.T) {
	f := secured(t)
	f.acl("allow anna write topic mqtt:w/+")
	f.connect(as("anna", withWill(clean(v5), "other")), "20 008700")
	f.connect(as("anna", withWill(clean(v5), "$kafka/missing")), "20 008700")
	root := f.login("root").Subscribe("#", 0)
	first := f.connect(as("anna", withWill(clean(v5), "w/1")), newSession)
	second := f.connect(as("anna", withWill(clean(v5), "w/2")), newSession)
	f.acl("deny anna write topic mqtt:w/1")
	first.Close()
	f.logged("MQTT will dropped")
	second.Close()
	root.Expect("w/2 gone q0")
}

func TestSharedGroupLosesNothingToAForbiddenMember(t *testing.T) {
	f := secured(t)
	f.acl("allow anna read topic mqtt:j/#", "allow bert read topic mqtt:j/bert", "allow * read group g")
	f.mayNotSubscribe(f.login("bert"), "$share/g/j/#", "$share/other/j/bert")
	f.login("bert").Send(bt.MQTTSubscribe(v5, "$share/g/", 1)).Expect("e0*")
	worker, root := as("anna", persistent(v5, "id")), f.login("root")
	anna := f.connect(worker, newSession).Subscribe("$share/g/j/#", 1)
	root.Publish(message("j/1", "0", 1))
	anna.Expect("j/1 0 q1")
	other := f.login("root").Subscribe("$share/g/j/#", 1)
	f.acl("deny anna read topic mqtt:j/1")
	f.disconnected(anna, "87")
	anna = f.connect(worker, oldSession)
	f.publishRange(f.connect(as("root", clean(v3)), newSession), "j/1", 1, 10)
	f.expectRange(other, "j/1", 0, 10)
	anna.Ping()
}

func TestRightsOnAllTopicsGiveNeitherClaimsNorInternalTopics(t *testing.T) {
	const topicDenied, clusterDenied = 29, 31
	f := secured(t)
	f.acl("allow * all topic *")
	f.mayNotSubscribe(f.login("anna"), "$kafka/mqtt.retained/#")
	c := bt.Dial(t, f.broker.Addr)
	for _, name := range []string{"mqtt.retained", "mqtt.sessions"} {
		_, topic := f.kafka(name)
		f.equal(c.Fetch(topic, 0, 0).ErrorCode, topicDenied)
		f.equal(c.Produce(topic, 0, bt.NewBatch(record("a", "x")).Encode()).ErrorCode, topicDenied)
		f.equal(c.Request(bt.DeleteTopicsRequest(name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, topicDenied)
		f.acl("allow * read topic " + name)
		f.equal(c.Fetch(topic, 0, 0).ErrorCode, 0)
	}
	set := func(name, value string) int16 {
		request := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "mine",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
		}}}
		return c.Request(request, 1).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode
	}
	f.equal(createClaiming(c, "mine", "#"), clusterDenied)
	f.equal(createClaiming(f.conn, "mine", "m/#"), 0)
	f.equal(set("mqtt.topics", "#"), clusterDenied)
	f.equal(set("retention.ms", "100000"), 0)
	f.acl("allow * alter cluster kafka-cluster")
	f.equal(set("mqtt.topics", "#"), 0)
}

func TestByteRatesHoldAUserUntilTheyAreLifted(t *testing.T) {
	f := secured(t)
	f.acl("allow * all topic mqtt")
	limit := func(name, rate string, remove bool) {
		f.conn.Request(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: &name}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: rate, Value: 1, Remove: remove}}}}}, 1)
	}
	anna, bert := f.login("anna"), f.login("bert").Subscribe("a", 0)
	limit("anna", "producer_byte_rate", false)
	limit("bert", "consumer_byte_rate", false)
	send(anna.Publish(message("a", strings.Repeat("x", 5000), 1)), message("a", "held", 1))
	f.login("root").Publish(message("a", "free", 1))
	bert.Expect("a xxx*")
	f.equal(len(f.consume("mqtt", 0, "a")), 2)
	bert.Ping()
	f.counted(`mqtt_throttled_total{quota="producer_byte_rate"}`)
	f.counted(`mqtt_throttled_total{quota="consumer_byte_rate"}`)
	limit("anna", "producer_byte_rate", true)
	limit("bert", "consumer_byte_rate", true)
	anna.Expect("40 0001")
	bert.Expect("a free q0", "a held q0")
}

func TestUsersAndRightsHoldOnEveryNode(t *testing.T) {
	t.Parallel()
	c := bt.NewCluster(t, 3, authorizer, "super.users=User:root;User:ANONYMOUS")
	for _, n := range c.Nodes {
		maps.Copy(n.Settings, settings())
	}
	c.Start(t)
	first := on(t, c.Node(1).Broker).addUsers()
	first.acl("allow * all topic mqtt:d/%u/#")
	first.login("root").Publish(retained("d/bert", "x"), retained("d/anna", "x"))
	bert := first.connect(as("bert", persistent(v5, "id")), newSession).Subscribe("d/bert/will", 0)
	var annas []*bt.MQTT
	for _, n := range c.Nodes {
		f := on(t, n.Broker)
		anna := f.login("anna").Subscribe("#", 0)
		anna.Expect("d/anna x q0 retain")
		f.mayNotPublish(anna, "d/bert")
		f.connect(as("anna", packet.Connect{Version: v5, ClientID: []byte("id")}), newSession).Disconnect()
		f.connect(as("bert", withWill(clean(v5), "d/bert/will")), newSession).Close()
		bert.Expect("d/bert/will gone q0")
		annas = append(annas, anna)
	}
	first.conn.Request(bt.DeleteUserRequest("anna"), 0)
	for _, anna := range annas {
		first.disconnected(anna, "87")
	}
}
