package client

import (
	"bytes"
	"fmt"

	"millrace/mqtt/mapping"
	"millrace/mqtt/packet"
)

var hints = map[packet.Reason]string{
	packet.TooLarge: "it exceeds millrace.mqtt.packet.bytes.max " +
		"(unless set, that follows max.message.bytes up to socket.request.max.bytes), " +
		"or its answer exceeds the client's Maximum Packet Size",
	packet.QuotaExceeded: "the message exceeds max.message.bytes of its Kafka topic, or too many messages are waiting to be appended",
	packet.InvalidName:   "in $kafka/TOPIC/KEY the topic must exist, and a compacted one needs a key",
}

// explain logs a refusal that the operator can remedy, because an MQTT 3 client sees only a closed connection and a
// publisher with QoS 0 sees nothing. name is nil if the packet has no topic name or was not parsed.
func (c *Conn) explain(reason packet.Reason, name []byte) {
	if hint, ok := hints[reason]; ok {
		c.warnOfName("MQTT packet refused: "+hint, name)
	}
}

// connectRules has the rules behind the refusals of a first packet, other than those of packet.Connect.Parse.
var connectRules = map[packet.Reason]string{
	packet.Malformed:       "the length of a packet has at most four bytes",
	packet.ProtocolError:   "the first packet must be CONNECT; does the client speak another protocol, or need a ws:// listener?",
	packet.BadAuthMethod:   "an Authentication Method is not supported; use a password or a certificate",
	packet.InvalidClientID: "an empty client id needs MQTT 5, or MQTT 3.1.1 with a clean session",
	packet.TooLarge: "it must fit millrace.mqtt.packet.bytes.max, and 64 KiB where clients log in, " +
		"and its answer must fit the client's Maximum Packet Size",
}

// warnOfConnect logs the rule that a CONNECT has broken, if any, because most such clients see only a closed connection. The rule
// is part of the message, so that each has a rate limit of its own.
func (c *Conn) warnOfConnect(rule string) {
	if rule != "" {
		c.hub.loop.Warn("MQTT CONNECT refused: "+rule, "remote", c.net.RemoteAddress(), "client_id", fmt.Sprintf("%.200s", c.clientID))
	}
}

// isDiscarded reports whether a refused message or will is dropped silently, as in mosquitto. MQTT 3 can only refuse by
// closing the connection, and nobody could have received a name under $SYS or $share anyway.
func isDiscarded(v packet.Version, reason packet.Reason, name []byte) bool {
	if reason != packet.NotAuthorized || v >= packet.V5 {
		return false
	}
	return mapping.IsReserved(name) && !bytes.HasPrefix(name, []byte(mapping.KafkaPrefix))
}

func (c *Conn) warnOfDiscard(name []byte) {
	c.warnOfName("MQTT message discarded: names under $SYS and $share belong to the broker", name)
}

func (c *Conn) warnOfName(message string, name []byte) {
	c.hub.loop.Warn(message, "client_id", c.clientID, "remote", c.net.RemoteAddress(), "name", fmt.Sprintf("%.200s", string(name)))
}

// warnOfFilters logs refused subscriptions, because most clients ignore the reason codes in SUBACK.
func (c *Conn) warnOfFilters(wanted int) {
	l := c.hub.loop
	l.Warn("MQTT subscriptions refused: raise millrace.mqtt.filters.max, which limits their number and their size",
		"client_id", c.clientID, "subscriptions", wanted, "limit", l.Config.FiltersMax)
}
