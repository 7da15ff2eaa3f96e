// Package differential sends the same requests to millrace and to Apache Kafka, and compares the responses. MILLRACE_TEST_KAFKA
// is the HOST:PORT of a running Kafka, or "start" to start one, and a Kafka 3.9 for the versions that Kafka 4 has removed. Without it
// the tests skip.
package differential
