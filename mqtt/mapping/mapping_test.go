package mapping

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/engine/model"
	"millrace/mqtt/packet"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

func TestStoredFormsAreStable(t *testing.T) {
	source := stored.At(model.ShardID{Topic: model.TopicID{0xAA}, Partition: 1}, 5)
	s := session.Record{
		Number: 1, Token: 3, Holder: session.Address{Node: 1, Epoch: 2, Loop: 3}, Expiry: 60, WillDelay: 5, KeepAlive: 30,
		Will: EncodeWill(&packet.Publish{Name: []byte("w"), QoS: 1}), Body: []byte{0xFF},
	}
	f := func(got []byte, want string) {
		t.Helper()
		if fmt.Sprintf("%x", got) != want {
			t.Errorf("got %x, want %s", got, want)
		}
	}
	f(s.Encode(), "000000000000000106020406780a3c0000000732000177000100ff")
	f((&Origin{QoS: 2, Publisher: 1, Serial: 2}).Append(nil), "0206000000000000000102")
	f((&Origin{QoS: 1, Source: source}).Append(nil), "020901aa000000000000000000000000000000020a01")
	f([]byte(StateMark), "021001")
	if read, _ := session.ParseRecord(s.Encode()); !reflect.DeepEqual(read, s) {
		t.Errorf("read back %+v", read)
	}
}

func TestNamesOfARecord(t *testing.T) {
	f := func(key []byte, wantPlain, wantViaKafka string) {
		t.Helper()
		var m Message
		m.Load(&model.Record{Key: key})
		plain := string(m.Name)
		m.NameViaKafka("t")
		if plain != wantPlain || string(m.Name) != wantViaKafka {
			t.Errorf("the key %q has the names %q and %q", key, plain, m.Name)
		}
	}
	f([]byte("a/b"), "a/b", "$kafka/t/a/b")
	f(nil, "", "$kafka/t")
	f([]byte{}, "", "$kafka/t/")
	f([]byte("a/#"), "", "$kafka/t")
	f([]byte("$SYS/x"), "", "$kafka/t/$SYS/x")
	f([]byte("$SYS/broker/connection/b/state"), "$SYS/broker/connection/b/state", "$kafka/t/$SYS/broker/connection/b/state")
}

func FuzzHeadersAndPropertiesRoundTrip(f *testing.F) {
	prefixes := []string{"", userPrefix, binaryPrefix, nullPrefix, userPrefix + binaryPrefix, binaryPrefix + userPrefix + nullPrefix}
	for _, prefix := range prefixes {
		for _, name := range []string{"", "a", "%41", "\xff", "kafka.x", "mqtt.topic", "mqtt.content-type"} {
			for _, value := range []string{"", "YQ==", "AP8=", "\x00"} {
				f.Add([]byte(prefix+name), []byte(value), value == "")
			}
		}
	}
	f.Fuzz(func(t *testing.T, name, value []byte, null bool) {
		var m Mapper
		toProperties := func(headers []byte) packet.Properties {
			return m.AppendProperties(nil, &Message{Record: &model.Record{Value: []byte("v"), Headers: headers}}, 0)
		}
		toHeaders := func(list packet.Properties) []byte {
			r := model.Record{Key: []byte("k"), Value: []byte("v")}
			m.SetHeaders(&r, &packet.Publish{Properties: list})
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
		if got := int(Murmur2([]byte(key)) % partitions); got != want {
			t.Errorf("%q: got %d, want %d", key, got, want)
		}
	}
}
