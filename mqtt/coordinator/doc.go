// Package coordinator runs what MQTT clients share: who holds each session, offline sessions and their queues, wills,
// retained messages and shared subscriptions. The coordinator runs on the first loop of the leader of mqtt.sessions. It
// hands out offsets rather than messages, and a new leader rebuilds its state from the logs.
//
// The decisions are made by pure packages, and this package connects them to the logs:
//   - session.Registry decides on sessions and wills (coordinator.go, amendment.go, will.go, latewill.go).
//   - offline.Office queues and copies messages (queue.go, rescue.go).
//   - share.Group leases the messages of shared subscriptions (group.go).
//
// Role starts and stops the coordinator as leadership moves (role.go). Connections reach it only through package call. A
// session is identified by its call.SessionKey, which this package calls id.
package coordinator
