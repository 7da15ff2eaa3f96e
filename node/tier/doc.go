// Package tier keeps the records of tiered topics in the object store, and reads them from there.
//
// A partition's leader uploads the records below the last stable offset, then commits the object through Raft, and only then
// evicts local segments. The engine's log start is the local one; Log puts the remote range in front of it, and is how every reader sees
// a partition. Retention of a tiered topic is applied here: the new log start is committed first, and objects are deleted once no manifest
// references them. On a disk that is filling up, leaders and followers alike evict uploaded records ahead of the local retention.
//
// The store is a copy like any other, and copies.MayEvict decides whether local records may go. An upload proves its object and issues a
// receipt, which the other replicas copy; one that all have lost is made up for by a read. Before an eviction, the objects are verified.
// Only a filling disk does without that, in an outage. The leader uploads a bad object again, with all after it.
//
// The cluster state may be older than the store. So a surplus counts as a failed upload only if the local log has its records; otherwise
// it is adopted or left alone.
//
// Appends never wait for the store, except that a replica whose log lacks records of the store must catch up before it leads;
// see Service.Prepare.
//
// # Terms
//
// The glossary of ARCHITECTURE.md has tier, chunk, head, chain, run, receipt and set aside. These are the package's own:
//
//   - The manifest in an object's footer lists the partition's earlier objects, and the object itself.
//   - Records are pending until they are uploaded. To evict is to delete local records that the store has too.
//   - To verify offsets is to read the manifests that lead to them, and then to find their objects listed as their receipts say, or
//     else to read those.
//   - An object is lost if it is missing or damaged. It is bad if it is lost, or lacks records that the log has.
//   - In an outage the store does not answer, and has given no answer that an emptied store could give.
//   - A renewal replaces the chain, or its end, with new objects.
//   - A chain is foreign if it comes from another history than the log's.
//   - A tier has passed an object once its sequence is at least the object's. The objects that it has not passed are its surplus.
//   - An old copy is a log or a cluster state that was put back from an earlier time, and so may be older than the store.
//
// # Rules
//
//   - A Log leases a span from the shard's engine.Reader or from a cache of decoded chunks. On a miss, a goroutine loads the chunk and
//     wakes the shard's watchers, so no loop or worker waits for the store.
//   - The log and the store may hold an append in different forms, so only canonical forms show a divergence (forms.go).
//   - The eviction is committed too, before the shard's log start is raised.
//   - Objects are built in memory, two at a time, because a full disk must not stop the uploads that free it.
//   - An object is garbage if the committed sequence has passed it and no manifest leads to it. That holds however stale the sweeper's
//     image is.
//   - A cluster state that lacks a change of the store's newest backup writes nothing (node/backup/lineage.go).
package tier

import "errors"

// ErrLoading means that records are being loaded from the store, or that the store is failing. A reader treats it as "no bytes
// yet": the shard's watchers are woken when it should retry. It is returned unwrapped.
var ErrLoading = errors.New("the records are being loaded from the object store")

var (
	errNoStore = errors.New("this broker has no object store: start it with millrace.tier.url")
	// errOvertaken aborts work whose leader epoch has ended, or whose partition's tier has changed concurrently.
	errOvertaken = errors.New("the partition's leader or tier has changed")
)
