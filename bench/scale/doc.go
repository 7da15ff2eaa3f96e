// Package scale measures how a broker's throughput and p99 change with its number of cores on this host, optionally next to
// another broker, and identifies the bottleneck of each run.
//
// A round starts each broker once for each number of cores, on a fresh data directory. The load is the same for all, so
// ratios are computed within a round: against the fewest cores, and against the other broker.
package scale
