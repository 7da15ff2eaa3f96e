package replica

import (
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// node is a host with its disk. It drives the rules as node/replication does.
type node struct {
	*process // nil while it is down
	w        *world
	id       int32
	log      *listLog
	backup   *listLog // or nil
	evidence int64    // the broker epoch for which the log is intact, 0 for none
	damaged  bool
	starts   byte
	lostIn   byte // the run in which it lost records, until the cluster state knows

	downUntil, pausedUntil, behindUntil time.Duration
}

// process is the state of a node that a kill destroys.
type process struct {
	session cluster.Session // without an epoch until it is registered
	image   *cluster.Image
	epoch   int32 // the leader epoch of its current role

	leader   *Leader
	pending  [nodesMax + 1]*pendingPull
	early    []pendingPull // pulls made under a state that this node has not reached
	proposed *cluster.ISRChange
	stopping bool

	follower   Follower
	pulls      uint64
	pullAt     time.Duration // when to pull next; never while a pull is outstanding
	cleaned    int64         // as in the last pull
	storing    func()        // completes the pending write
	repairs    int
	resignedAt uint64 // the version that applied its resignation
}

const never = time.Hour

type pendingPull struct {
	Pull
	from    cluster.Session
	version uint64 // of the follower's image
	answer  Answer
}

func (n *node) running() bool { return n.process != nil && n.w.now >= n.pausedUntil }
func (n *node) leads() bool   { return n.process != nil && n.leader != nil }

func (n *node) step() {
	w := n.w
	if n.process == nil && w.now >= n.downUntil && w.reachesRaft(n) {
		w.note("%d starts", n.id)
		n.process = &process{image: w.image(), epoch: -1}
		n.starts++
	}
	if !n.running() {
		return
	}
	if n.storing != nil {
		n.storing()
		n.storing = nil
	}
	n.catchUp()
	if n.session.Epoch == 0 && !n.register() {
		return
	}
	w.heartbeat(n)
	if n.damaged {
		n.repair()
	}
	if n.leader != nil {
		n.lead()
	} else {
		n.pull()
	}
	if n.stopping {
		n.stop()
	}
}

// catchUp applies the Raft log entry by entry, or skips to its end by a snapshot.
func (n *node) catchUp() {
	w := n.w
	for n.image.Version < w.image().Version && w.now >= n.behindUntil && w.reachesRaft(n) && !w.hiccup() {
		n.image = w.images[n.image.Version+1]
		if n.image != w.image() && w.oneIn(4) {
			n.image = w.restored()
		}
		if n.session.Epoch != 0 {
			n.assumeRole()
		}
	}
}

// retry paces a proposal that is repeated until its effect shows.
func (n *node) retry() bool { return n.w.oneIn(3) }

func (n *node) register() bool {
	b := n.image.Broker(n.id)
	if b.Incarnation[0] == n.starts {
		n.session, n.evidence = b.Session(), b.Epoch
		n.assumeRole()
		return true
	}
	if n.retry() {
		c := registration(n.id, n.starts)
		c.PreviousEpoch, c.Intact = b.Epoch, n.evidence == b.Epoch && !n.damaged
		if n.w.oneIn(2) {
			c.Intact, c.Except = !c.Intact, []model.ShardID{shard}
		}
		n.w.propose(n, c, nil)
	}
	return false
}

func (n *node) assumeRole() {
	w, p := n.w, partitionOf(n.image)
	if !n.image.Current(n.session) {
		w.fail("registration: an earlier process of %d displaced the running one", n.id)
	}
	if p.LeaderEpoch != n.epoch {
		n.epoch, n.leader, n.pullAt = p.LeaderEpoch, nil, 0
		n.follower.Cancel()
		clear(n.pending[:])
		if p.Leader == n.id {
			n.log.lead(n.epoch)
			w.checkNewLeader(n)
			n.leader = NewLeader(shard, n.log, n.log.end, lagMax, 0)
		} else {
			n.log.follow()
		}
	}
	if !slices.Contains(p.Replicas, n.id) {
		n.emptyLog()
	}
	if n.leader != nil {
		n.leader.Update(n.image, w.now)
		n.review()
	}
	early := n.early
	n.early = nil
	for _, s := range early {
		n.takePull(s)
	}
}

func (n *node) produce() {
	w := n.w
	r := &record{key: w.rng.IntN(keys), tombstone: w.compacted && w.oneIn(3), acksAll: w.oneIn(2), storedBy: 1 << n.id}
	if !r.acksAll || !n.leader.UnderMinISR() {
		n.log.submit(r)
	}
}

func (n *node) lead() {
	w := n.w
	if w.load > 0 && w.oneIn(w.load) {
		n.produce()
	}
	n.review()
	for _, s := range n.pending {
		if s != nil {
			n.serve(s)
		}
	}
}

func (n *node) review() {
	w := n.w
	if n.stopping {
		n.leader.Stop(w.now)
	}
	if !w.healed && w.oneIn(12*w.load) {
		n.log.race = n.produce
	}
	change := n.leader.Review(n.image, w.now)
	n.log.race = nil
	if change != nil && (change != n.proposed || w.oneIn(8)) {
		n.proposed = change
		w.propose(n, cluster.AlterISR{Changes: []cluster.ISRChange{*change}}, w.handoverCheck(n))
	}
	n.log.setTombstoneBound(n.leader.Marks().TombstoneBound)
	w.checkCommitted(n)
}

func (n *node) takePull(s pendingPull) {
	ok := false
	if n.leader != nil {
		s.answer, ok = n.leader.Pull(n.image, s.from, s.Pull, n.w.now)
	}
	if ok {
		if n.w.tracing {
			n.w.note("%d is pulled by %v: %+v", n.id, s.from, s.Pull)
		}
		n.pending[s.from.NodeID] = &s
		n.review()
	} else if s.version > n.image.Version {
		n.early = append(n.early, s)
	}
}

func (n *node) serve(s *pendingPull) {
	w, to, a := n.w, n.w.node(s.from.NodeID), s.answer
	a.Marks = n.leader.Marks()
	var records []*record
	if a.Kind == Records {
		records = n.log.between(s.Next, n.leader.ReadLimit())
		records = slices.Clone(records[:min(len(records), w.batch)])
		switch {
		case s.Next < n.log.start:
			records = nil // the follower asks again
		case len(records) > 0:
		case a.HighWatermark <= s.HighWatermark && a.LogStart <= s.LogStart && a.TombstoneBound == s.TombstoneBound:
			return
		default:
			a.Kind, s.Marks = Watermarks, a.Marks
		}
	}
	if a.Kind != Watermarks {
		n.pending[to.id] = nil
	}
	w.send(n, to, to, func() {
		if to.session == s.from { // a connection ends with its process
			to.receive(a, records)
		}
	})
}

// pull has no timeout, so a pull that the leader drops for good shows as a failure to converge.
func (n *node) pull() {
	if n.w.now < n.pullAt && n.cleaned == n.log.Cleaned() || n.damaged {
		return
	}
	p := partitionOf(n.image)
	if p.Leader == cluster.NoLeader || !slices.Contains(p.Replicas, n.id) {
		return
	}
	n.pulls, n.pullAt, n.cleaned = n.pulls+1, never, n.log.Cleaned()
	s := pendingPull{Pull: n.follower.Pull(n.log, n.pulls, n.epoch, n.log.lastEpoch()), from: n.session, version: n.image.Version}
	to := n.w.node(p.Leader)
	n.w.send(n, to, n, func() { to.takePull(s) })
}

func (n *node) redial() {
	if n.process != nil {
		n.pullAt = min(n.pullAt, n.w.now+3*tick)
	}
}

func (n *node) receive(a Answer, records []*record) {
	if !n.follower.Accept(a) {
		return
	}
	if n.w.tracing {
		n.w.note("%d accepts %+v %v", n.id, a, records)
	}
	switch a.Kind {
	case Watermarks:
		n.adopt(a.Marks)
		return
	case Records:
		n.storing = func() {
			for _, r := range records {
				if r.offset < n.log.end {
					n.w.fail("log matching: %v overlaps the log of %d", r, n.id)
				}
				r.storedBy |= 1 << n.id
				n.log.store(r)
			}
			n.adopt(a.Marks)
		}
	default:
		if offset, reset := Cut(n.log, a); reset {
			n.log.reset(offset)
		} else {
			n.log.truncate(offset)
		}
	}
	n.pullAt = 0
}

func (n *node) adopt(m Marks) {
	n.follower.Adopt(n.log, m)
	n.log.trim(m.LogStart)
	n.log.setTombstoneBound(m.TombstoneBound)
	n.log.matched = n.epoch
}

// repair empties a damaged log once its resignation has been applied here.
func (n *node) repair() {
	n.follower.Cancel()
	switch run, repairs, p := n.process, n.repairs, partitionOf(n.image); {
	case n.resignedAt == 0 && n.image.CanResign(p, n.id) && n.retry():
		c := cluster.ResignReplicas{Broker: n.session, IDs: []model.ShardID{shard}}
		n.w.propose(n, c, func(before *cluster.Image) {
			if run.repairs == repairs && n.w.succeeded(before, c) {
				run.resignedAt = n.w.image().Version
			}
		})
	case n.resignedAt == 0 || n.image.Version < n.resignedAt:
	case p.Eligible(n.id):
		n.resignedAt = 0
	case p.Leader != cluster.NoLeader:
		n.w.note("%d empties its damaged log", n.id)
		n.emptyLog()
	}
}

func (n *node) emptyLog() {
	n.log.reset(0)
	n.damaged, n.resignedAt, n.pullAt, n.follower = false, 0, 0, Follower{}
	n.repairs++
}

func (n *node) stop() {
	switch {
	case n.image.Broker(n.id).Stopped:
		n.kill()
	case (n.leader == nil || n.leader.Drained()) && n.retry():
		n.w.propose(n, cluster.FenceBrokers{Brokers: []cluster.Session{n.session}, Stopped: true}, n.w.handoverCheck(n))
	}
}
