// Package mirror copies another Kafka-compatible cluster, the source, into this one at the same offsets, and ends that by
// promotion. It is an ordinary client of the source. docs/migration.md says what is promised.
//
// Every node copies into the mirror partitions that it leads (copier.go): a fetcher for each broker of the source, and a cursor
// for each partition. The log end is the only position. Whenever a cursor cannot be sure that it continues what is in the log, it
// fetches the last records again and compares them.
//
// The controller does the rest in rounds (controller.go): topics, configs, committed offsets, ACLs and quotas. A promotion
// (promote.go) runs there too, in turn with the rounds, so no older copy of an offset can follow its last one.
//
// Either side may come back with an older state. So nothing is deleted, skipped or committed for a source whose log was not just seen
// to continue the copy, and the timeouts of requests to it measure progress (traffic.go).
//
// Nothing here truncates a log or deletes a topic. What cannot be continued is stopped, with the reason.
package mirror
