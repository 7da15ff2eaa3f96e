// Package bench benchmarks any broker that speaks the Kafka protocol, as a black box. It creates topics, sends pre-encoded
// requests over raw connections, reads the records back with every checksum verified, and measures the resources that the
// broker's process uses meanwhile. docs/contributing/benchmarking.md describes the method.
//
// R1, R2 and the workload files of ReadFile use real clients instead, which several processes may share; Merge adds their results.
//
// Run executes one of the Workloads or a file. It deletes the topics that it created before it returns, even if it fails or its
// context is cancelled, unless other processes still use them. Results carry their unit in their names; a GB is 1e9 bytes. Payload is
// counted in bytes of uncompressed v2 batches, but for real clients in those of keys, values and headers, and for MQTT in those of the
// messages.
//
// The package knows a broker only by its address, its process ID and its metrics.
//
// # Terms
//
//   - A workload, such as P1, consists of parts. A part is one Settings, which is measured and reported by itself.
//   - A worker is a producer or a reader in a goroutine of its own. A gate tells a part's workers when the warm-up is over and when
//     to stop, and each counts its work in a tally.
//   - A saturated load sends as fast as the broker answers. A paced load has a fixed rate, which makes each request due at some time.
//
// # Files
//
// A file's prefix is its subject. The main files, which open with their invariants, are run.go, workload.go, client_raw.go,
// client_real.go, measure.go and report.go.
//
//   - run: the options, and the loop over the parts of a workload.
//   - workload: the list of workloads and their settings, and a file for each kind of load.
//   - client: what talks to the broker. client_raw sends pre-encoded requests, client_real drives franz-go, and client_admin
//     creates and deletes topics.
//   - measure: starting and stopping the clients, and reading counters, latencies and resource usage meanwhile.
//   - report: the result, its verdict and bottleneck, and merging the results of several processes.
package bench
