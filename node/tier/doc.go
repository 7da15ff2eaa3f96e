// Package tier keeps the records of tiered topics in the object store, and reads them from there.
//
// A partition's leader uploads what is below the last stable offset, then commits the object through Raft (cluster.Tier),
// and only then evicts local segments. The engine's log start is the local one; Log puts the remote range in front of it,
// and is how every reader sees a partition. Retention of a tiered topic is applied here: it commits the new log start first,
// and objects go when no manifest leads to them.
//
// The cluster state may be older than the store. So an object beyond a partition's tier counts as a failed upload only if the
// local log has its records; otherwise it is adopted, or left alone (surplus.go).
//
// Nothing that appends waits for the store. Only a leader whose log lacks what the store has does; see Service.Prepare.
package tier

import "errors"

// ErrLoading means that records are on their way from the store, or that the store is failing. A reader treats it as "no bytes
// yet": the shard's watchers are woken when another attempt is due. It is returned unwrapped.
var ErrLoading = errors.New("the records are being loaded from the object store")

var (
	errNoStore = errors.New("this broker has no object store: start it with millrace.tier.url")
	// errOvertaken ends work whose leader epoch has ended, or whose partition's tier has changed under it.
	errOvertaken = errors.New("the partition's leader or tier has changed")
)
