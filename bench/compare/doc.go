// Package compare runs the workloads of package bench against two brokers in alternation, and tests whether the differences
// exceed noise. Run saves its Report as JSON after each broker start, so that an interrupted comparison can be resumed, and
// WritePage renders it as HTML.
//
// A round starts each broker once, A and then B, on a fresh data directory, and runs all workloads on new topics. A pair is
// the two brokers' figures from the same round and placement.
package compare
