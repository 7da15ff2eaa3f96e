// Package tier keeps the records of tiered topics in the object store, and reads them from there.
//
// A partition's leader uploads the records below the last stable offset, then commits the object through Raft, and only then
// evicts local segments. The committed state of a partition's objects is its "tier" (cluster.Tier). The engine's log start is
// the local one; Log puts the remote range in front of it, and is how every reader sees a partition. Retention of a tiered
// topic is applied here: the new log start is committed first, and objects are deleted once no manifest references them. On a disk
// that is filling up, leaders and followers alike evict uploaded records ahead of the local retention (see room.go).
//
// Each object has a sequence number, and a manifest that references earlier objects. The newest object is the "head", and all that it
// leads to is the "chain". A "run" is an entry of a manifest that stands for 256 objects.
//
// The store is a copy like any other, and package copies decides whether local records may go (see maygo.go). An upload proves its
// object and issues a receipt, which the other replicas copy (see receiptcopy.go). Before an eviction, the manifests that lead to the
// objects are read, and a listing must show the objects as unchanged; what has no receipt is read then. Only a filling disk does
// without that, while the store is down (see outage.go). The leader uploads a bad object again, with all after it.
//
// The cluster state may be older than the store. So an object beyond a partition's tier counts as a failed upload only if the
// local log has its records; otherwise it is adopted or left alone (see surplus.go).
//
// Appends never wait for the store, except that a replica whose log lacks records of the store must catch up before it leads;
// see Service.Prepare.
//
// # Rules
//
//   - A Log leases a span from the shard's engine.Reader or from a cache of decoded chunks. On a miss, a goroutine loads the chunk and
//     wakes the shard's watchers, so no loop or worker waits for the store.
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
