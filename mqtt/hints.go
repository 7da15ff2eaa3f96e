package mqtt

import (
	"fmt"

	"millrace/mqtt/packet"
)

var hints = map[packet.Reason]string{
	packet.TooLarge:      "it exceeds millrace.mqtt.packet.bytes.max, or its answer exceeds the client's Maximum Packet Size",
	packet.QuotaExceeded: "the message exceeds max.message.bytes of its Kafka topic, or too many messages are waiting to be appended",
	packet.InvalidName:   "in $kafka/TOPIC/KEY the topic must exist, and a compacted one needs a key",
}

// explain logs a refusal that the operator can remedy. An MQTT 3 client sees only a closed connection, and a publisher
// with QoS 0 sees nothing. name is nil if the packet has none or was not parsed.
func (c *conn) explain(reason packet.Reason, name []byte) {
	if hint, ok := hints[reason]; ok {
		c.loop.server.warn("MQTT packet refused: "+hint, "client_id", c.clientID, "remote", c.net.RemoteAddress(), "name", fmt.Sprintf("%.200s", string(name)))
	}
}
