package cluster

import (
	"encoding/binary"
	"fmt"

	"millrace/internal/fields"
)

// Heal holds the decisions of self-healing; see controller.Healer. Its moves are ordinary reassignments that are marked as automatic.
// The result has an outcome for each of Lost, Filled and Moves, in that order.
type Heal struct {
	Lost   []Session // These have been down for long enough to have their replicas replaced.
	Filled []Session // These have their share of replicas.
	Moves  []HealingMove
	Rate   int64 // The throttle of the moves in bytes per second, or 0 for none.
}

// HealingMove starts or cancels an automatic reassignment.
type HealingMove struct {
	Reassignment
	PartitionEpoch int32 // The move is refused if the partition has changed since, so it never overrides an operator.
}

// AppendCommand implements Command.
func (c Heal) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindHeal, commandVersion)
	dst = appendList(dst, c.Lost, appendSession)
	dst = appendList(dst, c.Filled, appendSession)
	dst = appendList(dst, c.Moves, func(dst []byte, m HealingMove) []byte {
		dst = appendShard(dst, m.ID)
		dst = appendInts(dst, m.Replicas)
		return binary.AppendVarint(dst, int64(m.PartitionEpoch))
	})
	return binary.AppendVarint(dst, c.Rate)
}

// parseHeal reads what Heal.AppendCommand wrote. The numbers given to readList are the least encoded sizes of its elements.
func parseHeal(r *reader) Heal {
	move := func() HealingMove {
		return HealingMove{
			Reassignment:   r.reassignment(),
			PartitionEpoch: r.Int32(),
		}
	}
	c := Heal{
		Lost:   readList(r, 2, r.session),
		Filled: readList(r, 2, r.session),
		Moves:  readList(r, shardBytesMin, move),
		Rate:   r.Varint(),
	}
	if c.Rate < 0 {
		r.Fail(fmt.Errorf("rate %d", c.Rate))
	}
	return c
}

func (c Heal) apply(t *transaction) []byte {
	var outcomes []Outcome
	for _, s := range c.Lost {
		outcomes = append(outcomes, t.markLost(s))
	}
	for _, s := range c.Filled {
		outcomes = append(outcomes, t.editBroker(s, func(b *Broker) { b.Unfilled = false }))
	}
	for _, m := range c.Moves {
		outcomes = append(outcomes, t.edit(m.ID, func(d *draft) Outcome { return m.apply(d, c.Rate) }))
	}
	return appendOutcomes(nil, outcomes)
}

func (t *transaction) markLost(s Session) Outcome {
	if t.next.Live(s.NodeID) {
		return Outcome{ErrConflict, fmt.Sprintf("broker %d is back", s.NodeID)}
	}
	return t.editBroker(s, func(b *Broker) {
		b.Lost = true
		b.Unfilled = true // If it returns, it gets its share back.
	})
}

func (m HealingMove) apply(d *draft, rate int64) Outcome {
	if m.PartitionEpoch != d.PartitionEpoch { //rule: self-healing never overrides an operator; off: false
		return Outcome{ErrConflict, "the partition changed meanwhile"}
	}
	if o := d.reassign(m.Replicas, true /* keepFactor */, rate); o.Failed() {
		return o
	}

	d.transition.automatic = true
	d.transition.rate = rate
	return Outcome{}
}

// appendHealing writes the part of a snapshot that LevelHealing adds.
func appendHealing(dst []byte, i *Image) []byte {
	for _, b := range i.brokers {
		dst = fields.AppendBool(dst, b.Maintenance)
		dst = fields.AppendBool(dst, b.Lost)
		dst = fields.AppendBool(dst, b.Unfilled)
	}

	var pinned []int32
	for topic := range i.Topics {
		pinned = pinned[:0]
		for n := range topic.Partitions {
			if topic.Partitions[n].Pinned {
				pinned = append(pinned, int32(n))
			}
		}
		dst = appendInts(dst, pinned)
	}
	return dst
}

// healing reads what appendHealing wrote into an image that has its brokers and topics and is not yet published.
func (r *reader) healing(i *Image) {
	for _, b := range i.brokers {
		b.Maintenance = r.Bool()
		b.Lost = r.Bool()
		b.Unfilled = r.Bool()
	}

	for topic := range i.Topics {
		for _, n := range r.ints() {
			p := topic.Partition(n)
			if p == nil {
				r.Fail(fmt.Errorf("pin of unknown partition %s-%d", topic.Name, n))
				return
			}
			p.Pinned = true
		}
	}
}
