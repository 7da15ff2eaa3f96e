package membership

// Protection lists the security measures that a node enforces on clients. Members report theirs to a node that is about to
// join.
type Protection struct {
	Logins bool `json:"logins"` // for MQTT and the admin endpoint
	Kafka  bool `json:"kafka"`  // logins on a Kafka listener
	ACLs   bool `json:"acls"`

	// HadLogins says that some run had logins, although the next start need not have them.
	HadLogins bool `json:"had_logins,omitempty"`
}

// Union returns what either of p and other enforces.
func (p Protection) Union(other Protection) Protection {
	return Protection{
		Logins:    p.Logins || other.Logins,
		Kafka:     p.Kafka || other.Kafka,
		ACLs:      p.ACLs || other.ACLs,
		HadLogins: p.HadLogins || other.HadLogins,
	}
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
