// Package stored defines the data that the MQTT server keeps in the topic mqtt.sessions, and its encoding: the keys of
// that topic, positions in partitions, and the State of a session. docs/contributing/format.md describes the bytes.
//
// The package is pure. Its types name partitions by ID and refer to no live object, so the pure rules in packages offline
// and share work on them directly.
package stored
