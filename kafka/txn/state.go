package txn

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"millrace/engine/model"
)

// Phase is the state of a transactional ID's latest transaction. Its values are stored and must not change.
type Phase uint8

// The phases, by Kafka's names.
const (
	Empty Phase = iota
	Ongoing
	PrepareCommit
	PrepareAbort
	CompleteCommit
	CompleteAbort
	phaseCount
)

// String returns the state as DescribeTransactions names it.
func (p Phase) String() string {
	return [...]string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort"}[p]
}

// Decided reports whether the outcome is decided but the markers are still being written.
func (p Phase) Decided() bool { return p == PrepareCommit || p == PrepareAbort }

// unfinished reports whether the transaction is open, or still lacks markers.
func (p Phase) unfinished() bool { return p == Ongoing || p.Decided() }

// Producer is a producer id at an epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// nobody is the producer of a request that names none.
var nobody = Producer{ID: -1, Epoch: -1}

// Record is the state of a transactional id, without its participants.
type Record struct {
	ID       string
	Producer Producer
	// Previous is the producer before the last epoch bump, if the client may have missed that bump. Otherwise its ID is -1.
	Previous Producer
	Timeout  int32 // milliseconds
	Phase    Phase
	// Forced says that the coordinator aborted the latest transaction: it timed out, or its producer was fenced.
	Forced bool

	// These fields describe the latest decision. They outlast its transaction, because Judge needs them.
	Marker    Producer // The producer in its markers. The ID is -1 before the first decision.
	Committed bool
	Raises    bool // Whether the epoch of Marker is one above the transaction's.

	Started int64 // When the latest transaction began, in Unix milliseconds, or -1 if none has since the last Init.
	Updated int64 // When the record last changed, in Unix milliseconds.
}

// State is a transactional id with the participants of its transaction.
type State struct {
	Record
	partitions map[model.ShardID]struct{}
	groups     map[string]struct{}
}

// Change replaces a transactional ID's record and adds participants. The participants of an earlier transaction are removed.
type Change struct {
	Record
	Partitions []model.ShardID
	Groups     []string
	Delete     bool // only the ID is set
}

// Apply applies a change, which must not be a deletion.
func (s *State) Apply(c *Change) {
	sameTransaction := s.Phase == Ongoing && c.Phase.unfinished()
	if !sameTransaction {
		s.partitions = nil
		s.groups = nil
	}

	s.Record = c.Record
	s.partitions = withKeys(s.partitions, c.Partitions)
	s.groups = withKeys(s.groups, c.Groups)
}

// withKeys adds keys to a set that may be nil, and returns the set.
func withKeys[K comparable](set map[K]struct{}, keys []K) map[K]struct{} {
	if set == nil && len(keys) > 0 {
		set = make(map[K]struct{}, len(keys))
	}
	for _, key := range keys {
		set[key] = struct{}{}
	}
	return set
}

// Whole returns the change that rebuilds this state from an empty one.
func (s *State) Whole() Change {
	return Change{Record: s.Record, Partitions: slices.SortedFunc(maps.Keys(s.partitions), compareShards), Groups: s.Groups()}
}

// Groups returns the groups of the transaction, in order.
func (s *State) Groups() []string { return slices.Sorted(maps.Keys(s.groups)) }

func compareShards(a, b model.ShardID) int {
	return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
}
