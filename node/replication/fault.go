package replication

import (
	"errors"
	"log/slog"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/invariant"
	"millrace/meta/cluster"
)

// faultPause is how long a replica stays out after its fault has cleared, so that a nearly full disk does not make the ISR
// flap.
const faultPause = 3 * time.Second

// errNoRoom stops the copy of a reassignment before it takes the space that the directory's other partitions need.
var errNoRoom = errors.New("the disk is nearly full: add space, or cancel the reassignment")

// fault records why a replica has stopped replicating. A faulty replica first stops pulling, then resigns from the ISR and ELR,
// and finally, if it is damaged, is emptied and copied from the leader. The last eligible replica cannot resign and keeps
// serving what it can, as does a full leader whose followers have no room either.
type fault struct {
	err      error         // nil if there is no fault
	seen     time.Duration // when err was last observed
	resigned bool          // the replica's resignation is committed

	askedForRoom, peerHasRoom bool // see room.go
}

// isDamage reports whether a fault lies in the log's content, so that only a new copy ends it.
func isDamage(err error) bool {
	return errors.Is(err, engine.ErrCorrupt) || errors.Is(err, engine.ErrDiverged)
}

// checkFault looks for a fault, and takes a faulty replica's next step. It clears a fault that has passed. It does nothing while
// the log is being changed, or if there is no other replica to resign to or to copy.
func (p *partition) checkFault(image *cluster.Image) {
	r := p.r
	self := r.o.Session.NodeID
	if p.busy || len(p.state.Replicas) == 1 {
		return
	}

	// p.failure is the error with which the leader's last answer was applied.
	err := p.shard().Fault()
	if err == nil && errors.Is(p.failure, engine.ErrDiverged) {
		err = p.failure
	}
	eligible := p.state.Eligible(self)
	if err == nil && p.lacksRoom() {
		err = errNoRoom
	}

	if err == nil {
		if p.fault.err == errNoRoom && eligible { // It joined the ISR with its last pull, and producers now wait for it.
			p.fault = fault{}
		}
		if p.fault.err != nil && !r.Resigning(p.id) && r.now()-p.fault.seen > faultPause {
			p.fault = fault{}
		}
		return
	}

	if p.fault.err == nil {
		if err == errNoRoom {
			p.report(slog.LevelWarn, "new replica stops copying", "err", err)
		} else {
			p.report(slog.LevelWarn, "replica is faulty and leaves the ISR if another can lead", "err", err)
		}
		p.stopFollowing()
	}
	p.fault.err, p.fault.seen = err, r.now()
	p.fault.resigned = p.fault.resigned && !eligible

	damaged := isDamage(err)
	switch {
	case p.fault.resigned && damaged && p.state.Leader != cluster.NoLeader:
		p.recopy()
	case p.isFull() && p.leader != nil &&
		p.leader.CopiesBacklog(r.now()): //rule: a full leader stays until its backlog is copied; off: false
		// Its successor would discard the rest, and the full disk keeps that from growing.
	case p.staysFull(): //rule: a full leader stays if no replica has room; off: false
		p.askForRoom()
	case !p.fault.resigned && (damaged || eligible) && image.CanResign(&p.state, self):
		// proposeResignations sends the request, and sets p.fault.resigned once it is committed.
		r.locked(func() {
			r.resigning[p] = true
			r.anyResigning.Store(true)
		})
		r.propose.raise()
	}
}

// isNewCopy reports whether a reassignment adds this replica, and it has not caught up yet.
func (p *partition) isNewCopy() bool {
	self := p.r.o.Session.NodeID
	return p.state.Incoming(self) && !p.state.Eligible(self)
}

// lacksRoom reports whether this is a new copy that must wait for space.
func (p *partition) lacksRoom() bool {
	return p.isNewCopy() &&
		p.shard().Store().NearlyFull() //rule: a move stops before its disk is full; off: false
}

// Resigning reports whether this broker has asked to give up a replica and has no answer yet. Another broker may lead
// already: the disk fault behind the request can also keep this one from applying the outcome.
func (r *Replicator) Resigning(id model.ShardID) bool {
	if !r.anyResigning.Load() && r.evacuation.Load() == nil {
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.partition(id)
	return r.resigning[p] || r.yieldingLocked(p)
}

// recopy empties a damaged replica that has resigned, so that it copies its leader from the start.
func (p *partition) recopy() {
	if invariant.Enabled {
		mayLead := p.leader != nil || p.state.Eligible(p.r.o.Session.NodeID)
		invariant.Check(!mayLead, "%s is emptied while it may lead", p.id)
	}

	shard := p.shard()
	p.busy = true
	p.diskJob(func() error { return shard.Reset(0) }, func(err error) {
		if err == nil {
			p.r.Metrics.Resets.Add(1)
			p.report(slog.LevelWarn, "damaged replica copies its leader", "leader", p.state.Leader)
			p.fault = fault{}
		}
		p.finish(err)
	})
}
