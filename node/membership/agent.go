package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"millrace/access/audit"
	"millrace/internal/logs"
	"millrace/meta"
	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/node/datadir"
)

// Options configure an Agent.
type Options struct {
	Settings *config.Broker
	Meta     meta.Options // Start fills in Cluster.
	// CheckEmpty returns an error if the data directories hold partitions. Only a node that knows its cluster may have any.
	CheckEmpty func() error
	// OnRecord, if set, is called whenever the file datadir.MemberName has been written or found up to date.
	OnRecord func()
	// CheckAddress, if set, may refuse the address that the peer port is bound to, before any peer learns of it.
	CheckAddress func(listen string) error
	// OnWait is called with the reason why the start is waiting, and with nil when the wait is over.
	OnWait func(reason error)
	Logger *slog.Logger
	// Stopped is passed on to meta.ClusterOptions.
	Stopped func(nodeID int32) bool
	// MayBeRestored is passed on to meta.ClusterOptions.
	MayBeRestored bool
	// Protection is reported to joining nodes. When this node joins, BeforeJoin is called with the combined Protection of the
	// running members; an error aborts the join.
	Protection Protection
	BeforeJoin func(Protection) error
	// CheckJoiner is called when a node asks this member for admission, with the security measures that the node enforces.
	// An error refuses the node.
	CheckJoiner func(config.Protection) error
	Audit       *slog.Logger // defaults to Logger
}

// Agent maintains one node's membership in its cluster.
type Agent struct {
	Network *peer.Network
	Meta    *meta.Node

	options     Options
	audit       *audit.Log
	list        []string // --cluster
	record      record   // as on disk, unless unsaved
	unsaved     bool
	listen      string      // what the peer port is bound to
	self        meta.Member // final once serving
	firstSurvey []answer
	transport   *transport
	serving     atomic.Bool // set once Meta is open
	began       time.Time
	waitLog     logs.Limiter
	expelled    chan error

	lifetime context.Context
	cancel   context.CancelFunc
	running  sync.WaitGroup
}

const (
	pollInterval    = 50 * time.Millisecond
	watchInterval   = time.Second
	waitLogInterval = 10 * time.Second
	// settleTimeout limits how long a start waits for a change of voters that may depend on a node that is down.
	settleTimeout = 3 * time.Second
)

// Start returns when this node is a member and has applied everything that the cluster had committed. It waits for other nodes
// until ctx ends. The caller closes Meta after the Agent.
func Start(ctx context.Context, o Options) (*Agent, error) {
	a := &Agent{options: o, list: o.Settings.Cluster.Addresses, expelled: make(chan error, 1), began: time.Now()}
	a.self = meta.Member{NodeID: -1, Rack: o.Settings.Rack, VotersWanted: o.Settings.Cluster.Voters}
	a.audit = audit.New(cmp.Or(o.Audit, o.Logger))
	var err error
	a.record, err = readRecord(a.recordPath())
	if err != nil {
		return nil, err
	}
	secret, err := Secret(o.Settings.Cluster)
	if err != nil {
		return nil, err
	}
	previous, err := peer.ReadSecret(o.Settings.Cluster.PreviousSecretFile)
	if err != nil {
		return nil, fmt.Errorf("millrace.cluster.previous.secret.file: %w", err)
	}
	listener, err := a.bind(ctx)
	if err != nil {
		return nil, err
	}
	if o.CheckAddress != nil {
		if err := o.CheckAddress(a.listen); err != nil {
			return nil, errors.Join(err, listener.Close())
		}
	}
	a.Network = peer.New(peer.Options{
		Listener: a.guard(listener), Secret: secret, PreviousSecret: previous, Logger: o.Logger,
		PlainReplication: o.Settings.Cluster.PlainReplication,
	})
	a.lifetime, a.cancel = context.WithCancel(context.Background())
	a.transport = newTransport(a)
	if err := a.start(ctx); err != nil {
		a.Close()
		if a.Meta != nil {
			err = errors.Join(err, a.Meta.Close())
		}
		return nil, err
	}
	o.OnWait(nil)
	return a, nil
}

func (a *Agent) start(ctx context.Context) (err error) {
	var refusal error
	o := a.options.Meta
	o.Member = a.record.ClusterID != ""
	o.Cluster = &meta.ClusterOptions{Transport: a.transport, Enroll: func(stored meta.Identity) (e meta.Enrollment, _ error) {
		e, refusal = a.enroll(ctx, stored)
		return e, refusal
	}}
	o.Cluster.ReplaceSlowLeader, o.Cluster.Stopped = a.options.Settings.Cluster.StallFailover, a.options.Stopped
	o.Cluster.MayBeRestored = a.options.MayBeRestored
	a.Meta, err = meta.Open(ctx, o)
	if err != nil {
		return cmp.Or(refusal, err)
	}
	a.self.ID = a.Meta.Identity().Member
	if err := a.checkSoleVoter(); err != nil {
		return err
	}
	if err := datadir.AwaitSpace(ctx, a.options.Logger, a.remember); err != nil {
		return err
	}
	a.Network.SetIdentity(peer.Identity(a.Meta.Identity()))
	a.serving.Store(true)
	a.Network.Handle(peer.Raft, a.transport.receive)
	a.Network.Handle(peer.Snapshot, a.transport.receive)
	a.learnFrom(a.firstSurvey)
	peers := a.record.Peers
	a.running.Go(a.watch)
	return a.catchUp(ctx, peers)
}

// catchUp waits until the state is current and the cluster can survive the loss of a node, if it has enough nodes for that.
func (a *Agent) catchUp(ctx context.Context, peers []string) error {
	var reached time.Time
	for {
		attempt, cancel := context.WithTimeout(ctx, watchInterval)
		// Read the membership before the barrier, whose heartbeats then tell the other voters that it is committed.
		view := a.Meta.Membership()
		err := cmp.Or(a.Meta.Barrier(attempt), a.Meta.UpdateMember(attempt, a.self))
		if err == nil {
			reached = cmp.Or(reached, time.Now())
			if view == a.Meta.Membership() && !view.Founding && (view.Settled || time.Since(reached) > settleTimeout) {
				cancel()
				return nil
			}
		}
		var changed <-chan struct{}
		if err == nil {
			changed = view.Changed()
		}
		select {
		case err := <-a.expelled:
			cancel()
			return err
		case <-changed:
		case <-attempt.Done():
			if ctx.Err() == nil && (err != nil || view.Founding) {
				a.wait(a.whyNoQuorum(ctx, peers, view.Founding))
			}
		}
		cancel()
		if err := cmp.Or(context.Cause(ctx), a.Meta.Failed()); err != nil {
			return err
		}
	}
}

func (a *Agent) whyNoQuorum(ctx context.Context, peers []string, founding bool) error {
	answers := a.survey(ctx, a.list, peers, addresses(a.Meta.Members()))
	missing := absentees(answers, a.Meta.ClusterID())
	if founding {
		return fmt.Errorf("the new cluster waits for its third voter: %s", missing)
	}
	if a.options.MayBeRestored && a.Meta.AwaitsVoters() {
		missing += "; after a power failure or a restore the first election waits up to 30 s for all voters, since any may have the newest state"
	}
	return fmt.Errorf("waiting for a majority of the voters: %s%s; %s", a.lastVoters(answers), missing, recoverAdvice)
}

// lastVoters names the voters of a cluster that also has learners. Votes move when nodes stop, so it takes the newest state that
// any running node has.
func (a *Agent) lastVoters(answers []answer) string {
	newest := answer{Members: a.Meta.Members(), Applied: a.Meta.Metrics().Applied.Load()}
	for _, r := range answers {
		if r.id.ClusterID == a.Meta.ClusterID() && r.Applied > newest.Applied {
			newest = r
		}
	}
	var voters []int32
	for _, m := range newest.Members {
		if m.Voter {
			voters = append(voters, m.NodeID)
		}
	}
	if len(voters) == len(newest.Members) {
		return ""
	}
	return fmt.Sprintf("start the nodes that stopped last; the last voters known here are %v; ", voters)
}

const recoverAdvice = "if a majority is lost for good, see `millrace cluster recover --help`"

func (a *Agent) wait(reason error) {
	a.options.OnWait(reason)
	if time.Since(a.began) > time.Second && a.waitLog.Due(waitLogInterval) {
		a.options.Logger.Warn("start waits for other nodes", "reason", reason)
	}
}

// watch keeps the on-disk record up to date. While there is no leader it polls the known addresses, because the other nodes may
// have changed address or continued without this node.
func (a *Agent) watch() {
	for view := (*meta.Membership)(nil); ; {
		if now := a.Meta.Membership(); now != view {
			view = now
			a.membersChanged(view)
		}
		leadership := a.Meta.LeadershipChanged()
		var ask <-chan time.Time
		if _, ok := a.Meta.Leader(); !ok {
			ask = time.After(watchInterval)
		}
		select {
		case <-a.lifetime.Done():
			return
		case <-a.Meta.Removed():
			a.expelled <- a.errRemoved()
			return
		case <-view.Changed():
		case <-leadership:
		case <-ask:
			answers := a.survey(a.lifetime, a.list, a.record.Peers)
			if err := a.checkStanding(a.Meta.Identity(), answers); err != nil {
				a.Meta.Dismiss()
				a.expelled <- err
				return
			}
			a.learnFrom(answers)
		}
	}
}

func (a *Agent) membersChanged(view *meta.Membership) {
	a.transport.forget(view.Former)
	if err := a.remember(); err != nil {
		a.options.Logger.Warn("addresses of the other nodes cannot be saved", "err", err)
	}
	ids := map[bool][]int32{}
	for _, m := range view.Members {
		ids[m.Voter] = append(ids[m.Voter], m.NodeID)
	}
	if len(ids) > 0 {
		a.options.Logger.Info("raft members", "voters", ids[true], "learners", ids[false])
	}
}

func (a *Agent) learnFrom(answers []answer) {
	for _, r := range answers {
		if r.Address != "" && !r.self && r.id.ClusterID == a.Meta.ClusterID() {
			a.transport.learn(r.id.Member, r.Address)
		}
	}
}

// Address returns the address at which the other nodes reach this one.
func (a *Agent) Address() string { return a.self.Address }

// Expelled returns a channel that delivers, once, the reason why this node is no longer a member and must stop. After a removal
// that is meta.ErrRemoved.
func (a *Agent) Expelled() <-chan error { return a.expelled }

// Close closes the peer port and all links, and waits for their handlers.
func (a *Agent) Close() {
	a.transport.mu.Lock() // no goroutine starts after this
	a.cancel()
	a.transport.mu.Unlock()
	_ = a.Network.Close() // closing a listener loses no data
	a.running.Wait()
	a.audit.Flush()
}
