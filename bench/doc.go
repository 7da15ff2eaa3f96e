// Package bench benchmarks any broker that speaks the Kafka protocol, as a black box. It creates topics, sends pre-encoded
// requests over raw connections, reads the records back with every checksum verified, and measures the resources that the
// broker's process uses meanwhile. docs/contributing/benchmarking.md describes the method.
//
// Run executes one of the Workloads. It deletes the topics that it created before it returns, even if it fails or its
// context is cancelled. Results carry their unit in their names; a GB is 1e9 bytes, and payload is counted in bytes of
// uncompressed v2 batches.
//
// The package knows a broker only by its address and process ID.
package bench
