package txn

import "millrace/engine/model"

// Suspect is a transaction that has long been open in a partition.
type Suspect struct {
	Producer  Producer
	Partition model.ShardID
	Started   int64 // The Result.Started that the partition has stored, or 0.
}

// Judge returns for each suspect the marker that ends it, without Partitions, or nil if the coordinator will end it normally. A
// transaction hangs when a log has lost its marker or the cluster state has lost its enrolment. If the producer's last decision
// was provably about that transaction, it gets the same decision, and otherwise an abort. If that decision was not even about its
// epoch, the abort fences the epoch, so that no later part of the transaction can commit alone.
// done is called once all changes that the verdicts depend on are applied.
func (c *Coordinator) Judge(suspects []Suspect, done func([]*Markers, Result)) {
	c.loadAll()
	verdicts := make([]*Markers, len(suspects))
	for i, s := range suspects {
		verdicts[i] = c.owners[s.Producer.ID].judge(s)
	}
	c.reply(func(r Result) { done(verdicts, r) }, Result{})
}

// judge returns the marker that ends a suspect, or nil to leave it open. e is nil if no transactional id has the suspect's producer ID.
func (e *entry) judge(s Suspect) *Markers {
	fence := &Markers{Producer: Producer{ID: s.Producer.ID, Epoch: s.Producer.Epoch + 1}, Raises: true}
	if e == nil {
		return fence
	}

	_, listed := e.partitions[s.Partition]
	sameStart := s.Started == 0 || s.Started == e.Started
	ongoing := e.Phase == Ongoing && e.Producer == s.Producer && sameStart
	decided := e.decidedFor(s.Producer)
	ending := e.Phase.Decided() && decided && sameStart

	switch {
	case listed && (ongoing || ending):
		return nil // The partition will get its marker.
	case ongoing && (!decided || s.Started != 0):
		return nil // It hangs for now, but the producer may still enrol the partition, and aborting it would tear the transaction.
	case decided:
		covered := e.covers(s) //rule: a verdict commits only what the decision covers; off: true
		return &Markers{Producer: e.Marker, Commit: e.Committed && covered, Raises: e.Raises}
	}
	return fence
}

// decidedFor reports whether the latest decision was about a transaction of p.
func (e *entry) decidedFor(p Producer) bool {
	if e.Raises {
		p.Epoch++
	}
	return e.Marker == p
}

// covers reports whether the latest decision, which was about the suspect's epoch, was provably about the suspect. An epoch has
// one transaction from KIP-890 on, and any number before.
func (e *entry) covers(s Suspect) bool {
	if s.Started == 0 {
		return e.Raises
	}
	return s.Started == e.decidedStarted
}
