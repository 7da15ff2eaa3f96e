// Package session holds the rules of MQTT sessions. Events and the time come in and decisions go out; package mqtt owns
// the sockets, the logs and the calls between nodes, and does as it is told. Nothing here is safe for concurrent use.
//
// A Registry runs on the coordinator. It decides which connection holds a session, when a will is published and when a
// session ends (registry.go), and keeps each session as a Record in a Table.
//
// A Client runs with each connection, from CONNECT until the session is released (client.go). It has the Terms that were
// agreed, answers the client's publishes in order and stores QoS 2 once (inbound.go), keeps the window and packet
// identifiers of deliveries (outbound.go), and says when the session is saved and which output waits for that (save.go).
//
// An Order keeps a subscriber from getting a name's older message after a newer one, where retained messages meet a
// backlog or partitions were added (order.go).
//
// The scenarios in testdata show the rules at work, and the simulation (sim_test.go) runs them under random faults.
package session
