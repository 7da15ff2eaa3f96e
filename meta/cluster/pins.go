package cluster

import (
	"fmt"
	"slices"

	"millrace/engine/model"
)

// pin records that an operator has chosen a partition's replicas. It also ends the filling of the brokers that gain or lose a
// replica, since filling would undo a balance by load, or refill a broker that is being removed.
func (t *transaction) pin(d *draft) {
	if t.next.Level < LevelHealing {
		return
	}

	d.Pinned = true
	for _, id := range slices.Concat(d.Adding(), d.Removing()) {
		if b := t.next.Broker(id); b != nil && b.Unfilled {
			t.editBroker(b.Session(), func(b *Broker) { b.Unfilled = false })
		}
	}
}

// Unpin lets self-healing move the partitions of a topic again. It needs LevelUnpin.
type Unpin struct {
	Topic model.TopicID
}

// AppendCommand implements Command.
func (c Unpin) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindUnpin, commandVersion)
	return append(dst, c.Topic[:]...)
}

func parseUnpin(r *reader) Unpin { return Unpin{Topic: r.ID()} }

func (c Unpin) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

func (c Unpin) run(t *transaction) Outcome {
	topic := t.topicByID(c.Topic)
	if topic == nil {
		return Outcome{ErrUnknownTopic, fmt.Sprintf("there is no topic with id %s", c.Topic)}
	}

	for i := range topic.Partitions {
		t.edit(model.ShardID{Topic: c.Topic, Partition: int32(i)}, func(d *draft) Outcome {
			d.Pinned = false
			return Outcome{}
		})
	}
	return Outcome{}
}
