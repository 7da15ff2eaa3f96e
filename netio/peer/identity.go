package peer

import (
	"fmt"
	"strconv"
)

// Service identifies the purpose of a link.
type Service uint8

// The services. Their numbers are part of the protocol.
const (
	Discovery Service = iota + 1 // the only service open to nodes without a cluster and to other clusters
	Raft
	Snapshot
	Control
	Replication
	Query // one query on a link of its own
	_     // unused
	RPC
	Relay // calls to a third node
)

// String returns the lower-case name.
func (s Service) String() string {
	if s < Discovery || s > Relay {
		return "service " + strconv.Itoa(int(s))
	}
	return [...]string{"discovery", "raft", "snapshot", "control", "replication", "query", "unused", "rpc", "relay"}[s-1]
}

// Identity identifies a node in the handshake.
type Identity struct {
	ClusterID string // empty for a node that has not joined a cluster
	Recovery  uint64 // the recovery epoch, which each `millrace cluster recover` raises
	NodeID    int32
	Member    uint64 // the Raft member id
}

// mismatch explains why remote does not belong to the same cluster, or returns nil. The acceptor refuses a link by it, and the
// dialer uses it to explain a refusal.
func (own Identity) mismatch(remote Identity) error {
	switch {
	case own.ClusterID != remote.ClusterID:
		return fmt.Errorf("%w: its cluster id is %q and this node's is %q; check --cluster and --data-dir on both",
			ErrOtherCluster, remote.ClusterID, own.ClusterID)
	case own.Recovery != remote.Recovery:
		return fmt.Errorf("%w: its recovery epoch is %d and this node's is %d; the node with the lower epoch missed a "+
			"`millrace cluster recover` and must join as a new member",
			ErrOtherCluster, remote.Recovery, own.Recovery)
	}
	return nil
}
