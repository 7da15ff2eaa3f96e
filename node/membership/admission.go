package membership

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"millrace/access/audit"
	"millrace/internal/sys"
	"millrace/meta"
	"millrace/meta/config"
	"millrace/netio/peer"
)

const secretAdvice = "give every node the same --cluster-secret FILE (`millrace cluster secret FILE` creates one)"

// Secret returns a node's cluster secret, or nil.
func Secret(c config.Cluster) ([]byte, error) {
	if c.Secret == "" {
		return peer.ReadSecret(c.SecretFile)
	}
	if _, err := sys.Stat(c.Secret.Reveal()); err == nil {
		return nil, errors.New("millrace.cluster.secret is the secret itself, but names a file: " +
			"use millrace.cluster.secret.file (MILLRACE_CLUSTER_SECRET_FILE)")
	}
	return peer.ParseSecret("millrace.cluster.secret", []byte(c.Secret.Reveal()))
}

// LacksSecret reports whether a node enforces logins or ACLs on clients, but has no secret with which to authenticate other
// nodes.
func LacksSecret(s *config.Broker) bool {
	return !s.Cluster.HasSecret() && s.Protection().Secured()
}

// guard wraps the peer listener in a localGate if the node lacks a secret.
func (a *Agent) guard(listener net.Listener) net.Listener {
	if !LacksSecret(a.options.Settings) {
		return listener
	}
	a.options.Logger.Warn("this secured node has no cluster secret, so it trusts the local users who listen at its peers' addresses",
		"remedy", secretAdvice)
	remembered := a.record.Peers
	return &localGate{TCPListener: listener.(*net.TCPListener), peers: func() []string {
		if a.serving.Load() && len(a.Meta.Members()) > 0 {
			return distinct(a.list, addresses(a.Meta.Members()))
		}
		return distinct(a.list, remembered)
	}, refused: func(remote net.Addr, reason error) {
		a.audit.Count(audit.Event{Kind: "node refused", Address: hostOf(remote.String()), Detail: reason.Error() + "; " + secretAdvice})
	}}
}

// vet decides whether a node may join, based on this member's settings and the cluster state. No setting of the joining node
// can override the decision.
func (a *Agent) vet(q question) error {
	address := q.Join.Member.Address
	known := address != a.self.Address && (slices.Contains(a.list, address) || slices.Contains(addresses(a.Meta.Members()), address))
	if LacksSecret(a.options.Settings) && !known {
		return fmt.Errorf("%w: the cluster is secured and has no secret, so a member admits only the addresses in its own --cluster, "+
			"which lacks %s: add it there and restart the members, or %s", meta.ErrRefused, address, secretAdvice)
	}
	if a.options.CheckJoiner != nil {
		if err := a.options.CheckJoiner(q.Enforces); err != nil {
			return fmt.Errorf("%w: %w", meta.ErrRefused, err)
		}
	}
	return nil
}

// answerJoin admits a node or says why not, and audits the decision.
func (a *Agent) answerJoin(q question, r *answer) {
	m, err := q.Join.Member, a.vet(q)
	if err == nil {
		m, err = a.admit(*q.Join)
	}
	e := audit.Event{Address: q.Join.Member.Address[:min(len(q.Join.Member.Address), 300)]}
	switch {
	case err == nil:
		r.Admitted = &m
		e.Kind, e.Name = "node joined", fmt.Sprint("node ", m.NodeID)
		a.audit.Write(e)
	case errors.Is(err, meta.ErrRefused):
		r.Refusal = err.Error()
		e.Kind, e.Detail = "node refused", fmt.Sprintf("%.600s", r.Refusal)
		a.audit.Count(e)
	default:
		r.Delay = err.Error()
	}
}
