package config

// mqttHeadBytesMax is what a PUBLISH takes beside name, properties and payload.
const mqttHeadBytesMax = 13

// mqttPacketBytesMax is the largest packet of the protocol.
const mqttPacketBytesMax = 1<<28 - 1

// The defaults of max.message.bytes and max.decompressed.message.bytes.
const (
	messageBytesDefault      = 1048588
	decompressedBytesDefault = 2147483639
)

// SizeLimit is a number of bytes, and the setting by which to raise it.
type SizeLimit struct {
	Bytes   int64
	Setting string
}

// DecodedLimit returns how large a batch for t may get when it is decompressed. Unless the broker has a limit of its
// own, what the topic takes uncompressed it also takes compressed, as far as the request queue could hold it.
func (b *Broker) DecodedLimit(t *Topic) SizeLimit {
	own := SizeLimit{b.ProduceDecodedBytesMax, "millrace.produce.decoded.bytes.max"}
	topic := SizeLimit{int64(t.MessageBytesMax), "max.message.bytes, which millrace.produce.decoded.bytes.max follows"}
	if n := int64(t.DecompressedMessageBytesMax); n > topic.Bytes && n < decompressedBytesDefault {
		const recordLengthBytes = 5
		topic = SizeLimit{n + recordLengthBytes, "max.decompressed.message.bytes, which millrace.produce.decoded.bytes.max follows"}
	}
	switch {
	case b.ProduceDecodedSet || topic.Bytes <= own.Bytes:
		return own
	case topic.Bytes > b.QueuedRequestBytesMax:
		return SizeLimit{b.QueuedRequestBytesMax, "queued.max.request.bytes"}
	}
	return topic
}

// MQTTPacketLimit returns the largest MQTT packet, given the highest max.message.bytes of any topic. Unless MQTT has a
// limit of its own, it follows a raised one as far as Kafka's requests do.
func (b *Broker) MQTTPacketLimit(messageBytesMax int) int {
	if b.MQTT.PacketBytesSet || messageBytesMax <= messageBytesDefault {
		return b.MQTT.PacketBytesMax
	}
	return max(b.MQTT.PacketBytesMax, min(messageBytesMax+mqttHeadBytesMax, b.RequestBytesMax, mqttPacketBytesMax))
}
