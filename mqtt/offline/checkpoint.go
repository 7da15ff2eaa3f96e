package offline

import (
	"cmp"
	"slices"
	"strings"

	"millrace/mqtt/stored"
)

// tickBytesMax is how many bytes of mailboxes are saved in one tick, on average.
const tickBytesMax = 512 << 10

// checkpoint records how far the tails of the partitions have been read.
//
// A mailbox is saved only when it gets messages or falls behind. While it keeps up, its stored state is marked as
// Followed, which means that it is owed nothing more below the checkpoint. For that to be true, a checkpoint is written
// only after every mailbox that changed before the checkpoint was taken.
type checkpoint struct {
	tails  []stored.Position // The last checkpoint that was written.
	next   []stored.Position // The checkpoint that waits for mailboxes to be saved, or nil.
	before int               // How many mailboxes next waits for, or -1 if they have not been counted yet.
	debt   int               // The bytes of mailboxes that were saved and not yet paid off at tickBytesMax per tick.
}

// apply moves the positions of a Followed state up to the checkpoint, in place.
func (c *checkpoint) apply(positions []stored.Position) []stored.Position {
	for i, p := range positions {
		tail, ok := stored.Search(c.tails, p.Shard)
		if ok && cmp.Or(cmp.Compare(tail.Epoch, p.Epoch), cmp.Compare(tail.Offset, p.Offset)) > 0 {
			positions[i] = tail
		}
	}
	return positions
}

// advanceCheckpoint saves the changed mailboxes, spread over several ticks if they are many, and then writes the pending
// checkpoint. It then takes the next checkpoint if one is needed.
func (o *Office) advanceCheckpoint(now int64, due bool) {
	c := &o.checkpoint
	if c.next != nil {
		if c.before < 0 { // Counting a tick later includes the mailboxes that had just fallen behind the tails.
			c.before = o.unsaved.Len()
		}
		for ; c.before > 0; c.before-- {
			if c.debt > tickBytesMax || o.logs.Overloaded() {
				return
			}
			m := o.unsaved.Take(0)
			m.listed = false
			o.saveIfChanged(now, m)
		}
		o.effects.Write([]byte(stored.TailsKey), stored.EncodePositions(c.next), nil)
		c.tails, c.next = c.next, nil
	}
	if o.unsaved.Len() > 0 || len(o.open) > 0 && o.checkpointIsOutdated(due) {
		c.next, c.before = o.takeTails(), -1
	}
}

// Flush saves all changed mailboxes and writes a last checkpoint before the node stops. mayAdopt says whether mailboxes
// can be opened yet, as Tick would. done gets the outcome of the last write, and may run before Flush returns.
func (o *Office) Flush(now int64, mayAdopt bool, done func(committed bool, offset int64)) {
	if len(o.open) == 0 {
		done(true, -1)
		return
	}
	adopted := mayAdopt && o.adoptAll(now)
	var changed []*Mailbox
	for _, m := range o.open {
		if m.needsSave() {
			changed = append(changed, m)
		}
	}
	// Sorting makes the order of the writes deterministic.
	slices.SortFunc(changed, func(a, b *Mailbox) int { return strings.Compare(a.id, b.id) })
	for _, m := range changed {
		o.saveIfChanged(now, m)
	}
	c := &o.checkpoint
	c.next = nil
	if adopted { // Sessions that have not been examined yet still depend on the old checkpoint.
		c.tails = o.takeTails()
	}
	o.effects.Write([]byte(stored.TailsKey), stored.EncodePositions(c.tails), done)
}

// takeTails never returns nil, which in checkpoint.next would mean that no checkpoint is pending.
func (o *Office) takeTails() []stored.Position {
	tails := slices.AppendSeq([]stored.Position{}, o.logs.Tails)
	slices.SortFunc(tails, func(a, b stored.Position) int { return stored.CompareShards(a.Shard, b.Shard) })
	return tails
}

// checkpointIsOutdated reports whether a tail has moved, and either a checkpoint is due or the last one lies in the older
// half of the log, where retention may soon overtake it.
func (o *Office) checkpointIsOutdated(due bool) bool {
	for tail := range o.logs.Tails {
		if p, _ := stored.Search(o.checkpoint.tails, tail.Shard); p.Offset != tail.Offset {
			if e := o.logs.Extent(tail.Shard); due || p.Offset < (e.Start+e.End)/2 {
				return true
			}
		}
	}
	return false
}

func (o *Office) saveIfChanged(now int64, m *Mailbox) {
	if m.needsSave() {
		s, _ := o.table.Get(m.id)
		o.store(now, m.id, s)
	}
}

// saveMailbox returns the session's body with the mailbox's progress, which the caller is about to write. A mailbox with
// uncommitted copies stays listed, so that it is saved again once it can refer to them.
func (o *Office) saveMailbox(m *Mailbox, body []byte) []byte {
	m.followed = m.reader.CaughtUp()
	body, complete := m.encode(body, m.followed)
	m.changed = !complete
	if m.changed {
		m.list()
	}
	o.checkpoint.debt += len(body)
	return body
}
