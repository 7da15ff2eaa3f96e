package mqtt

import (
	"bytes"
	"fmt"

	"millrace/mqtt/packet"
)

var hints = map[packet.Reason]string{
	packet.TooLarge:      "it exceeds millrace.mqtt.packet.bytes.max (unless set, that follows max.message.bytes up to socket.request.max.bytes), or its answer exceeds the client's Maximum Packet Size",
	packet.QuotaExceeded: "the message exceeds max.message.bytes of its Kafka topic, or too many messages are waiting to be appended",
	packet.InvalidName:   "in $kafka/TOPIC/KEY the topic must exist, and a compacted one needs a key",
}

// explain logs a refusal that the operator can remedy. An MQTT 3 client sees only a closed connection, and a publisher
// with QoS 0 sees nothing. name is nil if the packet has none or was not parsed.
func (s *Server) explain(c *conn, reason packet.Reason, name []byte) {
	if hint, ok := hints[reason]; ok {
		s.warn("MQTT packet refused: "+hint, "client_id", c.clientID, "remote", c.net.RemoteAddress(), "name", fmt.Sprintf("%.200s", string(name)))
	}
}

// isDiscarded reports whether a refused message or will is dropped without a word to the client, as in mosquitto. MQTT 3
// has no other refusal than a closed connection, and nobody could have received a name under $SYS or $share.
func isDiscarded(v packet.Version, reason packet.Reason, name []byte) bool {
	return reason == packet.NotAuthorized && v < packet.V5 && isReserved(name) && !bytes.HasPrefix(name, []byte(kafkaPrefix))
}

func (s *Server) warnOfDiscard(c *conn, name []byte) {
	s.warn("MQTT message discarded: names under $SYS and $share belong to the broker",
		"client_id", c.clientID, "remote", c.net.RemoteAddress(), "name", fmt.Sprintf("%.200s", string(name)))
}

// warnOfFilters logs a refusal that few clients show: most ignore the codes of SUBACK.
func (s *Server) warnOfFilters(clientID string, wanted int) {
	s.warn("MQTT subscriptions refused: raise millrace.mqtt.filters.max, which limits their number and their size",
		"client_id", clientID, "subscriptions", wanted, "limit", s.config.FiltersMax)
}
