package kafka

import (
	"slices"
	"time"

	"millrace/access/acl"
	"millrace/engine/model"
	"millrace/kafka/delivery"
	"millrace/kafka/errcode"
	"millrace/meta/cluster"
	"millrace/node"
)

// ShareFetch, key 78, versions 1 and 2 (KIP-932; from v2 KIP-1206's acquire modes and KIP-1222's renewals).
// Its acknowledgements are applied first, as in ShareAcknowledge. While they are being written, it acquires and encodes records
// on the loop, or on a worker if they must be read from disk or decompressed, or it becomes a long poll. It is answered when
// both the write and the fetch are done.

// shareBusyWait caps the long poll of a member that must acknowledge records before it gets more. Its acknowledgements are
// queued behind the fetch on the same connection, but an immediate response would make the client spin.
const shareBusyWait = 20 * time.Millisecond

// shareFetch starts a ShareFetch request.
func (l *loop) shareFetch(e *exchange) { l.startShare(e, true) }

// wantsRecords is false for a request that only acknowledges, and for one whose records would reach nobody.
func (f *shareRequest) wantsRecords() bool {
	c := f.e.conn
	return f.fetch.Records > 0 && !f.session.Over() && !c.net.Closed() && !c.halfClosed && !c.draining
}

// attemptShare finishes f with the available records, hands it to a worker, or makes it wait.
func (l *loop) attemptShare(f *shareRequest) {
	c := f.e.conn
	if !f.wantsRecords() {
		l.concludeShare(f)
		return
	}
	stale := f.resolve(&l.lookup)
	if (stale || f.epoch == 0) && l.catchesUpShare(f) { // a new session must not see the state from before a reset
		return
	}
	switch hurried := f.failed || l.overdue(f); {
	case c.net.OutboundBytes() > l.server.node.Config.OutboundBytesMax: // The record locks would expire before the peer reads them.
		l.concludeShare(f)
	case !hurried && f.minBytes > 1 && !f.offered(&l.shares.reader):
		l.pollShare(f)
	default:
		f.limitReply()
		f.fetch.Consumer = c.consumer(nil /* rack */) // ShareFetch has no such field.
		l.tookShare(f, f.take(&l.shares.reader, delivery.OnLoop))
	}
}

func (l *loop) overdue(f *shareRequest) bool { return f.e.conn.hurried || l.now() >= f.deadline }

// tookShare continues after take. needs is the effort for another attempt, or delivery.OnLoop if none is needed.
func (l *loop) tookShare(f *shareRequest, needs delivery.Effort) {
	switch {
	case needs != delivery.OnLoop:
		l.shareOnWorker(f, needs)
	case len(f.fetch.Acquired) > 0 || f.failed || l.overdue(f) || !f.wantsRecords():
		l.concludeShare(f)
	case f.busy:
		f.deadline = min(f.deadline, l.now()+int64(shareBusyWait))
		l.pollShare(f)
	default:
		l.pollShare(f)
	}
}

// resolve finds the share-partitions of the session. It reports whether any got an error that a stale cluster state could
// explain.
func (f *shareRequest) resolve(lookup *node.Lookup) (stale bool) {
	f.failed = false
	for i := range f.slots {
		if s := &f.slots[i]; s.fetched {
			var p *delivery.Partition
			p, s.code, s.message = f.find(lookup, s)
			if p != s.partition {
				s.pass()
				s.partition, s.place = p, delivery.Place{}
			}
			f.failed, stale = f.failed || s.code != errcode.None, stale || mayBeStale(s.code)
		}
	}
	return stale
}

func (f *shareRequest) topicOf(s *shareSlot) node.TopicRef {
	return node.TopicRef{ID: s.id.Topic, ByID: true, Session: f.e.conn.session, Operation: acl.Read}
}

// find returns a slot's share-partition, or why it cannot be used here.
func (f *shareRequest) find(lookup *node.Lookup, s *shareSlot) (p *delivery.Partition, code int16, message string) {
	found, err := lookup.Partition(f.topicOf(s), s.id.Partition)
	if err == nil {
		_, err = found.State(-1)
	}
	if err == nil {
		p, err = f.session.Group.Partition(found)
	}
	code, message = shareError(err)
	return p, code, message
}

// offered reports whether the partitions have at least MinBytes available in total.
func (f *shareRequest) offered(r *delivery.Reader) bool {
	missing := min(f.minBytes, f.maxBytes)
	for i := 0; i < len(f.slots) && missing > 0; i++ {
		if s := &f.slots[i]; s.partition != nil {
			missing -= r.Offers(s.partition, &s.place, &f.fetch, missing)
		}
	}
	return missing <= 0
}

// limitReply caps the response by what an event loop may encode at once, the connection's credit, the memory budget and the
// quota.
func (f *shareRequest) limitReply() {
	c, s := f.e.conn, f.loop.server
	f.fetch.Budget = f
	f.fetch.Bytes = min(f.maxBytes, s.thresholds.LoopReplyMax, c.credit(), s.fetchRoom(c.net))
	if most, limited := c.quota.Burst(cluster.ConsumerByteRate); limited {
		f.fetch.Bytes = int(min(float64(f.fetch.Bytes), most))
	}
}

// take acquires records, starting at a different partition each time. If the first partition with records needs more effort,
// take returns that effort.
func (f *shareRequest) take(r *delivery.Reader, effort delivery.Effort) (needs delivery.Effort) {
	got, turn := &f.fetch, f.session.Turn()
	first := f.slotAfter(turn.Served)
	f.busy = turn.Busy(got.Member)
	lacksRoom := false
	for i := 0; i < len(f.slots) && !f.busy && got.Records > 0 && (got.Bytes > 0 || got.Size() == 0); i++ {
		s := &f.slots[(first+i)%len(f.slots)]
		if s.partition == nil {
			continue
		}
		s.batches.from, s.acquired.from = got.Size(), len(got.Acquired)
		err := r.Take(s.partition, &s.place, got, effort)
		s.batches.to, s.acquired.to = got.Size(), len(got.Acquired)
		switch {
		case s.acquired.from == 0 && s.acquired.to > 0:
			f.session.Served(s.partition, got)
			f.fitFirstBatch(s.partition)
		case err == delivery.ErrBusy:
			f.busy = true // Records from other partitions would keep the member busy forever.
		case err == delivery.ErrNoRoom:
			lacksRoom = true
		case err == delivery.ErrNeedsDisk && len(got.Acquired) == 0:
			return delivery.WithDisk
		case err == delivery.ErrNeedsCPU && len(got.Acquired) == 0:
			return delivery.WithCodec
		case err != nil && err != delivery.ErrNeedsDisk && err != delivery.ErrNeedsCPU:
			place := readPlace{topic: s.partition.Topic(), partition: s.id.Partition, offset: -1, shard: s.partition.Shard()}
			s.code, s.message, f.failed = f.loop.server.readFailed(place, err), "", true
		}
	}
	if lacksRoom && len(got.Acquired) == 0 && !f.busy {
		got.Insists = true
		return f.take(r, effort)
	}
	return delivery.OnLoop
}

// fitFirstBatch replaces the first records, which are those of p, by their outline if they exceed the limit and have no room.
func (f *shareRequest) fitFirstBatch(p *delivery.Partition) {
	s, got := f.loop.server, &f.fetch
	limit := got.Size() + got.Bytes
	if isOversize(got.Size(), limit) && !f.Admits(got.Size()) {
		f.e.outline = outlineBatch(s.node.Log(p.Shard()), got.Batches.B)
		got.ReleaseBatches()
	}
}

// Admits charges the first records to the budget for responses, unless it has done so, and reports whether they have room.
func (f *shareRequest) Admits(bytes int) bool {
	f.admitted = f.admitted || f.loop.server.chargeOversize(f.e, bytes)
	return f.admitted
}

// slotAfter returns the index of the first slot that sorts after a partition, which need not have a slot itself.
func (f *shareRequest) slotAfter(id model.ShardID) int {
	i, found := slices.BinarySearchFunc(f.slots, id, func(s shareSlot, id model.ShardID) int { return delivery.CompareIDs(s.id, id) })
	if found {
		i++
	}
	return i
}

func (l *loop) shareOnWorker(f *shareRequest, effort delivery.Effort) {
	q := f.e.conn.quota
	l.server.metrics.FetchesBlocking.Add(1)
	l.watchWorker(&f.wait, f.e.conn)
	l.server.node.Work.Run(effort.Class(), func() {
		var needs delivery.Effort
		q.During(func() {
			needs = f.take(&delivery.Reader{Pool: l.server.o.Pool, Thresholds: l.server.thresholds}, effort)
		})
		l.shares.Post(func() {
			l.polls.Remove(&f.wait)
			f.wait.Owner = f
			l.tookShare(f, needs)
		})
	})
}

// confineWait shortens a long poll so that it ends when the login expires.
func (f *shareRequest) confineWait(wait time.Duration) time.Duration {
	if expires := f.e.conn.session.Expires(); !expires.IsZero() {
		return min(wait, time.Until(expires))
	}
	return wait
}
