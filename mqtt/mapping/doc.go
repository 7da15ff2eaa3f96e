// Package mapping converts between MQTT messages and log records: topic names and keys, properties and headers, and the
// protocol data that only MQTT reads. docs/reference/mqtt.md describes the mapping as users see it. The package is pure.
package mapping
