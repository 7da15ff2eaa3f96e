package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"millrace/internal/sleep"
	"millrace/meta"
	"millrace/netio/peer"
)

// locateTimeout is how long a node on a wildcard address looks for itself in the list before it joins as an unlisted one.
const locateTimeout = time.Minute

// delay marks an error after which enrollment is retried.
type delay struct{ error }

func delayf(format string, args ...any) error { return delay{fmt.Errorf(format, args...)} }

// enroll determines this node's identity, and joins or founds the cluster if necessary; see meta.ClusterOptions.
func (a *Agent) enroll(ctx context.Context, stored meta.Identity) (e meta.Enrollment, err error) {
	id, err := a.claim(stored)
	if err != nil {
		return e, err
	}
	a.self.ID, a.self.NodeID = id.Member, id.NodeID
	a.Network.SetIdentity(peer.Identity(id))
	a.Network.Handle(peer.Discovery, a.serveDiscovery)
	for began := time.Now(); ; {
		answers := a.survey(ctx, a.list, a.record.Peers, []string{a.record.Address})
		a.firstSurvey = answers
		a.self.Address, err = a.locate(answers, time.Since(began) < locateTimeout)
		switch {
		case err != nil:
		case a.self.Address == "":
			err = delayf("no entry of --cluster leads to this node, which listens on %s: %s", a.listen, absentees(answers, ""))
		case stored.Member != 0:
			e, err = meta.Enrollment{ClusterID: id.ClusterID, Member: a.self}, a.checkReturn(ctx, id, answers)
		default:
			e, err = a.joinOrFound(ctx, id.ClusterID, answers)
		}
		if _, again := errors.AsType[delay](err); !again {
			a.self.NodeID = e.Member.NodeID
			return e, err
		}
		a.wait(err)
		if !sleep.For(ctx, min(pollInterval+time.Since(began)/20, 5*pollInterval)) {
			return e, context.Cause(ctx)
		}
	}
}

// claim returns the identity that this node presents to the others. A node without a Raft log is a new member, and its node id
// is negative if the cluster is to choose one.
func (a *Agent) claim(id meta.Identity) (meta.Identity, error) {
	s, r := a.options.Settings, a.record
	if id.ClusterID == "" {
		id.ClusterID, id.NodeID = r.ClusterID, r.NodeID
	}
	id.Member = cmp.Or(id.Member, 1<<32+rand.Uint64N(1<<62)) // above the ids that founders derive from their node ids
	switch {
	case id.ClusterID == "":
		id.NodeID = -1
		if s.NodeIDSet {
			id.NodeID = s.NodeID
		}
		if err := a.options.CheckEmpty(); err != nil {
			return id, fmt.Errorf("%w. If that disk is lost for good, write %s to %s, with the ids that `millrace cluster status` "+
				"shows: the node then gets the state from the others and keeps its records",
				err, `{"version": 1, "cluster_id": "ID", "node_id": N}`, a.recordPath())
		}
	case r.ClusterID != "" && (r.ClusterID != id.ClusterID || r.NodeID != id.NodeID):
		return id, fmt.Errorf("%s belongs to node %d of cluster %s, but the cluster state beside it belongs to node %d of cluster %s; "+
			"put back the files that belong together",
			a.recordPath(), r.NodeID, r.ClusterID, id.NodeID, id.ClusterID)
	case s.NodeIDSet && s.NodeID != id.NodeID:
		return id, fmt.Errorf("%s belongs to node %d of cluster %s, not to node %d; leave node.id out, or start with another --data-dir",
			a.dataDir(), id.NodeID, id.ClusterID, s.NodeID)
	}
	return id, nil
}

// joinOrFound makes one attempt to join or found a cluster, for a node without a Raft log. clusterID is set if the node has
// been a member before.
func (a *Agent) joinOrFound(ctx context.Context, clusterID string, answers []answer) (e meta.Enrollment, err error) {
	if clusterID != "" {
		err = a.checkList(clusterID, answers)
	} else {
		clusterID, err = onlyCluster(answers)
	}
	if err != nil {
		return e, err
	}
	if clusterID == "" {
		return a.found(answers)
	}
	hosts := slices.DeleteFunc(slices.Clone(answers), func(r answer) bool { return r.id.ClusterID != clusterID || len(r.Members) == 0 })
	if len(hosts) == 0 {
		return e, delayf("waiting for a running member of cluster %s: %s; %s", clusterID, absentees(answers, clusterID), recoverAdvice)
	}
	if err := a.checkProtection(hosts); err != nil {
		return e, err
	}
	rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	host := slices.MaxFunc(hosts, func(a, b answer) int { return cmp.Compare(a.id.Recovery, b.id.Recovery) })
	switch r := a.ask(ctx, host.asked, question{Join: a.admission(answers), Enforces: a.options.Settings.Protection()}); {
	case r.err != nil:
		return e, delay{r.err}
	case r.Refusal != "":
		return e, fmt.Errorf("join cluster %s: %s", clusterID, r.Refusal)
	case r.Admitted == nil || r.id.ClusterID != clusterID:
		return e, delayf("peer %s cannot admit this node yet: %s", r.asked, cmp.Or(r.Delay, "it is restarting"))
	default:
		a.options.Logger.Info("joining cluster", "cluster_id", clusterID, "node_id", r.Admitted.NodeID, "address", a.self.Address)
		a.Network.SetIdentity(peer.Identity{ClusterID: clusterID, Recovery: r.id.Recovery, NodeID: r.Admitted.NodeID, Member: a.self.ID})
		return meta.Enrollment{ClusterID: clusterID, Recovery: r.id.Recovery, Member: *r.Admitted}, nil
	}
}

// onlyCluster returns the cluster that the answers name, if any.
func onlyCluster(answers []answer) (string, error) {
	var first answer
	for _, r := range answers {
		if first.id.ClusterID == "" {
			first = r
		} else if r.id.ClusterID != "" && r.id.ClusterID != first.id.ClusterID {
			return "", fmt.Errorf("--cluster names nodes of two clusters: %s is in %s and %s is in %s; list the nodes of one only",
				first.asked, first.id.ClusterID, r.asked, r.id.ClusterID)
		}
	}
	return first.id.ClusterID, nil
}

// admission builds a join request. It prefers the node id that matches this node's position in --cluster, and avoids the ids
// that other nodes have or would prefer.
func (a *Agent) admission(answers []answer) *meta.Admission {
	join := &meta.Admission{Member: a.self, Prefer: int32(slices.Index(a.list, a.self.Address) + 1)}
	for _, r := range answers {
		if r.err == nil && !r.self && r.id.NodeID >= 0 {
			join.Avoid = append(join.Avoid, r.id.NodeID)
		} else if place := slices.Index(a.list, r.asked); place >= 0 && r.asked != a.self.Address {
			join.Avoid = append(join.Avoid, int32(place+1))
		}
	}
	return join
}

// found makes this node the founder of a new cluster if all listed nodes agree and its address sorts first.
func (a *Agent) found(answers []answer) (e meta.Enrollment, err error) {
	for _, r := range answers {
		switch {
		case r.err != nil || r.self:
		case !slices.Equal(distinct(r.List), distinct(a.list)):
			return e, delayf("peer %s has --cluster %s and this node has %s: a new cluster needs the same list on every node",
				r.asked, strings.Join(r.List, ","), strings.Join(a.list, ","))
		case a.self.NodeID >= 0 && r.id.NodeID == a.self.NodeID:
			return e, delayf("peer %s also has node.id %d: give each node its own, or none", r.asked, r.id.NodeID)
		}
	}
	if slices.ContainsFunc(answers, func(r answer) bool { return r.err != nil }) {
		return e, delayf("a new cluster is founded when all of --cluster answer: %s", absentees(answers, ""))
	}
	if !answers[0].self {
		return e, delayf("waiting for %s to found the cluster; if this lasts, see its log", answers[0].asked)
	}
	e = meta.Enrollment{Member: a.self, Founding: min(len(a.list), a.self.VotersWanted) >= 3}
	e.Member.ID = 0
	join := a.admission(answers)
	for id, next := join.Prefer, int32(1); e.Member.NodeID < 0; id, next = next, next+1 {
		if !slices.Contains(join.Avoid, id) {
			e.Member.NodeID = id
		}
	}
	a.options.Logger.Info("founding cluster", "node_id", e.Member.NodeID, "address", a.self.Address)
	return e, nil
}
