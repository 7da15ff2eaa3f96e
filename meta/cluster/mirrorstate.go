package cluster

import (
	"fmt"
	"slices"
	"time"

	"millrace/engine/model"
)

// MirrorState is a stage in the life of a mirror topic. The numbers are stored.
type MirrorState uint8

// The states.
const (
	MirrorFollowing MirrorState = iota + 1
	MirrorStopped               // permanently; only a forced promotion or a deletion can follow
	MirrorSealed                // a promotion is doing its final check of the source
	MirrorPromoted
)

// String returns the name that users see.
func (s MirrorState) String() string {
	return [...]string{"unknown", "following", "stopped", "sealed", "promoted"}[s]
}

// MirrorTopicRef identifies a mirror topic and the version of its state that the proposer saw.
type MirrorTopicRef struct {
	ID      model.TopicID
	Version uint64  // TopicMirror.Version
	Ends    []int64 // for MirrorPromoted
}

// SetMirrorState changes the state of all its topics or of none. It has one outcome.
type SetMirrorState struct {
	State  MirrorState
	Reason string
	Time   time.Time
	Topics []MirrorTopicRef
	End    bool // Also end the mirror, which requires that no mirror topic is left.
}

func (c SetMirrorState) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

// run checks all topics before it changes any, since a transaction has no rollback.
func (c SetMirrorState) run(t *transaction) Outcome {
	promotes := c.State == MirrorPromoted
	named := map[model.TopicID]bool{}
	for _, ref := range c.Topics {
		topic := t.topicByID(ref.ID)
		switch {
		case topic == nil:
			return Outcome{ErrUnknownTopicID, fmt.Sprintf("the topic with id %s was deleted meanwhile", ref.ID)}
		case !topic.Mirroring() || topic.Mirror.Version != ref.Version || named[ref.ID]:
			return Outcome{ErrConflict, fmt.Sprintf("the state of topic %q changed meanwhile", topic.Name)}
		case !topic.Mirror.State.leadsTo(c.State) || (promotes && len(ref.Ends) != len(topic.Partitions)):
			return mirrorRefusal("topic %q is %s and cannot become %s", topic.Name, topic.Mirror.State, c.State)
		}
		named[ref.ID] = true
	}

	if c.End && t.next.Mirror != nil {
		for topic := range t.before.Topics {
			beingPromoted := promotes && named[topic.ID]
			if topic.Mirroring() && !beingPromoted {
				return Outcome{ErrConflict, fmt.Sprintf("topic %q became a mirror topic meanwhile", topic.Name)}
			}
		}
		t.editMirror().Ended = true
	}

	for _, ref := range c.Topics {
		changed, m := t.editMirrorTopic(t.topicByID(ref.ID))
		// EndEpoch is the first leader epoch in which nothing is copied, or 0 while the topic follows.
		if m.State == MirrorFollowing {
			m.EndEpoch = changed.raiseEpochs()
		} else if c.State == MirrorFollowing {
			m.EndEpoch = 0
		}

		m.State = c.State
		m.Reason = c.Reason
		m.Version = t.next.Version
		m.Changed = c.Time
		m.Ends = ref.Ends
		t.put(changed)
	}
	return Outcome{}
}

// leadsTo reports whether a topic may go from state s straight to next.
func (s MirrorState) leadsTo(next MirrorState) bool {
	switch s {
	case MirrorFollowing:
		return next == MirrorStopped || next == MirrorSealed
	case MirrorSealed:
		return next != MirrorSealed
	case MirrorStopped:
		return next == MirrorPromoted
	}
	return false
}

// raiseEpochs moves all partitions to one new leader epoch, which fences any copying in progress. t must be a private copy.
func (t *Topic) raiseEpochs() (epoch int32) {
	for _, p := range t.Partitions {
		epoch = max(epoch, p.LeaderEpoch+1)
	}

	t.Partitions = slices.Clone(t.Partitions)
	for i := range t.Partitions {
		t.Partitions[i].LeaderEpoch = epoch
		t.Partitions[i].PartitionEpoch++
	}
	return epoch
}

// haltMirror stops the mirror, so that a cluster restored for a drill does not resume copying from the source.
func (t *transaction) haltMirror() {
	stop := SetMirrorState{State: MirrorStopped, Reason: "this cluster is a drill of a restore"}
	for topic := range t.before.Topics {
		if topic.Mirroring() && topic.Mirror.State != MirrorStopped {
			stop.Topics = append(stop.Topics, MirrorTopicRef{ID: topic.ID, Version: topic.Mirror.Version})
		}
	}

	stop.run(t)
	t.editMirror().Ended = true
}

// endEmptyMirror ends the mirror if its last mirror topic has been deleted.
func (t *transaction) endEmptyMirror() {
	for topic := range t.before.Topics {
		if topic.Mirroring() && t.topicByID(topic.ID) != nil {
			return
		}
	}
	t.editMirror().Ended = true
}
