// Package peer connects the nodes of a cluster. One TCP port carries all services; each link belongs to one service and
// carries length-prefixed frames. Links are few and long-lived, so they use net.Conn and goroutines, not event loops.
//
// A link begins with a handshake in which both sides prove that they know the cluster secret. Frames are then sent over mutual
// TLS, except for replication between two nodes that both have Options.PlainReplication.
// Without a secret, only loopback links are allowed, and they are unencrypted.
//
// A service may agree on compressed frames, in its own protocol; see Conn.SendCompressed.
package peer
