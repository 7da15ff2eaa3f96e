// Package peer connects the nodes of a cluster. One TCP port carries all services; each link belongs to one service and
// carries length-prefixed frames. Links are few and long-lived, so they use net.Conn and goroutines, not event loops.
//
// A link begins with a handshake in which both sides prove that they know the cluster secret. Frames then travel
// in mutual TLS, except to an older program while Options.RequireTLS allows it. Without a secret, only loopback links are
// allowed, and they are plain.
package peer
