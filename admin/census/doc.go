// Package census counts what both the admin API and the metrics report, so that the two agree: partitions by condition, lag, open
// transactions and the load of event loops. It reads only this node's state, and asks no other node.
package census
