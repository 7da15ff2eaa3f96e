package mapping

import (
	"bytes"
	"encoding/binary"
	"strings"

	"millrace/mqtt/filter"
)

// KafkaPrefix begins the names $kafka/TOPIC/KEY, under which MQTT clients reach any Kafka topic.
const KafkaPrefix = "$kafka/"

// bridgeStates matches the names under which mosquitto's bridges report whether they are connected, using a retained
// message and a will.
const bridgeStates = "$SYS/broker/connection/+/state"

// IsReserved reports whether a topic name is under $SYS, $share or $kafka, and so is not an ordinary name.
func IsReserved(name []byte) bool {
	if name[0] != '$' || filter.Match(bridgeStates, name) {
		return false
	}
	first, _, _ := bytes.Cut(name, []byte("/"))
	return string(first) == "$SYS" || string(first) == "$share" || string(first) == "$kafka"
}

// KafkaTopic reports whether a filter begins with $kafka/, and if so returns the Kafka topic that it names.
func KafkaTopic(text string) (string, bool) {
	rest, ok := strings.CutPrefix(text, KafkaPrefix)
	topic, _, _ := strings.Cut(rest, "/")
	return topic, ok
}

// Murmur2 returns the hash by which Kafka's Java producer assigns keys to partitions.
func Murmur2(key []byte) uint32 {
	const m = 0x5BD1E995
	h := 0x9747B28C ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		k := binary.LittleEndian.Uint32(key) * m
		h = h*m ^ (k^k>>24)*m
	}
	for i, b := range key {
		h ^= uint32(b) << (8 * i)
	}
	if len(key) > 0 {
		h *= m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
