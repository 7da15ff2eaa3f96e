package membership

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/meta"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
)

const (
	dialTimeout = time.Second
	joinTimeout = 3 * time.Second
	// replaceAfter is how long a member must be unresponsive before a new node at another address may take over its node id.
	replaceAfter = 10 * time.Second
)

// question is the single frame that the dialer of a discovery link sends. The handshake has already exchanged both identities.
type question struct {
	Address  string // The sender's peer address, if it is a serving member.
	Join     *meta.Admission
	Enforces config.Protection // Set with Join.
}

// answer is the reply to a question. The unexported fields hold the asker's own observations of the link.
type answer struct {
	List    []string // the responder's --cluster
	Address string   // This and the next three are zero until the responder serves Raft.
	Members []meta.Member
	Applied int64
	Former  bool // the asker was removed or replaced

	Floor cluster.Level // the lowest feature level at which the responder's program serves
	Keep  config.Keep   // config.KeepCompressed in its own settings

	Protection Protection

	Admitted *meta.Member
	Refusal  string // why the asker is refused permanently
	Delay    string // why the asker should try again

	asked  string // the address that was dialed
	err    error
	id     peer.Identity
	self   bool
	source string // the asker's IP address
}

// survey asks all addresses in parallel. The answers are sorted by address.
func (a *Agent) survey(ctx context.Context, lists ...[]string) []answer {
	var q question
	if a.serving.Load() {
		q.Address = a.self.Address
	}
	all := distinct(lists...)
	answers := make([]answer, len(all))
	var asking sync.WaitGroup
	for i, address := range all {
		asking.Go(func() { answers[i] = a.ask(ctx, address, q) })
	}
	asking.Wait()
	return answers
}

func (a *Agent) ask(ctx context.Context, address string, q question) answer {
	timeout := dialTimeout
	if q.Join != nil {
		timeout += joinTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := a.Network.Dial(ctx, address, peer.Discovery)
	if err != nil {
		return answer{asked: address, err: err}
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	r := answer{asked: address, id: c.Remote(), self: c.Self(), source: hostOf(c.LocalAddr().String())}
	if err := cmp.Or(sendJSON(c, q), receiveJSON(c, &r)); err != nil {
		return answer{asked: address, err: fmt.Errorf("peer %s: no answer: %w", address, cmp.Or(ctx.Err(), err))}
	}
	return r
}

// absentees describes, on one line, the nodes that are unreachable or do not serve the cluster.
func absentees(answers []answer, clusterID string) string {
	var reasons []string
	for _, r := range answers {
		switch {
		case r.err != nil:
			reasons = append(reasons, r.err.Error())
		case r.self || clusterID == "":
		case r.id.ClusterID != "" && r.id.ClusterID != clusterID:
			reasons = append(reasons, fmt.Sprintf("peer %s belongs to another cluster, %s", r.asked, r.id.ClusterID))
		case len(r.Members) == 0:
			reasons = append(reasons, fmt.Sprintf("peer %s has no cluster state yet", r.asked))
		}
	}
	return cmp.Or(strings.Join(reasons, "; "), "every known node answers, so see their logs")
}

// serveDiscovery answers one question.
func (a *Agent) serveDiscovery(c *peer.Conn) {
	var q question
	if c.SetReadDeadline(time.Now().Add(joinTimeout)) != nil || receiveJSON(c, &q) != nil {
		return
	}
	r := answer{List: a.list, Floor: cluster.LevelFloor, Keep: a.options.Settings.StaticKeep(), Protection: a.options.Protection}
	ours := false
	if a.serving.Load() {
		view := a.Meta.Membership()
		r.Address, r.Members, r.Applied = a.self.Address, view.Members, a.Meta.Metrics().Applied.Load()
		ours = c.Remote().ClusterID == a.Meta.ClusterID() && !c.Self()
		r.Former = ours && slices.Contains(view.Former, c.Remote().Member)
		if q.Join != nil {
			a.answerJoin(q, &r)
		}
	}
	if sendJSON(c, r) == nil && ours && q.Address != "" {
		a.transport.learn(c.Remote().Member, q.Address)
	}
}

// admit adds a node to the cluster. If an existing member has the same address or node id and is gone, the new node replaces it
// and takes over its node id.
func (a *Agent) admit(join meta.Admission) (meta.Member, error) {
	ctx, cancel := context.WithTimeout(a.lifetime, joinTimeout)
	defer cancel()
	m := join.Member
	if r := a.ask(ctx, m.Address, question{}); r.id.Member != m.ID {
		cause := cmp.Or(r.err, errors.New("another node answers there"))
		return m, fmt.Errorf("it cannot reach this node at %s (%w); %s", m.Address, cause, listenAdvice)
	}
	q, err := a.Meta.Quorum(ctx)
	if err != nil || q.Leader < 0 {
		return m, errors.New("the cluster has no leader: start its other nodes or, " + recoverAdvice)
	}
	for _, old := range q.Members {
		if old.ID == m.ID || old.NodeID != m.NodeID && (m.NodeID >= 0 || old.Address != m.Address) {
			continue
		}
		r := a.ask(ctx, old.Address, question{})
		if r.id.Member == old.ID {
			return m, fmt.Errorf("%w: node.id %d is in use by the running node at %s (DUPLICATE_BROKER_REGISTRATION); "+
				"set another node.id, or none", meta.ErrRefused, old.NodeID, old.Address)
		}
		if r.err != nil && !errors.Is(r.err, peer.ErrRefused) && old.Silent >= 0 && old.Silent < replaceAfter {
			return m, fmt.Errorf("node %d at %s was running a moment ago, and is replaced only after %v of silence",
				old.NodeID, old.Address, replaceAfter)
		}
		join.Member.NodeID, join.Replaces = old.NodeID, old.ID
	}
	m, err = a.Meta.Admit(ctx, join)
	// An attempt that this node made before a restart may have taken the seat since the members were listed.
	if errors.Is(err, meta.ErrRefused) {
		if now, failed := a.Meta.Quorum(ctx); failed != nil || !slices.EqualFunc(now.Members, q.Members, sameMember) {
			return m, errors.New("the members have changed meanwhile")
		}
	}
	return m, err
}

func sameMember(a, b meta.MemberProgress) bool { return a.ID == b.ID }

func sendJSON(c *peer.Conn, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return c.Send(b)
}

func receiveJSON(c *peer.Conn, value any) error {
	b, err := c.Receive(nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, value)
}
