// Package engine stores shards. A shard is the log of one partition: append-only segment files of protocol-neutral
// records (docs/reference/format.md), watermarks, and state derived from the log (see stateKinds). The package knows no sockets and
// no wire protocol.
//
// Event loops append and read without waiting for the disk. Append lists the stages from Submit to the acknowledgement.
// Read uses an immutable list of segments and an in-memory index, and returns a Span: a lease on mapped bytes.
//
// After a crash, Open verifies the appends written since the last checkpoint and ends each log at the last intact one.
package engine
