// Package mirror copies another Kafka-compatible cluster, the source, into this one at the same offsets, until a promotion
// turns the copies into ordinary topics. It is an ordinary client of the source. docs/migration.md lists the guarantees.
//
// Every node copies into the mirror partitions that it leads (copier.go), with a fetcher for each broker of the source and a
// cursor for each partition. No position is stored apart from the log end offset. Whenever a cursor cannot be sure that the
// source continues the log, it fetches the last records again and compares them.
//
// The controller syncs everything else in periodic rounds (controller.go): topics, configs, committed offsets, ACLs and quotas.
// A promotion (promote.go) runs there too, never concurrently with a round, so a stale offset cannot overwrite the final one.
//
// Either cluster may restart with an older state. So nothing is deleted, skipped or committed unless the source's log was just
// seen to continue the copy. Requests to the source time out only when they make no progress (traffic.go).
//
// This package never truncates a log or deletes a topic. A topic that cannot be continued is stopped, and the reason is
// recorded.
package mirror
