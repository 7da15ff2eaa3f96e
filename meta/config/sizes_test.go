package config

import (
	"strings"
	"testing"
)

func TestSizeLimitsFollowKafkas(t *testing.T) {
	f := func(given string, decoded int64, setting string, packet int, queue int64) {
		t.Helper()
		settings := Settings{}
		for pair := range strings.FieldsSeq(given) {
			name, value, _ := strings.Cut(pair, "=")
			settings[name] = Setting{Value: value}
		}
		b, err := ParseBroker(settings)
		if err != nil {
			t.Fatal(err)
		}
		limit, gotPacket := b.DecodedLimit(b.Topic), b.MQTTPacketLimit(b.Topic.MessageBytesMax)
		if limit.Bytes != decoded || !strings.HasPrefix(limit.Setting, setting) || gotPacket != packet || b.QueuedRequestBytesMax != queue {
			t.Errorf("%s: decoded %v, packet %d, queue %d", given, limit, gotPacket, b.QueuedRequestBytesMax)
		}
	}
	const own = "millrace.produce.decoded.bytes.max"
	f("", 64<<20, own, 1<<20, 256<<20)
	f("message.max.bytes=1000", 64<<20, own, 1<<20, 256<<20)
	f("message.max.bytes=100000000", 100_000_000, "max.message.bytes", 100_000_013, 256<<20)
	f("message.max.bytes=100000000 "+own+"=67108864 millrace.mqtt.packet.bytes.max=1048576", 64<<20, own, 1<<20, 256<<20)
	f("max.decompressed.message.bytes=90000000", 90_000_005, "max.decompressed.message.bytes", 1<<20, 256<<20)
	f("message.max.bytes=2147483647", 256<<20, "queued.max.request.bytes", 100<<20, 256<<20)
	f("message.max.bytes=400000000 socket.request.max.bytes=400000000", 400_000_000, "max.message.bytes", 1<<28-1, 500_000_000)
	f("socket.request.max.bytes=400000000 queued.max.request.bytes=400000000", 64<<20, own, 1<<20, 400_000_000)
}
