package mqtt

import (
	"math"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/partition"
)

const (
	// isolation keeps the records of open and aborted transactions from subscribers.
	isolation = partition.ReadCommitted
	// locateTimeout is how long a new subscription waits for a partition without a leader.
	locateTimeout = 2 * time.Second
)

// feed is one partition as a loop sees it, on whichever node its leader is.
type feed struct {
	loop   *loop
	id     model.ShardID
	topic  *cluster.Topic // nil: deleted
	config *config.Topic
	open   bool // its keys are topic names

	start int64 // the log start offset, as of refreshExtent
	end   int64 // the highest high watermark seen
	epoch int32

	openAt int64    // where the oldest open transaction begins, as of findEnds; math.MaxInt64: none
	held   []func() // run when an open transaction no longer holds up the readers that have reached it

	// The tail runs while it has live cursors.
	live    int
	next    int64
	waiting bool  // for a call or the next turn
	grown   int64 // bytes since it last had the loop look for stalled clients

	appender  *appender
	summaries map[int64]*summary // by block
}

func (l *loop) feed(id model.ShardID) *feed {
	f := l.feeds[id]
	if f == nil {
		f = &feed{loop: l, id: id, epoch: -1}
		f.appender = newAppender(f, -1, true)
		f.describe()
		if f.topic != nil {
			l.feeds[id] = f
		}
	}
	return f
}

func (f *feed) describe() {
	topic, p := f.loop.image.Partition(f.id)
	f.topic, f.open = nil, false
	if p != nil {
		f.topic, f.config, f.open = topic, f.loop.settings.Topic(topic.Configs), isOpen(topic)
	}
}

// isTable reports whether the last record of each key counts as a retained message.
func (f *feed) isTable() bool { return f.open && f.config.CleanupCompact }

func (f *feed) at(offset int64) position { return position{f.id, offset, -1} }

func (f *feed) note(end int64, epoch int32) { f.end, f.epoch = max(f.end, end), max(f.epoch, epoch) }

// since returns where to start in a feed that a reader did not have at the given time.
func (f *feed) since(ms int64) position {
	ms -= claimSlack.Milliseconds()
	if f.topic.Created.UnixMilli() >= ms {
		return f.at(0)
	}
	return f.at(-ms)
}

// read gets a page from the leader. When done runs, as with locate and replay, the loop knows if the topic was deleted.
func (f *feed) read(offset int64, wait bool, cancelled *bool, done func(partition.Page, error)) {
	q := partition.ReadRequest{Shard: f.id, Offset: offset, Isolation: isolation, Wait: wait}
	f.loop.partitions.Read(q, cancelled, func(p partition.Page, err error) {
		f.loop.sync()
		done(p, err)
	})
}

// locate has the leader find a position in the feed.
func (f *feed) locate(p position, cancelled *bool, done func(partition.Location, error)) {
	f.loop.partitions.Locate(partition.Position(p), cancelled, func(at partition.Location, err error) {
		f.loop.sync()
		done(at, err)
	})
}

// replay is partition.Client.Replay.
func (f *feed) replay(from int64, cancelled *bool, visit func(*model.Record) bool, done func()) {
	f.loop.partitions.Replay(partition.Position(f.at(from)), cancelled, visit, func() {
		f.loop.sync()
		if !*cancelled {
			done()
		}
	})
}

// oneAttempt returns a flag for read or locate that cancels any repeat.
func oneAttempt() *bool { return new(true) }

// tail delivers new records to the live cursors.
func (f *feed) tail() {
	l := f.loop
	for pages := 0; f.live > 0 && !f.waiting; pages++ {
		if pages == turnPagesMax {
			f.waiting = true
			l.post(f.resume)
			return
		}
		p, ok := l.partitions.Tail(f.id, f.next, isolation, l.tailPage.bytes)
		l.tailPage.set(p)
		if !ok {
			f.poll()
		} else if f.dispatch(&l.tailPage); f.next >= p.Limit {
			return
		}
	}
}

func (f *feed) resume() {
	f.waiting = false
	f.tail()
}

func (f *feed) poll() {
	from := f.next
	f.waiting = true
	f.read(from, true, nil, func(got partition.Page, err error) {
		if err == nil && f.next == from && f.live > 0 {
			var p page
			p.set(got)
			f.dispatch(&p)
		}
		f.resume()
	})
}

func (f *feed) dispatch(p *page) {
	f.note(p.end, p.epoch)
	if p.end < p.from {
		f.truncate(p.end)
		return
	}
	if p.from < p.start && f.topic != nil {
		f.overtakeTail(p.start)
	}
	record := &f.loop.matcher.record
	for rest := p.bytes; nextRecord(&rest, record); {
		f.loop.route(f, record, nil)
	}
	f.next = p.next
	f.noteGrowth(len(p.bytes))
}

// truncate forgets the offsets from end on, which the log has lost to an unclean election or a power failure.
func (f *feed) truncate(end int64) {
	f.end, f.next = end, min(f.next, end)
	f.forgetSummaries()
	clear(f.loop.pages.slots[:])
	for r := range f.loop.allReaders {
		r.truncate(f, end)
	}
}

func (f *feed) sweep() {
	f.tail()
	f.appender.Trim()
}

// findEnds asks the leaders for the high watermarks, which cover every message acknowledged so far. For a partition that
// does not answer in time, the position is the current time.
func (l *loop) findEnds(feeds []*feed, done func([]position)) {
	ends, over := make([]position, len(feeds)), false
	all := &countdown{left: 1, then: func() {
		if !over {
			over = true
			done(ends)
		}
	}}
	for i, f := range feeds {
		if at, ok := l.partitions.TryEnd(f.id); ok {
			f.note(at.HighWatermark, at.LeaderEpoch)
			ends[i], f.openAt = f.at(at.HighWatermark), firstOpen(at)
			continue
		}
		ends[i] = f.at(-l.millis())
		all.left++
		f.locate(f.at(math.MaxInt64), &over, func(at partition.Location, err error) {
			if err == nil && !over {
				f.note(at.HighWatermark, at.LeaderEpoch)
				ends[i].Offset, f.openAt = at.HighWatermark, firstOpen(at)
			}
			all.done()
		})
	}
	if all.left > 1 {
		l.after(locateTimeout, all.then)
	}
	l.later(all.done)
}
