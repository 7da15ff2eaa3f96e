package control

import (
	"context"
	"errors"
	"sync"
	"time"

	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/controller"
)

// reviewEvery is how often the controller looks for expired sessions.
const reviewEvery = 100 * time.Millisecond

// term is the controller during one Raft term. Its commands have no effect in another.
type term struct {
	a      *Agent
	number uint64
	ctx    context.Context
	client *cluster.Client
	wake   chan struct{}

	mu       sync.Mutex
	sessions *controller.Sessions
	refused  map[cluster.Session]bool // the brokers whose peer ports have refused connections since the last review
}

// runTerms runs the controller whenever this node leads Raft.
func (a *Agent) runTerms() {
	for a.ctx.Err() == nil {
		ctx, cancel := a.untilLeadershipChanges()
		if number, ok := a.o.Raft.Leading(); ok {
			t := &term{
				a:        a,
				number:   number,
				ctx:      ctx,
				wake:     make(chan struct{}, 1),
				sessions: controller.NewSessions(a.o.Config.SessionTimeout),
				refused:  map[cluster.Session]bool{},
			}
			t.client = a.o.Client.Through(t)
			t.run()
		}
		<-ctx.Done()
		cancel()
	}
}

// Propose implements cluster.Proposer.
func (t *term) Propose(ctx context.Context, machine uint8, command []byte) ([]byte, error) {
	return t.a.o.Raft.ProposeIn(ctx, t.number, machine, command)
}

// run starts the controller's workers, and reviews the brokers' sessions until the term ends.
func (t *term) run() {
	a := t.a
	config := a.o.Config

	// The previous controller could renew its own lease only with a quorum, so its session can be expired early. Its lease ends
	// at about the same time as this broker's, unless a lossy link has left this broker's much older.
	last := a.lease.Load()
	if b := t.client.Image().Broker(last.grantor); b != nil {
		atMost := max(config.SessionTimeout-a.o.Raft.SilenceBeforeElection(t.number), 2*config.HeartbeatInterval)
		t.sessions.ExpireAt(b.Session(), max(last.until+config.HeartbeatInterval, a.now()+atMost))
	}

	a.term.Store(t)
	defer a.term.Store(nil)
	for _, b := range t.client.Image().Brokers() {
		a.workers.Go(func() { t.probe(b.Session()) })
	}
	a.workers.Go(t.runElections)
	a.workers.Go(t.yieldInMaintenance)
	if a.o.Heal != nil {
		a.workers.Go(func() { a.o.Heal(t.ctx, t.client) })
	}

	began := a.now()
	tick := time.NewTicker(reviewEvery)
	defer tick.Stop()
	for {
		select {
		case <-t.wake:
		case <-tick.C:
		case <-t.ctx.Done():
			return
		}

		// If the controller's own heartbeats are late, it or Raft has stalled, and the silence of others proves nothing.
		renewed := max(a.lease.Load().until-config.SessionTimeout, began)
		lateAfter := (config.SessionTimeout + config.HeartbeatInterval) / 2
		stalled := t.client.Image().Current(a.o.Session) && a.now()-renewed > lateAfter
		t.review(stalled)
	}
}

// review fences the brokers whose sessions have expired, and unfences those that are back. If the controller itself has stalled,
// all session timeouts start anew.
func (t *term) review(stalled bool) {
	t.mu.Lock()
	if stalled {
		t.sessions.Forgive()
	}
	refused := t.refused
	t.refused = map[cluster.Session]bool{}
	for s := range refused {
		t.sessions.ExpireAt(s, 0)
	}
	commands := t.sessions.Review(t.client.Image(), t.a.now())
	t.mu.Unlock()

	for _, command := range commands {
		if _, err := t.client.Operate(t.ctx, command); err != nil {
			return // the next review retries
		}

		fenced, _ := command.(cluster.FenceBrokers)
		for _, s := range fenced.Brokers {
			reason := "no heartbeat within broker.session.timeout.ms"
			if refused[s] {
				reason = "its peer port refuses connections"
			}
			t.a.o.Logger.Warn("broker fenced", "broker", s.NodeID, "reason", reason)
		}
		unfenced, _ := command.(cluster.UnfenceBrokers)
		for _, s := range unfenced.Brokers {
			t.a.o.Logger.Info("broker unfenced", "broker", s.NodeID)
		}
	}
}

// note calls change under t.mu to update the session state, and triggers a review.
func (t *term) note(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// takeHeartbeat renews a broker's session. It fails unless this node is the controller.
func (a *Agent) takeHeartbeat(s cluster.Session) error {
	t := a.term.Load()
	if t == nil {
		return meta.ErrNotLeader
	}
	if !t.client.Image().Current(s) {
		return errors.New("stale broker epoch")
	}
	t.note(func() { t.sessions.Heartbeat(s, a.now()) })
	return nil
}

// probe expires a broker's session immediately if its process is gone. It tries for half a second, because a dying process may
// close its links before its listener.
func (t *term) probe(s cluster.Session) {
	if s == t.a.o.Session {
		return
	}

	for pause := time.Millisecond; pause < time.Second && t.client.Image().Live(s.NodeID); pause *= 2 {
		if t.a.refuses(t.ctx, s.NodeID) {
			t.note(func() { t.refused[s] = true })
			return
		}
		if !sleep.For(t.ctx, pause) {
			return
		}
	}
}
