// Package rewrite rewrites sealed segments: so that each key keeps only its last record, or to compress them. It normally runs in its
// own process and shares only files and two pipes with the store, which sends a Job and receives Reports. It never changes
// appends that are in a log: an Output takes effect when the store swaps it in.
//
// It has a process of its own because a low-priority thread inside the broker stalls Go's scheduler and collector. The child
// inherits the directory's locks and dies with the broker. Its output has the number of the last segment that it replaces, the base
// offset of the first and a higher generation, so the log can be found from the files alone, without a manifest.
//
// # Invariants
//
//   - Records keep their offsets and their order, so the positions of consumers stay valid.
//   - An output ends at the same offset as the segments that it replaces, if necessary with an empty append, because recovery reads
//     a segment's end offset from its file.
//   - A record of an aborted transaction supersedes nothing, or a key would lose its last committed value.
//   - A tombstone that is the last committed record of its key stays until its delete horizon has passed and it lies below
//     Job.TombstoneBound, so that readers and replicas see it (tombstones.go).
package rewrite
