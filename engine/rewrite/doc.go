// Package rewrite writes the next generation of sealed segments. A Job has inputs, a first offset, a filter, patches and an output format,
// and a Rewriter copies the appends of any job in one loop (Rewriter.each):
//
//	                inputs                       From        Filter   patches           Format
//	compaction      all that may be compacted    -           keys     placeholders      as the inputs
//	compression     one, or two to extend        -           -        -                 chunks
//	repair          one                          -           -        donors' appends   as the input
//	cutting down    the first                    log start   -        -                 as the input
//
// The package never changes appends that are in a log: an Output takes effect when the store swaps it in. It has the number of the last
// input that it replaces and a higher generation, so the log can be found from the files alone, without a manifest. The store decides
// whether a job is void. Room is the one rule for the space that a job may take.
//
// Compaction and compression share only files with the store, so package worker can run them in a process of their own. They fail at
// damage for which they have no Patch. Repair and cutting down run in the broker, and read through Rewriter.Open: the store's scan goes
// on behind damage and missing files, records them, and uses the files that are open in its cache.
//
// # Invariants
//
//   - Records keep their offsets and their order, so the positions of consumers stay valid.
//   - Every append that is copied has been verified, and damage is never copied or left out: it gets a patch, or the job fails.
//   - An output ends at the same offset as the inputs that it replaces, if necessary with an empty append, because recovery reads
//     a segment's end offset from its file.
//   - An output counts as compacted only if it was filtered, if an input did, or if a patch lacks records that the input may have had.
//   - A job that fails leaves no new file. What it has added to an extended one lies beyond that segment's end.
//   - A record of an aborted transaction supersedes nothing, or a key would lose its last committed value.
//   - A tombstone that is the last committed record of its key stays until its delete horizon has passed and it lies below
//     Filter.TombstoneBound, so that readers and replicas see it (tombstones.go).
package rewrite
