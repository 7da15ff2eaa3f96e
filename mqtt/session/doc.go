// Package session holds the rules of MQTT sessions. Events and the time come in and decisions go out. Packages client and
// coordinator own the sockets, the logs and the calls between nodes, and carry the decisions out. Nothing here is safe for
// concurrent use.
//
// A Registry runs on the coordinator. It decides which connection holds a session, when a will is published and when a
// session ends (registry.go), and keeps each session as a Record in a Table.
//
// A Client runs with each connection, from CONNECT until the session is released (client.go). It has the negotiated Terms,
// answers the client's publishes in order and stores QoS 2 messages once (inbound.go), keeps the window and the packet
// identifiers of deliveries (outbound.go), and says when the session is saved and which output waits for that (save.go).
//
// An Order keeps a subscriber from getting an older message of a name after a newer one, which could otherwise happen when
// retained messages are delivered alongside a backlog, or after partitions were added (order.go).
//
// The scenarios in testdata show the rules at work. The simulation (sim_test.go) runs them under random faults, together
// with the offline queue of package offline.
package session
