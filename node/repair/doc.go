// Package repair replaces damaged records with intact copies: from the other replicas, from a damaged log that was set aside, or
// from the object store. The replica stays in sync meanwhile.
//
// Readers, replication, compaction and the scrubber find damage, and the engine lists it. One goroutine for each data directory
// works through that list, so a hung disk delays no other. engine/patch decides which copies are safe to use. A second
// goroutine removes the files that were set aside, once the log has their records again.
package repair
