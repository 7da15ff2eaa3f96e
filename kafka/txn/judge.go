package txn

import "millrace/engine/model"

// Suspect is a transaction that has long been open in a partition.
type Suspect struct {
	Producer  Producer
	Partition model.ShardID
}

// Judge returns for each suspect the marker that ends it, without Partitions, or nil if the coordinator will end it normally. A
// transaction hangs when a log has lost its marker or the cluster state has lost its enrolment. If the producer's last decision
// was about that transaction, it gets the same decision. Otherwise it gets an abort that fences its epoch, so that no later
// part of it can commit alone. done is called once all changes that the verdicts depend on are applied.
func (c *Coordinator) Judge(suspects []Suspect, done func([]*Markers, Result)) {
	c.loadAll()
	verdicts := make([]*Markers, len(suspects))
	for i, s := range suspects {
		verdicts[i] = c.owners[s.Producer.ID].judge(s)
	}
	c.reply(func(r Result) { done(verdicts, r) }, Result{})
}

// judge returns the verdict for one suspect. e may be nil.
func (e *entry) judge(s Suspect) *Markers {
	fence := &Markers{Producer: Producer{s.Producer.ID, s.Producer.Epoch + 1}, Raises: true}
	if e == nil {
		return fence
	}
	_, listed := e.partitions[s.Partition]
	decided := e.Marker == s.Producer && !e.Raises || e.Marker == fence.Producer && e.Raises
	coverage := Coverage{Phase: e.Phase, Listed: listed, SameEpoch: e.Producer == s.Producer}
	switch {
	case !coverage.Hangs():
		return nil
	case e.Phase == Ongoing && coverage.SameEpoch && !decided:
		return nil // It hangs for now, but the producer may still enrol the partition, and aborting it would tear the transaction.
	case decided:
		return &Markers{Producer: e.Marker, Commit: e.Committed, Raises: e.Raises}
	}
	return fence
}
