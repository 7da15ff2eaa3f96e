package mqtt

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
)

func sampleState(f *feed, filter string) *state {
	return &state{savedAt: 1_800_000_000_000, lastID: 7, positions: []position{{f.id, 1_000_000, 3}}, subscriptions: []*subscription{newSubscription(filter, 1, 0)}}
}

func TestStoredFormsAreStable(t *testing.T) {
	f := &feed{id: model.ShardID{Topic: model.TopicID{0xAA}, Partition: 1}}
	s := sampleState(f, "a/#")
	s.subscriptions[0].since, s.subscriptions[0].owed = []position{f.at(9)}, new(owedRetained)
	s.deliveries, s.received = []delivery{{feed: f, offset: 5, id: 7, qos: 2, flags: flagReleased}}, map[uint16]session.Receipt{4: {Hash: 1, Serial: 2, Since: 3}}
	stored := session.Record{Number: 1, Token: 3, Holder: address{Node: 1, Epoch: 2, Loop: 3}, Expiry: 60, WillDelay: 5, KeepAlive: 30,
		Will: encodeWill(&packet.Publish{Name: []byte("w"), QoS: 1}), Body: s.encode()}
	got := fmt.Sprintf("%x %x %x", stored.Encode(), (&origin{qos: 2, publisher: 1, serial: 2}).append(nil), (&origin{qos: 1, source: f.at(5)}).append(nil))
	const want = "000000000000000106020406780a3c0000000732000177000100" +
		"80c0e285e3680e000101aa0000000000000000000000000000000280897a060103612f2301000101000212010100020a010e0204010804060000000000000001" +
		" 0206000000000000000102 020901aa000000000000000000000000000000020a01"
	if got != want {
		t.Errorf("got %s", got)
	}
	read, _ := session.ParseRecord(stored.Encode())
	again, err := (&loop{feeds: map[model.ShardID]*feed{f.id: f}}).parseState(read.Body)
	if err != nil || !reflect.DeepEqual(read, stored) || !reflect.DeepEqual(again, s) {
		t.Errorf("read back %+v, %+v: %v", read, again, err)
	}
}

func TestStoredReceiptNamesItsPartition(t *testing.T) {
	s := &state{received: map[uint16]session.Receipt{4: {Since: 3, Partition: partitionTag(model.ShardID{Topic: model.TopicID{0x80}, Partition: 1})}}}
	again, err := new(loop).parseState(s.encode())
	if got := fmt.Sprintf("%x", s.encode()); got != "0000000000000188809080808080804000060000000000000000" || !reflect.DeepEqual(again, s) {
		t.Errorf("read %s back as %+v: %v", got, again, err)
	}
}

func TestStoredSubscriptionNamesItsNextRetainedMessage(t *testing.T) {
	s := &state{subscriptions: []*subscription{newSubscription("#", 1, 0)}}
	s.subscriptions[0].owed = &owedRetained{from: "a"}
	again, err := new(loop).parseState(s.encode())
	if got := fmt.Sprintf("%x", s.encode()); got != "000000000101230100020161000000" || !reflect.DeepEqual(again, s) {
		t.Errorf("read %s back as %+v: %v", got, again, err)
	}
}

func TestOfflineSessionTakesUnder200Bytes(t *testing.T) {
	const count = 100_000
	f, sessions := &feed{id: model.ShardID{Topic: model.TopicID{1}}}, new(session.NewTable(tableBuckets))
	for i := range count {
		id := fmt.Sprintf("device-%013d", i)
		sessions.Put(id, (&session.Record{Expiry: session.NeverExpires, Body: sampleState(f, "cmd/"+id+"/#").encode()}).Encode())
	}
	// A bucket adds two lengths to each entry, and an eighth of spare room. The time of leaving would take five bytes more.
	if size := (sessions.Bytes() + (8+5)*count) * 9 / 8; sessions.Offline() != count || size > 200*count {
		t.Errorf("%d sessions in %d bytes", sessions.Offline(), size)
	}
	l, c := &loop{server: new(Server)}, new(census)
	c.meter.topics, c.meter.openRecords = map[model.TopicID]*topicExtent{f.id.Topic: {partitions: []extent{{0, 1_000_003}}, open: true}}, 1_000_003
	if n := testing.AllocsPerRun(10, func() { c.tick(l, sessions) }); n > 0 {
		t.Errorf("a tick of the census allocates %v times", n)
	}
	for c.bucket > 0 {
		c.tick(l, sessions)
	}
	if got := l.server.Metrics().Offline; got != (OfflineBacklog{Subscriptions: count, Lag: 3 * count, LagMax: 3}) {
		t.Errorf("the census found %+v", got)
	}
}

func FuzzHeadersAndPropertiesRoundTrip(f *testing.F) {
	for _, prefix := range []string{"", userPrefix, binaryPrefix, nullPrefix, userPrefix + binaryPrefix, binaryPrefix + userPrefix + nullPrefix} {
		for _, name := range []string{"", "a", "%41", "\xff", "kafka.x", "mqtt.topic", "mqtt.content-type"} {
			for _, value := range []string{"", "YQ==", "AP8=", "\x00"} {
				f.Add([]byte(prefix+name), []byte(value), value == "")
			}
		}
	}
	f.Fuzz(func(t *testing.T, name, value []byte, null bool) {
		var m mapper
		toProperties := func(headers []byte) packet.Properties {
			return m.appendProperties(nil, &message{Record: &model.Record{Value: []byte("v"), Headers: headers}})
		}
		toHeaders := func(list packet.Properties) []byte {
			r := model.Record{Key: []byte("k"), Value: []byte("v")}
			m.setHeaders(&r, &packet.Publish{Properties: list})
			return r.Headers
		}
		if len(name) > 50 || len(value) > 40_000 {
			return
		}
		if null {
			value = nil
		}
		m.add("", name, value)
		headers := append([]byte{2}, m.list...)
		if id := meaning(&model.Header{Name: name, Value: value}); id < meansRetain && id != packet.MessageExpiry {
			if back := toHeaders(toProperties(headers)); !bytes.Equal(back, headers) {
				t.Errorf("headers %q came back as %q", headers, back)
			}
		}
		if list := packet.Properties(nil).WithUser(name, value); packet.IsText(name) && packet.IsText(value) {
			if back := toProperties(toHeaders(list)); !bytes.Equal(back, list) {
				t.Errorf("properties %q came back as %q", list, back)
			}
		}
	})
}

func TestPartitionIsThatOfKafkaProducers(t *testing.T) {
	const partitions = 1 << 20
	for key := "ü"; len(key) < 12; key += "\xf1" {
		want := kgo.StickyKeyPartitioner(nil).ForTopic("t").Partition(kgo.KeyStringRecord(key, ""), partitions)
		if got := int(murmur2([]byte(key)) % partitions); got != want {
			t.Errorf("%q: got %d, want %d", key, got, want)
		}
	}
}
