// Package client serves the connections of MQTT clients. A Hub holds the connections of one event loop (hub.go).
//
// A Conn runs a session.Client, which has the rules, and turns its decisions into output, appends and calls (conn.go). It
// logs in and acquires its session (connect.go, login.go), and later saves and releases it (holder.go, stall.go). Messages
// from the client go to the logs (publish.go, admission.go, exactlyonce.go). Messages to the client come from its fanout.Reader,
// from shared groups and from the retained index (deliver.go, subscribe.go, share.go), and are paced by output.go and quota.go.
//
// Connections reach the coordinator and each other only through package call. Everything runs on the hub's loop.
package client
