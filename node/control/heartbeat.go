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

const heartbeatRetry = 20 * time.Millisecond

// lease is the period during which the controller will not fence this broker for missed heartbeats.
type lease struct {
	until   time.Duration
	grantor int32
}

// Leased reports whether the broker may trust its image about which partitions it leads. It reads the clock, so a process that
// was paused notices the expiry before it answers. Only acks=1 and the freshness of reads depend on it.
//
// The controller fences a broker immediately if its peer port refuses connections. If a firewall is the cause, that broker's
// own connections are refused too, so it gives up its lease early.
func (a *Agent) Leased() bool { return a.now() < a.lease.Load().until && !a.o.Raft.MajorityDown() }

func (a *Agent) runHeartbeats() {
	for pause := heartbeatRetry; a.ctx.Err() == nil; {
		ctx, cancel := a.untilLeadershipChanges()
		before := a.lease.Load()
		if leader, ok := a.o.Raft.Leader(); ok {
			a.o.Logger.Debug("heartbeats interrupted", "controller", leader, "err", a.heartbeatTo(ctx, leader))
		}
		if !sleep.For(ctx, pause) || a.lease.Load() != before {
			pause = heartbeatRetry
		} else {
			pause = min(pause+heartbeatRetry, a.o.Config.HeartbeatInterval)
		}
		cancel()
	}
}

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
	// Only the first heartbeat is urgent, since a lease may depend on it that has run for a while.
	for barrier := a.o.Raft.Barrier; ; barrier = a.o.Raft.SharedBarrier {
		began := a.now()
		if err := a.heartbeat(ctx, conn, barrier); err != nil {
			return err
		}
		a.lease.Store(&lease{began + a.o.Config.SessionTimeout, controller})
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
	if a.o.Diskless != nil &&
		a.o.Diskless() { //rule: a node without a disk for records is fenced; off: false
		return a.standAside(ctx)
	}
	a.ReportTraits(ctx)
	if conn == nil {
		return a.takeHeartbeat(a.o.Session)
	}
	if err := errors.Join(conn.SetReadDeadline(deadline), conn.Send(binary.AppendVarint(nil, a.o.Session.Epoch))); err != nil {
		return err
	}
	_, err := conn.Receive(nil)
	return err
}

// standAside takes the place of a heartbeat on a broker that can store no records. The broker is then fenced, and so leads no new
// partitions, but keeps its vote. It must not stay the controller, since clients could not reach its coordinators.
func (a *Agent) standAside(ctx context.Context) error {
	if !sleep.For(ctx, a.o.Config.HeartbeatInterval) { // The next controller may be in the same state.
		return ctx.Err()
	}
	return errors.Join(errors.New("all data directories have failed"), a.o.Raft.TransferLeadership(ctx))
}

// ReportTraits brings this broker's traits in the cluster state up to date. If that fails, the next heartbeat tries again.
func (a *Agent) ReportTraits(ctx context.Context) {
	if b, traits := a.o.Client.Image().Broker(a.o.Session.NodeID), a.o.Traits(); b != nil && b.Traits != traits {
		_, _ = a.o.Client.Operate(ctx, cluster.UpdateBroker{Broker: a.o.Session, Traits: traits})
	}
}

func (a *Agent) serveHeartbeats(conn *peer.Conn) {
	session := cluster.Session{NodeID: conn.Remote().NodeID}
	for {
		frame, err := conn.Receive(nil)
		if err != nil {
			break
		}
		session.Epoch, _ = binary.Varint(frame)
		if a.takeHeartbeat(session) != nil {
			return
		}
		if conn.Send(frame) != nil {
			break
		}
	}
	if t := a.term.Load(); t != nil {
		t.probe(session)
	}
}

// timeController keeps a Raft barrier pending while heartbeats are late. Raft tells a slow controller by its barriers, and a
// heartbeat that cannot even connect in time never gets to its own.
func (a *Agent) timeController() {
	config := a.o.Config
	for sleep.For(a.ctx, config.HeartbeatInterval/2) {
		if renewed := a.lease.Load().until - config.SessionTimeout; a.now()-renewed > 2*config.HeartbeatInterval {
			ctx, cancel := context.WithTimeout(a.ctx, config.SessionTimeout)
			_ = a.o.Raft.Barrier(ctx)
			cancel()
		}
	}
}

// reportLease logs the loss of the lease and its return.
func (a *Agent) reportLease() {
	for leased := true; sleep.For(a.ctx, a.o.Config.HeartbeatInterval); {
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
