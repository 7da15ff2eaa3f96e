package limits

import (
	"fmt"
	"strings"
	"testing"

	"millrace/mqtt/packet"
	bt "millrace/test/brokertest"
)

func awaitLog(t *testing.T, b *bt.Broker, text string) {
	t.Helper()
	bt.Eventually(t, "the log says "+text, func() bool { return strings.Contains(b.Log(), text) })
}

// The queue is too small for the decompressed batch and a second copy of it, which a change of codec takes.
func TestRaisedMessageLimitHoldsForEveryCodec(t *testing.T) {
	bt.Long(t)
	b := bt.Start(t, map[string]string{"queued.max.request.bytes": "110000000"})
	c, value := bt.Dial(t, b.Addr), strings.Repeat("0123456789", 6_800_000)
	decoded := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "69000000", "compression.type": "uncompressed"})
	for codec := bt.Gzip; codec <= bt.Zstd; codec++ {
		c.MustProduce(decoded, 0, bt.BatchOf(value).Compressed(codec))
	}
	packed := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "69000000", "compression.type": "lz4"})
	c.MustProduce(packed, 0, bt.BatchOf(value).Compressed(bt.Zstd))
	for topic, offset := range map[bt.Topic]int64{decoded: 3, packed: 0} {
		if got := c.Records(topic, 0, offset); len(got) != 1 || string(got[0].Value) != value {
			t.Errorf("topic %s returns other records", topic.Name)
		}
	}
	r := c.Produce(decoded, 0, bt.BatchOf(value, value[:2_000_000]).Compressed(bt.Zstd).Encode())
	if r.ErrorCode != bt.ErrMessageTooLarge || !strings.Contains(*r.ErrorMessage, "69000000 decompressed bytes (max.message.bytes") {
		t.Errorf("beyond the limit: %+v", r)
	}
}

func TestSizeRefusalsNameTheirSetting(t *testing.T) {
	b := bt.Start(t, map[string]string{"millrace.produce.decoded.bytes.max": "1048576", "socket.request.max.bytes": "4000000"})
	c := bt.Dial(t, b.Addr)
	f := func(config string, limit int, codec int16, want string) {
		t.Helper()
		topic := b.NewTopic(t, 1, map[string]string{config: fmt.Sprint(limit)})
		r := c.Produce(topic, 0, bt.BatchOf(strings.Repeat("v", min(limit+1, 2<<20))).Compressed(codec).Encode())
		if r.ErrorMessage == nil || !strings.Contains(*r.ErrorMessage, want) {
			t.Errorf("%s=%d: code %d, and the message does not name %s", config, limit, r.ErrorCode, want)
		}
	}
	f("max.message.bytes", 3<<20, bt.Zstd, "(millrace.produce.decoded.bytes.max)")
	awaitLog(t, b, "(millrace.produce.decoded.bytes.max)")
	f("max.message.bytes", 1000, bt.None, "by max.message.bytes")
	f("max.decompressed.message.bytes", 1000, bt.Gzip, "by max.decompressed.message.bytes")
	c.SendFrame([]byte{0, 0x40, 0, 0})
	c.MustClose()
	awaitLog(t, b, `"limit":"socket.request.max.bytes"`)
}

func TestMQTTPacketsFollowATopicsLimit(t *testing.T) {
	b := bt.Start(t, map[string]string{"millrace.mqtt.listeners": "127.0.0.1:0"})
	topic := b.NewTopic(t, 1, map[string]string{"max.message.bytes": "3000000", "mqtt.topics": "large/#"})
	announced := string(packet.Properties(nil).WithNumber(packet.MaximumPacketSize, 3_000_013))
	connect := func(id string) (c *bt.MQTT, told bool) {
		c = bt.DialMQTT(t, b.MQTTAddr(t, "mqtt"), packet.V5).
			Send(bt.MQTTConnect(packet.Connect{Version: packet.V5, ClientID: []byte(id), CleanStart: true}))
		return c, strings.Contains(string(c.Next().Body), announced)
	}
	bt.Eventually(t, "CONNACK announces the limit", func() bool { _, told := connect("probe"); return told })
	subscriber, _ := connect("subscriber")
	subscriber.Subscribe("large/#", 0)
	publisher, _ := connect("publisher")
	payload := []byte(strings.Repeat("v", 2_900_000))
	publisher.Publish(packet.Publish{Name: []byte("large/one"), Payload: payload})
	bt.Want(t, "bytes delivered", len(subscriber.Next().Publish.Payload), len(payload))
	bt.Want(t, "bytes stored", len(bt.Dial(t, b.Addr).Records(topic, 0, 0)[0].Value), len(payload))
}
