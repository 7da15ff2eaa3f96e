// Package peer connects the nodes of a cluster. One TCP port carries all services; each link belongs to one service and
// carries length-prefixed frames. Links are few and long-lived, so they use net.Conn and goroutines, not event loops.
//
// A link begins with a handshake in which both sides prove that they know the cluster secret. Frames are neither
// encrypted nor signed: the secret keeps out whoever can reach the port, but not whoever can intercept its traffic.
// Without a secret, only loopback links are allowed.
package peer
