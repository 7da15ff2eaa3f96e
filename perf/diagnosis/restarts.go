package diagnosis

const (
	// leadersReturnSeconds is the uptime by which a restarted node has its leaderships back. The controller returns them every
	// five minutes.
	leadersReturnSeconds = 360
	// catchUpSeconds is the uptime until which replicas outside the ISR are put down to the restart.
	catchUpSeconds = 900
)

// catchingUp reports whether a node copies what it has missed during a restart. It does so as fast as it can, so a saturated
// resource is expected.
func (n *Node) catchingUp() bool {
	return n.State == Measured && n.UptimeSeconds < catchUpSeconds && n.OutOfSync > n.Incoming
}

func (n *Node) awaitsLeaders() bool {
	return n.State == Measured && n.UptimeSeconds < leadersReturnSeconds && n.Leaders < n.PreferredLeaders
}

// away reports whether a restart keeps a node from following its leaders.
func (n *Node) away() bool { return n.State == Stopped || n.State == Restarted || n.catchingUp() }

func (a *analysis) restarting() (ids []int32) {
	for _, n := range a.sample.Nodes {
		if n.away() || n.awaitsLeaders() {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

func (a *analysis) noteNodes() {
	for _, n := range a.sample.Nodes {
		switch name := a.name(n.ID); {
		case n.State == Stopped:
			a.note("%s was stopped cleanly, and was not measured.", name)
		case n.State == Restarted:
			a.note("%s has just started, and was not measured.", name)
		case n.State == Down:
			a.note("%s is down: see `millrace cluster status`.", name)
		case n.State == Silent:
			a.note("%s did not answer in time: see `millrace cluster status`.", name)
		case n.catchingUp():
			a.note("%s started %.0f s ago, and is catching up in %d of its partitions.", name, n.UptimeSeconds, n.OutOfSync)
		case n.awaitsLeaders():
			a.note("%s started %.0f s ago, and leads %d of its %d partitions. `millrace topic elect --all` returns the rest now.",
				name, n.UptimeSeconds, n.Leaders, n.PreferredLeaders)
		case n.OutOfSync > n.Incoming:
			a.note("%s is out of sync in %d of its partitions: see `millrace cluster status`.", name, n.OutOfSync-n.Incoming)
		case n.Incoming > 0:
			a.note("%s is copying %d of its partitions for a reassignment, which adds to the load.", name, n.Incoming)
		}
	}
}
