package partition

import (
	"errors"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/node/rpc"
	"millrace/node/tier"
	"millrace/node/work"
	"millrace/packed"
)

// pollTimeMax limits a long-polling read, so that its link is seen to be alive and a loss of leadership is noticed.
const pollTimeMax = 500 * time.Millisecond

// leader serves the calls for a subset of the partitions, on a loop of its own.
type leader struct {
	service  *Service
	serial   *work.Serial
	client   *Client
	fence    fence
	polls    map[model.ShardID][]poll
	sweeping bool // a sweep of the polls is due
}

type poll struct {
	request ReadRequest
	reply   func(Page, error)
}

func newLeader(s *Service) *leader {
	l := &leader{service: s, serial: work.NewSerial(), fence: fence{also: s.o.Fences}, polls: map[model.ShardID][]poll{}}
	l.client = s.NewClient(l.serial, nil, l.answerPolls)
	return l
}

func (l *leader) append(q AppendRequest, reply func(AppendResponse, error)) {
	if !l.fence.admits(q.Version, l.client.node.Image()) {
		reply(AppendResponse{}, rpc.ErrRetry)
		return
	}
	NewSubmission(l.client, reply).Submit(q, anyEpoch)
}

func (l *leader) locate(p Position, reply func(Location, error)) {
	switch shard := l.client.readable(p.Shard); {
	case shard == nil:
		reply(Location{}, rpc.ErrRetry)
	case p.Offset >= 0:
		reply(locateOffset(l.client.node.Log(shard), p), nil)
	default:
		log := l.client.node.Log(shard)
		reply := whileLeading(l, p.Shard, reply)
		job := func() {
			at, err := locateTime(l.service.ctx, log, -p.Offset)
			l.serial.Post(func() { reply(at, err) })
		}
		if log.Evicted() { // waiting for the object store must not occupy a worker
			l.service.jobs.Go(job)
		} else {
			l.service.run(work.Ordinary, job)
		}
	}
}

func (l *leader) read(q ReadRequest, reply func(Page, error)) {
	shard := l.client.readable(q.Shard)
	if shard == nil {
		reply(Page{}, rpc.ErrRetry)
		return
	}
	if q.Wait {
		shard.Watch(l.client.sink)
	}
	switch p, ok := l.client.tryRead(shard, q.Offset, q.Isolation, nil); {
	case !ok:
		reply := whileLeading(l, q.Shard, reply)
		l.service.run(work.Ordinary, func() { l.load(shard, q, work.Ordinary, reply) })
	case q.Wait && p.Next == q.Offset && q.Offset <= p.HighWatermark:
		l.park(poll{q, reply})
	default:
		reply(p, nil)
	}
}

// whileLeading wraps the reply to a call that goes to a worker. A read from a hung disk cannot be interrupted, so the caller is sent
// to the next leader without it. The result must be called on the leader's loop.
func whileLeading[R any](l *leader, id model.ShardID, reply func(R, error)) func(R, error) {
	once := func(r R, err error) {
		if first := reply; first != nil {
			reply = nil
			first(r, err)
		}
	}
	var review func()
	review = func() {
		switch {
		case reply == nil:
		case l.client.readable(id) == nil:
			once(*new(R), rpc.ErrRetry)
		default:
			work.After(l.serial, pollTimeMax, review)
		}
	}
	work.After(l.serial, pollTimeMax, review)
	return once
}

// load reads a page on a worker of the given class. It switches to a worker for CPU-heavy jobs if there is much to decompress, and lends
// its worker while it waits for room to decode a chunk in.
func (l *leader) load(shard *engine.Shard, q ReadRequest, class work.Class, reply func(Page, error)) {
	scan := Scan{From: q.Offset, Isolation: q.Isolation, Blocking: true, IfFull: engine.SkipIfFull}
	if class == work.Ordinary {
		scan.UnpackBytesMax = lightUnpackBytesMax
	}

	var reader Reader
	log := l.service.o.Node.Log(shard)
	p, err := reader.page(log, scan, nil)
	if errors.Is(err, engine.ErrNoRoom) {
		scan.IfFull = engine.TryIfFull
		l.service.o.Node.Work.Aside(class, func() { p, err = reader.page(log, scan, nil) })
	}

	if errors.Is(err, packed.ErrBudget) {
		l.service.run(work.Busy, func() { l.load(shard, q, work.Busy, reply) })
		return
	}
	// A call that waited on would keep its caller from reading other partitions.
	if errors.Is(err, tier.ErrLoading) || errors.Is(err, engine.ErrNoRoom) {
		err = rpc.ErrRetry
	} else if err != nil {
		p.Next, err = l.skipUnreadable(log, q, p, err)
	}
	l.serial.Post(func() { reply(p, err) })
}

// skipUnreadable returns the offset after the records that could not be read. While another replica may have them whole, it
// returns rpc.ErrRetry instead. It blocks.
func (l *leader) skipUnreadable(log tier.Log, q ReadRequest, p Page, cause error) (int64, error) {
	if !errors.Is(cause, engine.ErrOffsetOutOfRange) && !log.Shard.Gone() {
		if !log.Remote(p.Next) {
			log.Shard.Reader().Verify(p.Next)
		}
		if _, damaged := log.Shard.DamageAt(p.Next); damaged &&
			l.client.node.AwaitsRepair(log.Shard, p.Next) || //rule: subscribers wait for a whole replica; off: false
			l.client.replaceable(log.Shard) {
			return p.Next, rpc.ErrRetry
		}
		l.service.warnUnreadable(q, cause)
	}
	if next, err := log.NextGoodOffset(p.Next); err == nil && next > q.Offset {
		return min(next, p.Limit), nil
	}
	return p.Next, rpc.ErrRetry
}

func (l *leader) park(p poll) {
	p.request.Wait = false
	l.polls[p.request.Shard] = append(l.polls[p.request.Shard], p)
	if !l.sweeping {
		l.sweeping = true
		work.After(l.serial, pollTimeMax, l.sweep)
	}
}

func (l *leader) sweep() {
	l.sweeping = false
	for id := range l.polls {
		l.answerPolls(id)
	}
}

// answerPolls answers the parked reads of a partition, and reports whether there were any.
func (l *leader) answerPolls(id model.ShardID) bool {
	polls := l.polls[id]
	delete(l.polls, id)
	for _, p := range polls {
		l.read(p.request, p.reply)
	}
	return len(polls) > 0
}
