package copies

// Store is what a node knows of the object store.
type Store struct {
	// Owned means that this node last saw the store belong to its cluster state. Vouched means that another node did, while this one has
	// not reached the store since its start.
	Owned, Vouched bool
	// Down means that the last probe got no answer.
	Down bool
	// MaybeEmptied means that the store has given an answer that an emptied one could give, and has not shown its contents since.
	MaybeEmptied bool
}

// Trusted reports whether the cluster state is known to be no older than the store. The receipts of an older one may name objects that
// were deleted long ago.
func (s Store) Trusted() bool { return s.Owned || s.Vouched }

// InOutage reports whether the store is away, with no sign that it has lost its objects.
func (s Store) InOutage() bool {
	if s.MaybeEmptied { //rule: silence does not end the doubt of an emptied store; off: false
		return false
	}
	return s.Down
}

// Failure says how a replica's verifications of the store's copy have failed since the last one that passed.
type Failure int

// The kinds of Failure.
const (
	NoFailure Failure = iota
	Unread            // The store could not be read.
	BadObject         // An object was missing or corrupt, or lacked records.
)

// Eviction is all that decides whether a replica may delete uploaded records, of which it may have the last local copy.
type Eviction struct {
	Store    Store
	Filling  bool // The disk needs the space.
	Failure  Failure
	Receipts Receipts
	// The records at [From, End) are to go. Users have deleted those below LogStart.
	LogStart, From, End int64
}

// Proof is what an eviction has to rest on.
type Proof int

// The kinds of Proof.
const (
	Keep           Proof = iota // Nothing suffices for now.
	ByVerification              // The store has to show its copy first.
	ByReceipts                  // Decision.Stored suffices, and the store is not asked.
)

// Decision is the result of MayEvict.
type Decision struct {
	Proof Proof
	// With ByReceipts, the records below End may go as far as MayGo allows it with the copy Stored. That leaves out the offsets of a Gap.
	Stored Verified
	End    int64
}

// MayEvict decides on an eviction. Its test holds docs/contributing/eviction.md to it.
func MayEvict(e Eviction) Decision {
	switch {
	case !e.Store.Trusted():
		return Decision{Proof: Keep}
	case e.Filling && e.Store.InOutage() && e.Failure != BadObject:
		// A log is evicted from its start, so the first offset without a receipt ends the eviction.
		return Decision{ByReceipts, e.Receipts.Verified(e.LogStart), e.Receipts.Reach(max(e.From, e.LogStart), e.End)}
	case e.Failure != NoFailure:
		return Decision{Proof: Keep}
	}
	return Decision{Proof: ByVerification}
}
