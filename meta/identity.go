package meta

import (
	"cmp"
	"crypto/rand"
	"encoding/base64"
	"encoding/binary"
	"fmt"
)

// Identity identifies the cluster and the node that a directory belongs to.
type Identity struct {
	ClusterID string // empty for a new directory
	Recovery  uint64 // the recovery epoch; 0 until Recover or Create
	NodeID    int32
	Member    uint64 // 0 if the directory holds no log
}

// identity is the stored form of an Identity.
type identity struct {
	nodeID    int32
	clusterID string
	member    uint64 // 0 for a standalone broker
	recovery  uint64
}

// The versions of a stored identity.
const (
	identityAlone  = 1
	identityMember = 2
)

func (id identity) raftID() uint64 { return cmp.Or(id.member, raftID(id.nodeID)) }

func (id identity) public() Identity {
	return Identity{ClusterID: id.clusterID, Recovery: id.recovery, NodeID: id.nodeID, Member: id.raftID()}
}

// append encodes the identity in the lowest version that can hold it.
func (id identity) append(dst []byte) []byte {
	if id.member == 0 && id.recovery == 0 {
		dst = append(dst, identityAlone)
		dst = binary.BigEndian.AppendUint32(dst, uint32(id.nodeID))
	} else {
		dst = append(dst, identityMember)
		dst = binary.BigEndian.AppendUint32(dst, uint32(id.nodeID))
		dst = binary.BigEndian.AppendUint64(dst, id.member)
		dst = binary.BigEndian.AppendUint64(dst, id.recovery)
	}
	return append(dst, id.clusterID...)
}

// parseIdentity decodes what identity.append wrote.
func parseIdentity(src []byte) (identity, error) {
	// The bytes that precede the cluster ID, which is never empty.
	const (
		aloneBytes  = 1 + 4
		memberBytes = aloneBytes + 8 + 8
	)
	switch {
	case len(src) <= aloneBytes || (src[0] == identityMember && len(src) <= memberBytes):
		return identity{}, fmt.Errorf("identity of %d bytes is damaged", len(src))
	case src[0] != identityAlone && src[0] != identityMember:
		return identity{}, fmt.Errorf("identity version %d is unknown (this program knows up to %d): a newer program wrote this directory",
			src[0], identityMember)
	}

	id := identity{nodeID: int32(binary.BigEndian.Uint32(src[1:]))}
	rest := src[aloneBytes:]
	if src[0] == identityMember {
		rest, _ = cutWords(rest, &id.member, &id.recovery)
	}
	id.clusterID = string(rest)
	return id, nil
}

// check returns ErrIdentity if the stored identity does not match the options. Offline tools set o.anyNode, which lets them open a
// member's directory without its cluster.
func (id identity) check(o *Options) error {
	if id.member != 0 && o.Cluster == nil && !o.anyNode {
		return fmt.Errorf("%w: %s belongs to node %d of cluster %s, which cannot run alone; "+
			"start with --cluster and the addresses of its nodes",
			ErrIdentity, o.Dir, id.nodeID, id.clusterID)
	}
	if id.nodeID != o.NodeID {
		return fmt.Errorf("%w: %s belongs to node %d of cluster %s, not to node %d; "+
			"start with node.id=%d, or give node %d a directory of its own",
			ErrIdentity, o.Dir, id.nodeID, id.clusterID, o.NodeID, id.nodeID, o.NodeID)
	}
	if o.ClusterID != "" && id.clusterID != o.ClusterID {
		return fmt.Errorf("%w: %s belongs to cluster %s, not to cluster %s; give node %d of cluster %s a directory of its own",
			ErrIdentity, o.Dir, id.clusterID, o.ClusterID, o.NodeID, o.ClusterID)
	}
	return nil
}

// newClusterID returns a random (version 4) uuid in 22 characters of URL-safe base64. It never begins with
// a hyphen, which command lines would take for a flag.
func newClusterID() string {
	for {
		var b [16]byte
		if _, err := rand.Read(b[:]); err != nil {
			panic(err) // crypto/rand never fails
		}
		b[6] = b[6]&0x0f | 0x40 // the version
		b[8] = b[8]&0x3f | 0x80 // the variant

		if s := base64.RawURLEncoding.EncodeToString(b[:]); s[0] != '-' {
			return s
		}
	}
}
