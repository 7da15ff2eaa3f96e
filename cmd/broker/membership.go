package broker

import (
	"context"
	"errors"
	"net"
	"slices"

	"millrace/meta"
	"millrace/meta/config"
	"millrace/node/datadir"
	"millrace/node/membership"
)

// IsMember reports whether one of the data directories remembers that it belongs to a cluster.
func IsMember(dataDirs []string) bool { return slices.ContainsFunc(dataDirs, datadir.OfMember) }

// applyMembership gives a member the settings of a cluster, also without --cluster.
func (b *Broker) applyMembership() error {
	switch c := b.config.Cluster; {
	case IsMember(b.config.DataDirs):
		member, err := b.config.AsMember()
		if err != nil {
			return err
		}
		b.config = member
	case !c.Enabled && (c.Listener != nil || c.HasSecret()):
		return errors.New("a peer listener or a cluster secret is set, but this broker is in no cluster: " +
			"add --cluster HOST:PORT,... or remove the setting")
	}
	return nil
}

// enterCluster opens the Raft group as one member of several, and returns when the cluster state is current.
func (b *Broker) enterCluster(ctx context.Context, o meta.Options) (err error) {
	b.start.stage("joining the cluster")
	own := b.config.Protection()
	b.membership, err = membership.Start(ctx, membership.Options{
		Settings: b.config, Meta: o, CheckEmpty: b.dirs.CheckEmpty, CheckAddress: b.checkPeerAddress, Logger: o.Logger,
		Protection: sharedProtection(b.config), Audit: b.access.audit, MayBeRestored: b.dirs.MayBeSnapshot(),
		BeforeJoin:  func(members protection) error { return b.inheritProtection(ctx, members) },
		CheckJoiner: func(enforces config.Protection) error { return checkJoiner(b.machine.Image(), own, enforces) },
		Stopped: func(nodeID int32) bool {
			registered := b.machine.Image().Broker(nodeID)
			return registered != nil && (registered.Stopped || registered.Maintenance)
		},
		OnRecord: func() { b.dirs.UpdateCopies(datadir.MemberName) },
		OnWait:   b.waitFor,
	})
	if err != nil {
		return err
	}
	b.meta, b.peers = b.membership.Meta, b.membership.Network
	host, _, _ := net.SplitHostPort(b.membership.Address())
	b.config = b.config.AsNode(b.meta.NodeID(), host)
	return nil
}

// NodeID returns this broker's id, which a cluster may have given it.
func (b *Broker) NodeID() int32 { return b.config.NodeID }

// ErrRemoved is what Expelled delivers after the broker was removed from its cluster.
var ErrRemoved = meta.ErrRemoved

// Expelled returns a channel that receives the reason when this broker stops being a member of its cluster. The caller must
// then close the broker. On a single broker the channel is nil.
func (b *Broker) Expelled() <-chan error {
	if b.membership == nil {
		return nil
	}
	return b.membership.Expelled()
}
