package control

import (
	"context"
	"slices"

	"millrace/internal/sleep"
	"millrace/meta"
)

// yieldInMaintenance passes the Raft leadership on while this node is in maintenance and another voter is not.
func (t *term) yieldInMaintenance() {
	o := &t.a.o
	for sleep.For(t.ctx, o.Config.HeartbeatInterval) {
		image := t.client.Image()
		canLead := func(m meta.Member) bool { return m.Voter && image.Live(m.NodeID) && !image.InMaintenance(m.NodeID) }
		if !image.InMaintenance(o.Session.NodeID) || !slices.ContainsFunc(o.Raft.Members(), canLead) {
			continue
		}

		ctx, cancel := context.WithTimeout(t.ctx, o.Config.HeartbeatInterval)
		_ = o.Raft.TransferLeadership(ctx) // Success ends this term.
		cancel()
		// Raft takes no proposals during a transfer, so attempts that fail must leave it time.
		sleep.For(t.ctx, 3*o.Config.SessionTimeout)
	}
}
