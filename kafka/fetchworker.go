package kafka

import (
	"slices"

	"millrace/engine"
	"millrace/kafka/fetchsession"
	"millrace/kafka/purgatory"
	"millrace/netio"
	"millrace/node/health"
	"millrace/node/work"
	"millrace/perf"
)

// fetchOnWorker hands f to a worker, to read from disk, compress, or encode a large response.
func (l *loop) fetchOnWorker(f *fetchRequest, class work.Class) {
	f.e.conn.fetching = true
	l.chargeReply(f, f.askedBytes(), f.e.conn.credit())
	l.handToWorker(f, class)
}

// handToWorker is fetchOnWorker for a response that is charged already.
func (l *loop) handToWorker(f *fetchRequest, class work.Class) {
	l.server.metrics.FetchesBlocking.Add(1)
	l.watchWorker(&f.wait, f.e.conn)
	f.queueFor(class)
}

// queueFor has a worker of the given class go on with f.
func (f *fetchRequest) queueFor(class work.Class) {
	f.recoding.queue(class)
	f.loop.server.node.Work.Run(class, func() {
		f.quota.During(func() { f.runOnWorker(class) })
	})
}

// workerWait is the owner of the timeout for a worker that reads the log. It is the connection rather than the request, because the
// loop must not touch a request that a worker has.
type workerWait conn

// watchWorker schedules workerLate for a time by which a stalled disk would have been detected.
func (l *loop) watchWorker(w *purgatory.Wait[*engine.Shard], c *conn) {
	w.Owner = (*workerWait)(c)
	l.polls.Add(w, l.now()+int64(l.server.node.Config.Cluster.StallMax()+roleRetry), nil)
	l.armTimer()
}

// workerLate closes the connection of a request that is probably stuck on a disk, since a worker cannot be interrupted.
func (l *loop) workerLate(w *purgatory.Wait[*engine.Shard], c *conn) {
	if slices.ContainsFunc(l.server.node.Health.Report().Disks, func(d health.DiskReport) bool { return d.ReadsStalled }) {
		c.net.Close("a read waits for a stalled data directory")
	} else {
		l.watchWorker(w, c)
	}
}

// askedBytes returns an upper bound of the record bytes in the response.
func (f *fetchRequest) askedBytes() int {
	total := 0
	for i := range f.slots {
		s := &f.slots[i]
		if s.hasRecords() {
			total += max(s.maxBytes, 0)
		}
		if total >= f.maxBytes {
			return f.maxBytes
		}
	}
	return total
}

// runOnWorker reads and encodes the response on a worker of the given class, or has it wait for room to decode its records in.
func (f *fetchRequest) runOnWorker(class work.Class) {
	if class == work.Replies { // The loop has planned it and found all bytes resident.
		f.encodeOnWorker() //path: encode: on a worker, for its size
		return
	}

	f.releaseSpans()
	if f.e.conn.dueForChunk() {
		if s := f.firstWithoutRoom(); s != nil {
			f.awaitChunk(s, class)
			return
		}
	}
	if _, needsRoom := f.plan(true /* block */); needsRoom && f.postponed != nil {
		f.awaitChunk(f.postponed, class)
		return
	}
	f.encodePlanned(class)
}

// encodePlanned encodes the response on a worker of the given class. If the records need another class, it hands the request on.
func (f *fetchRequest) encodePlanned(class work.Class) {
	next := f.encoderClass()
	if next == work.Ordinary || next == class || !f.recoding.until.IsZero() {
		f.encodeOnWorker()
		return
	}
	f.queueFor(next)
}

// encoderClass returns the class of worker that must encode the planned response. work.Ordinary means that an event loop can do it.
func (f *fetchRequest) encoderClass() work.Class {
	switch {
	case f.recoding.needed:
		return f.recoding.class()
	case f.planned-f.splicedBytes()-f.streamedBytes() > f.thresholds().LoopReplyMax:
		return work.Replies
	}
	return work.Ordinary
}

func (f *fetchRequest) encodeOnWorker() {
	s := f.loop.server
	c := s.encoders.Get().(*fetchEncoder)
	f.encode(c)
	s.encoders.Put(c)
	f.loop.net.Post(f)
}

// fetchWide hands all the work for a request with many partitions to a worker. Later requests on the connection wait, since it
// may change its session.
func (l *loop) fetchWide(f *fetchRequest, hurried bool) {
	f.e.conn.fetching = true
	f.e.conn.alone++
	l.server.metrics.FetchesBlocking.Add(1)
	l.watchWorker(&f.wait, f.e.conn)

	credit := f.e.conn.credit()
	l.server.node.Work.Run(work.Large, func() {
		f.quota.During(func() { f.runWide(hurried, credit) })
	})
}

// runWide builds the response on a worker, unless there is too little to send. It always posts f back to the loop, where a request
// that has too little becomes a long poll. With hurried, any amount is enough. credit is the connection's limit for the response.
func (f *fetchRequest) runWide(hurried bool, credit int) {
	d := fetchReader{server: f.loop.server, lookup: new(f.loop.server.node.Lookup())}
	if !f.opened {
		f.opened = true
		d.seen = make(map[fetchsession.Key]int, cap(f.slots))
		d.openSession(f)
	}
	if f.withoutTopics() {
		f.loop.net.Post(f)
		return
	}

	failed := d.resolve(f)
	_, needsDisk := f.plan(false /* block */)
	if !needsDisk && !hurried && !f.due(failed) {
		f.releaseSpans()
		f.loop.net.Post(f)
		return
	}

	f.loop.chargeReply(f, f.askedBytes(), credit)
	f.runOnWorker(work.Large) //path: encode: on a worker, for its width
}

// RunOnLoop sends the response that a worker or the turns of the loop have built, or makes f wait. It then resumes the requests and stalled fetches that have
// waited for the worker.
func (f *fetchRequest) RunOnLoop(*netio.Loop) {
	l := f.loop
	c := f.e.conn
	c.fetching = false
	// This cancels the timeout of watchWorker.
	l.polls.Remove(&f.wait)
	if f.wide {
		c.alone--
	}

	switch {
	case f.reply != nil || f.withoutTopics():
		l.sendFetch(f, f.reply)
	case c.net.Closed():
		l.abandonStalled([]*fetchRequest{f})
	case c.hurried || f.replans: // The connection was hurried while the worker ran, or the worker has waited in vain.
		f.replans = false
		l.attempt(f)
	default:
		l.poll(f)
	}

	c.pump()
	if len(c.stalled) > 0 {
		l.retryStalled()
		l.armTimer()
	}
}

// giveWayAt is called for each partition. It yields the CPU only for a wide request, which runs on a worker.
func (f *fetchRequest) giveWayAt(slot int) {
	if f.wide {
		perf.GiveWayAt(slot)
	}
}
