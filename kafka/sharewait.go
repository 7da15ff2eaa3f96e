package kafka

import (
	"slices"

	"millrace/kafka/delivery"
	"millrace/netio"
)

// shareLoop is an event loop's state for share groups. It implements work.Loop.
type shareLoop struct {
	loop    *loop
	reader  delivery.Reader
	writer  *delivery.Writer // made on demand
	writing []*shareRequest  // Requests that wait for their acknowledgements to be written.
	written []*shareRequest
	free    []*shareRequest
}

type loopTask func()

// RunOnLoop implements netio.Task.
func (t loopTask) RunOnLoop(*netio.Loop) { t() }

// Post implements work.Loop.
func (s *shareLoop) Post(task func()) { s.loop.net.Post(loopTask(task)) }

// Later implements work.Loop.
func (s *shareLoop) Later(task func()) { s.loop.net.Defer(loopTask(task)) }

func (l *loop) shareWriter() *delivery.Writer {
	if l.shares.writer == nil {
		l.shares.writer = l.server.delivery.NewWriter(&l.shares, l.net, l.sharesWritten)
	}
	return l.shares.writer
}

// catchesUpShare lets a request wait for the cluster state, once.
func (l *loop) catchesUpShare(f *shareRequest) bool {
	if f.caughtUp || !l.server.partitionCatchUp.needed(f.e) {
		return false
	}
	f.caughtUp = true
	l.server.partitionCatchUp.then(func() { l.shares.Post(func() { l.attemptShare(f) }) })
	return true
}

// pollShare makes f wait until one of its partitions has records for it, or it times out.
func (l *loop) pollShare(f *shareRequest) {
	if f.e.waitsSince.IsZero() {
		l.server.metrics.FetchesWaited.Add(1)
	}
	until := f.deadline
	if l.server.node.Clustered() {
		until = min(until, l.now()+int64(roleRetry))
	}
	f.polls, f.e.waitsSince = true, l.server.o.Now()
	l.polls.Add(&f.wait, until, nil)
	l.armTimer()
	for i := range f.slots {
		s := &f.slots[i]
		if f.busy { // Records that it may not take would wake it endlessly.
			s.pass()
		} else if s.partition != nil {
			s.partition.Wait(&s.place, f.wake)
		}
	}
}

// post schedules a retry of f on its loop. It may be called from any goroutine.
func (f *shareRequest) post() {
	if !f.woken.Swap(true) {
		f.loop.net.Post(f)
	}
}

// RunOnLoop implements netio.Task.
func (f *shareRequest) RunOnLoop(*netio.Loop) {
	f.woken.Store(false)
	f.retry()
}

// retry ends f's long poll and attempts it again. It does nothing if f is nil or not polling.
func (f *shareRequest) retry() {
	if f == nil || !f.polls {
		return
	}
	l := f.loop
	f.polls = false
	l.polls.Remove(&f.wait)
	f.e.waited += l.server.o.Now().Sub(f.e.waitsSince)
	for i := range f.slots {
		if s := &f.slots[i]; s.partition != nil {
			s.partition.Leave(&s.place)
		}
	}
	f.e.conn.quota.During(func() { l.attemptShare(f) })
}

// shareDue is called at the deadline of a long poll or a write.
func (l *loop) shareDue(f *shareRequest) {
	if f.polls {
		f.retry()
		return
	}
	l.shares.writing = slices.DeleteFunc(l.shares.writing, func(other *shareRequest) bool { return other == f })
	f.durable(true)
	l.sendShare(f)
}

// concludeShare answers f, which takes no more records, once its acknowledgements are stored.
func (l *loop) concludeShare(f *shareRequest) {
	for i := range f.slots {
		f.slots[i].pass()
	}
	if len(f.fetch.Acquired) > 0 && f.session.Over() {
		f.session.ReleaseAll()
	}
	if f.durable(false) {
		l.sendShare(f)
		return
	}
	l.shares.writing = append(l.shares.writing, f)
	l.polls.Add(&f.wait, l.now()+int64(shareWriteTimeout), nil)
	l.armTimer()
}

// sharesWritten answers the requests whose acknowledgements are stored. An answer may start the next request of its connection.
func (l *loop) sharesWritten() {
	s := &l.shares
	s.writing = slices.DeleteFunc(s.writing, func(f *shareRequest) bool {
		stored := f.durable(false)
		if stored {
			s.written = append(s.written, f)
		}
		return stored
	})
	for _, f := range s.written {
		l.polls.Remove(&f.wait)
		l.sendShare(f)
	}
	clear(s.written)
	s.written = s.written[:0]
}

// endShareSessions ends the share sessions of a closed connection, which releases their records.
func (c *conn) endShareSessions() {
	for _, s := range c.shareSessions {
		s.End()
	}
	c.shareSessions = nil
	c.share.retry()
}
