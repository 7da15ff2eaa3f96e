package topics

import (
	"time"

	"millrace/engine/model"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/stored"
	"millrace/node/partition"
)

// growthBytesMin is the least growth of a partition between two calls of Observer.RetentionAdvancing. Above it, the call
// is made after every quarter of retention.bytes.
const growthBytesMin = 256 << 10

// Readers receives what the tails of a Catalog read.
type Readers interface {
	// Deliver offers encoded records to the readers at the feed's tail.
	Deliver(f *Feed, records []byte)
	// Overtake reports that retention deleted the records below start before the tail had read them.
	Overtake(f *Feed, start int64)
	// Truncate reports that the partition has lost its records from end on.
	Truncate(f *Feed, end int64)
}

// onAdvance is called when a tailed partition has new records. It reports whether the loop still tails the partition.
func (c *Catalog) onAdvance(id model.ShardID) bool {
	f := c.feeds[id]
	if f == nil || f.Live == 0 {
		return false
	}
	c.loop.Now = time.Now()
	f.Tail()
	return true
}

// Tails yields the position of each running tail.
func (c *Catalog) Tails(yield func(stored.Position) bool) {
	for _, f := range c.feeds {
		if f.Live > 0 && !yield(stored.Position{Shard: f.ID, Offset: f.Next, Epoch: f.Epoch}) {
			return
		}
	}
}

// Tail delivers the feed's new records to its live readers.
func (f *Feed) Tail() {
	c := f.catalog
	for pages := 0; f.Live > 0 && !f.waiting; pages++ {
		if pages == eventloop.TurnPagesMax {
			f.waiting = true
			c.loop.Post(f.resumeTail)
			return
		}
		p, ok := c.partitions.Tail(f.ID, f.Next, Isolation, c.tailPage.bytes)
		c.tailPage.set(p)
		if !ok {
			f.poll()
			continue
		}
		f.dispatch(&c.tailPage)
		if f.Next >= p.Limit {
			return
		}
	}
}

func (f *Feed) resumeTail() {
	f.waiting = false
	f.Tail()
}

// poll reads the next page with a long poll, for when it cannot be read at once on this node.
func (f *Feed) poll() {
	from := f.Next
	f.waiting = true
	f.read(from, true, nil, func(got partition.Page, err error) {
		if err == nil && f.Next == from && f.Live > 0 {
			var p Page
			p.set(got)
			f.dispatch(&p)
		}
		f.resumeTail()
	})
}

func (f *Feed) dispatch(p *Page) {
	f.Note(p.end, p.epoch)
	if p.end < p.from {
		f.truncate(p.end)
		return
	}
	if p.from < p.LogStart && f.Topic != nil {
		f.catalog.Readers.Overtake(f, p.LogStart)
	}
	f.catalog.Readers.Deliver(f, p.bytes)
	f.Next = p.Next
	f.noteGrowth(len(p.bytes))
}

// truncate forgets the offsets from end on, which the log has lost to an unclean election or a power failure.
func (f *Feed) truncate(end int64) {
	f.End, f.Next = end, min(f.Next, end)
	f.forgetSummaries()
	clear(f.catalog.pages.slots[:])
	f.catalog.Readers.Truncate(f, end)
}

func (f *Feed) noteGrowth(bytes int) {
	if f.Topic == nil || f.config.RetentionBytes < 0 || !f.config.CleanupDelete {
		return
	}
	f.grown += int64(bytes)
	if f.grown >= max(f.config.RetentionBytes/4, growthBytesMin) {
		f.grown = 0
		f.catalog.Observer.RetentionAdvancing()
	}
}
