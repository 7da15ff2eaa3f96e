package peer

import "errors"

// Errors of Dial. Each is wrapped with the address and the remedy.
var (
	// ErrRefused means that nothing listens on the port.
	ErrRefused = errors.New("connection refused")
	// ErrSecret means that the secrets differ, or that one is needed and missing.
	ErrSecret = errors.New("cluster secret not accepted")
	// ErrNotPeer means that the port speaks another protocol. A node that exits during the dial can cause it too.
	ErrNotPeer = errors.New("not a millrace peer port")
	// ErrOtherCluster means that the cluster ids or the recovery epochs differ.
	ErrOtherCluster = errors.New("node of another cluster")
	// ErrOtherNode means that another member of the cluster answers at the address.
	ErrOtherNode = errors.New("wrong node")
	// ErrNotServed means that the node cannot serve the link yet. Retry later.
	ErrNotServed = errors.New("node is not ready")
	// ErrVersion means that the two programs have no protocol version in common.
	ErrVersion = errors.New("incompatible peer protocol")
)

// ErrFrameSize is returned for a frame above the limit of its service.
var ErrFrameSize = errors.New("peer frame too large")
