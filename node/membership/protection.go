package membership

import (
	"context"

	"millrace/meta/config"
)

// Protection lists the security measures that a node enforces on clients. Members report theirs to a node that is about to
// join.
type Protection struct {
	Logins bool `json:"logins"` // for MQTT and the admin endpoint
	Kafka  bool `json:"kafka"`  // logins on a Kafka listener
	ACLs   bool `json:"acls"`
}

// Union returns what either of p and other enforces.
func (p Protection) Union(other Protection) Protection {
	return Protection{Logins: p.Logins || other.Logins, Kafka: p.Kafka || other.Kafka, ACLs: p.ACLs || other.ACLs}
}

// checkProtection lets the caller refuse to join members that enforce more than it does.
func (a *Agent) checkProtection(members []answer) error {
	if a.options.BeforeJoin == nil {
		return nil
	}
	var enforced Protection
	for _, r := range members {
		enforced = enforced.Union(r.Protection)
	}
	return a.options.BeforeJoin(enforced)
}

// SurveyProtection asks the members, this one too, what they enforce. Those that do not answer are left out.
func (a *Agent) SurveyProtection(ctx context.Context) map[int32]config.Protection {
	nodes := map[int32]config.Protection{}
	for _, r := range a.survey(ctx, addresses(a.Meta.Members())) {
		if r.err == nil && r.id.ClusterID == a.Meta.ClusterID() {
			nodes[r.id.NodeID] = r.enforces()
		}
	}
	return nodes
}

// enforces returns the security measures that the responder enforces. An older release does not report on each listener, so if
// it requires logins, all its listeners are assumed to.
func (r answer) enforces() (p config.Protection) {
	if r.Enforces != nil {
		return *r.Enforces
	}
	if r.Protection.Logins {
		p |= config.ProtectEndpoints | config.ProtectEveryListener
	}
	if r.Protection.Kafka {
		p |= config.ProtectKafka
	}
	if r.Protection.ACLs {
		p |= config.ProtectACLs
	}
	return p
}
