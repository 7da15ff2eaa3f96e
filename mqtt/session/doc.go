// Package session holds the rules of MQTT sessions. Events and the time come in and decisions go out; package mqtt owns
// the sockets, the logs and the calls between nodes, and does as it is told. Nothing here is safe for concurrent use.
//
// A Registry runs on the coordinator. It decides which connection holds a session, when a will is published and when a
// session ends (registry.go), and keeps each session as a Record in a Table.
package session
