package control

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
	"millrace/netio/peer"
)

// A heartbeat is a frame with the broker epoch. The controller echoes it, or closes the link.

// heartbeatRetry is the first pause after a failed heartbeat, and the step of the backoff.
const heartbeatRetry = 20 * time.Millisecond

// lease is the period during which the controller will not fence this broker for missed heartbeats.
type lease struct {
	until   time.Duration
	grantor int32 // the controller that granted it, or NoLeader before the first heartbeat
}

// Leased reports whether the broker may trust its image about which partitions it leads. It reads the clock, so a process that
// was paused notices the expiry before it answers. Only acks=1 and the freshness of reads depend on it.
//
// The controller fences a broker immediately if its peer port refuses connections. If a firewall is the cause, that broker's
// own connections are refused too, so it gives up its lease early.
func (a *Agent) Leased() bool { return a.now() < a.lease.Load().until && !a.o.Raft.MajorityDown() }

// runHeartbeats sends heartbeats to whichever node leads Raft, and backs off while they fail.
func (a *Agent) runHeartbeats() {
	pause := heartbeatRetry
	for a.ctx.Err() == nil {
		ctx, cancel := a.untilLeadershipChanges()
		before := a.lease.Load()
		if leader, ok := a.o.Raft.Leader(); ok {
			err := a.heartbeatTo(ctx, leader)
			a.o.Logger.Debug("heartbeats interrupted", "controller", leader, "err", err)
		}

		leaderChanged := !sleep.For(ctx, pause)
		if leaderChanged || a.lease.Load() != before {
			pause = heartbeatRetry
		} else {
			pause = min(pause+heartbeatRetry, a.o.Config.HeartbeatInterval)
		}
		cancel()
	}
}

// heartbeatTo renews the lease with one controller until a heartbeat fails or ctx ends.
func (a *Agent) heartbeatTo(ctx context.Context, controller int32) error {
	var conn *peer.Conn // nil if this node is the controller
	if controller != a.o.Session.NodeID {
		dialing, cancel := context.WithTimeout(ctx, a.o.Config.SessionTimeout/2)
		defer cancel()
		var err error
		conn, err = a.o.Peers.DialNode(dialing, controller, a.o.Address(controller), peer.Control)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
	}

	// Only the first heartbeat is urgent, since the lease may be about to expire. Later ones can share a barrier.
	barrier := a.o.Raft.Barrier
	for {
		began := a.now()
		if err := a.heartbeat(ctx, conn, barrier); err != nil {
			return err
		}
		a.lease.Store(&lease{until: began + a.o.Config.SessionTimeout, grantor: controller})

		barrier = a.o.Raft.SharedBarrier
		if !sleep.For(ctx, began+a.o.Config.HeartbeatInterval-a.now()) {
			return ctx.Err()
		}
	}
}

// heartbeat sends one heartbeat. It passes a Raft barrier first: a broker that cannot apply the cluster state must not count as
// alive, and a deposed controller must not grant a lease.
func (a *Agent) heartbeat(ctx context.Context, conn *peer.Conn, barrier func(context.Context) error) error {
	deadline := time.Now().Add(a.o.Config.SessionTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if err := barrier(ctx); err != nil {
		return err
	}

	if a.o.Diskless != nil && a.o.Diskless() { //rule: a node without a disk for records is fenced; off: false
		return a.standAside(ctx)
	}
	a.ReportTraits(ctx)

	if conn == nil {
		return a.takeHeartbeat(a.o.Session)
	}
	frame := binary.AppendVarint(nil, a.o.Session.Epoch)
	if err := errors.Join(conn.SetReadDeadline(deadline), conn.Send(frame)); err != nil {
		return err
	}
	_, err := conn.Receive(nil)
	return err
}

// standAside takes the place of a heartbeat on a broker that can store no records. The broker is then fenced, and so leads no new
// partitions, but keeps its vote. It must not stay the controller, since clients could not reach its coordinators.
func (a *Agent) standAside(ctx context.Context) error {
	// The next controller may be diskless too, and the pause keeps the leadership from spinning between them.
	if !sleep.For(ctx, a.o.Config.HeartbeatInterval) {
		return ctx.Err()
	}
	return errors.Join(errors.New("all data directories have failed"), a.o.Raft.TransferLeadership(ctx))
}

// ReportTraits brings this broker's traits in the cluster state up to date. If that fails, the next heartbeat tries again.
func (a *Agent) ReportTraits(ctx context.Context) {
	registered := a.o.Client.Image().Broker(a.o.Session.NodeID)
	traits := a.o.Traits()
	if registered != nil && registered.Traits != traits {
		_, _ = a.o.Client.Operate(ctx, cluster.UpdateBroker{Broker: a.o.Session, Traits: traits})
	}
}

// serveHeartbeats is the controller's end of one broker's link.
func (a *Agent) serveHeartbeats(conn *peer.Conn) {
	session := cluster.Session{NodeID: conn.Remote().NodeID}
	for {
		frame, err := conn.Receive(nil)
		if err != nil {
			break
		}
		session.Epoch, _ = binary.Varint(frame)
		if err := a.takeHeartbeat(session); err != nil {
			return
		}
		if err := conn.Send(frame); err != nil {
			break
		}
	}

	// The link broke, perhaps because the broker's process has died.
	if t := a.term.Load(); t != nil {
		t.probe(session)
	}
}

// timeController keeps a Raft barrier pending while heartbeats are late. Raft tells a slow controller by its barriers, and a
// heartbeat that cannot even connect in time never gets to its own.
func (a *Agent) timeController() {
	config := a.o.Config
	for sleep.For(a.ctx, config.HeartbeatInterval/2) {
		renewed := a.lease.Load().until - config.SessionTimeout
		if a.now()-renewed > 2*config.HeartbeatInterval {
			ctx, cancel := context.WithTimeout(a.ctx, config.SessionTimeout)
			_ = a.o.Raft.Barrier(ctx)
			cancel()
		}
	}
}

// reportLease logs the loss of the lease and its return.
func (a *Agent) reportLease() {
	leased := true
	for sleep.For(a.ctx, a.o.Config.HeartbeatInterval) {
		if a.lease.Load().grantor == cluster.NoLeader {
			continue
		}

		was := leased
		leased = a.Leased()
		if was && !leased {
			a.o.Logger.Warn("no contact with a controller: partitions that another broker could lead answer NOT_LEADER_OR_FOLLOWER, " +
				"and clients are disconnected so that they ask another broker")
		} else if leased && !was {
			a.o.Logger.Info("contact with the controller is back")
		}
	}
}
