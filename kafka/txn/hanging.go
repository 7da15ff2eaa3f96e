package txn

// Coverage is what the coordinator knows about the producer of a transaction that is open in one partition. The zero value
// stands for a producer that the coordinator does not know.
type Coverage struct {
	Phase     Phase // The phase of the producer's current transaction at the coordinator.
	Listed    bool  // That transaction includes the partition.
	SameEpoch bool  // That transaction has the producer ID and epoch of the partition's records.
}

// Hangs reports whether the partition's transaction is hanging (KIP-664): the coordinator is not going to write a marker for it.
// The epoch does not matter once the outcome is decided, since ending a transaction may bump it.
//
// A transaction can also begin or end between reading the partition and asking the coordinator. Before acting on the result,
// the caller must therefore know that the partition had it open both before and after the coordinator answered.
func (c Coverage) Hangs() bool {
	willEnd := c.Phase.Decided() || (c.Phase == Ongoing && c.SameEpoch)
	return !c.Listed || !willEnd
}

// ParsePhase returns the phase for a state as DescribeTransactions names it, or Empty if there is no such phase. Apache Kafka's
// PrepareEpochFence counts as PrepareAbort.
func ParsePhase(state string) Phase {
	if state == "PrepareEpochFence" {
		return PrepareAbort
	}
	for p := range phaseCount {
		if p.String() == state {
			return p
		}
	}
	return Empty
}
