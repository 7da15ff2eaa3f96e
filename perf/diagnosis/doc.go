// Package diagnosis says what is wrong with a cluster, from its Health, and what limits it, from a Sample of what its nodes did for
// some seconds. It is pure.
//
// Counts, bytes and seconds in a sample are sums over the node's window, unless their comment says otherwise. Divided by
// Node.Seconds they are rates and utilizations. A figure that a node cannot measure is 0. Names are escaped as in the admin API.
package diagnosis
