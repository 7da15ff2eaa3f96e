// Package wire encodes the load generator's requests and parses the responses. Record batches and whole produce requests are
// encoded once and patched before each use, and every fetched batch is verified.
//
// It must cost little next to a broker, so nothing allocates per request once the buffers have grown. Versions are fixed at
// Produce 7 and Fetch 11, which are not flexible and which brokers have supported since Kafka 2.3.
package wire
