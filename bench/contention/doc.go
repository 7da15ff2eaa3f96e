// Command contention looks for what would keep millrace from using more cores than this host has. It builds the
// tree, runs it with a large GOMAXPROCS under many connections, and reports the CPU shares of the busiest goroutines
// and of the critical sections of each mutex. See docs/contributing/benchmarking.md.
//
// The runtime's mutex profile counts waits, which are rare on few cores, and not the time a lock is held. So the
// critical sections are found in the source, and a CPU sample belongs to a lock if its stack passes through one.
package main
