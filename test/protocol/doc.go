// Package protocol tests the Kafka protocol of a broker process, API by API. The cases are listed by id in
// test/behaviour.md; package brokertest says how to run them against another broker.
package protocol
