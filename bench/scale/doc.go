// Package scale measures how a broker's throughput and p99 grow with its cores on this host, beside another
// broker if there is one, and names what limited each run.
//
// A round starts each broker once for each number of cores, on a fresh data directory. The load is the same for
// all, so ratios are taken within a round: to the fewest cores, and to the other broker.
package scale
