package config

// mqttHeadBytesMax is the overhead of a PUBLISH packet beyond its topic name, properties and payload.
const mqttHeadBytesMax = 13

// mqttPacketBytesMax is the largest packet that MQTT allows.
const mqttPacketBytesMax = 1<<28 - 1

// The defaults of max.message.bytes and max.decompressed.message.bytes.
const (
	messageBytesDefault      = 1048588
	decompressedBytesDefault = 2147483639
)

// SizeLimit is a limit in bytes, with the name of the setting that raises it.
type SizeLimit struct {
	Bytes   int64
	Setting string
}

// DecodedLimit returns the largest decompressed size of a batch for t. Unless the broker sets its own limit, a batch that the
// topic would accept uncompressed is also accepted compressed, provided that it fits the request queue.
func (b *Broker) DecodedLimit(t *Topic) SizeLimit {
	own := SizeLimit{Bytes: b.ProduceDecodedBytesMax, Setting: "millrace.produce.decoded.bytes.max"}
	topic := SizeLimit{Bytes: int64(t.MessageBytesMax), Setting: "max.message.bytes, which millrace.produce.decoded.bytes.max follows"}
	if n := int64(t.DecompressedMessageBytesMax); n > topic.Bytes && n < decompressedBytesDefault {
		const recordLengthBytes = 5
		topic.Bytes = n + recordLengthBytes
		topic.Setting = "max.decompressed.message.bytes, which millrace.produce.decoded.bytes.max follows"
	}

	switch {
	case b.ProduceDecodedSet || topic.Bytes <= own.Bytes:
		return own
	case topic.Bytes > b.QueuedRequestBytesMax:
		return SizeLimit{Bytes: b.QueuedRequestBytesMax, Setting: "queued.max.request.bytes"}
	}
	return topic
}

// MQTTPacketLimit returns the largest MQTT packet, given the highest max.message.bytes of any topic. Unless the MQTT limit is
// set explicitly, it grows with a raised max.message.bytes, up to the largest Kafka request.
func (b *Broker) MQTTPacketLimit(messageBytesMax int) int {
	if b.MQTT.PacketBytesSet || messageBytesMax <= messageBytesDefault {
		return b.MQTT.PacketBytesMax
	}
	return max(b.MQTT.PacketBytesMax, min(messageBytesMax+mqttHeadBytesMax, b.RequestBytesMax, mqttPacketBytesMax))
}
