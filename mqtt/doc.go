// Package mqtt serves MQTT 3.1, 3.1.1 and 5 on the logs that Kafka clients use. docs/mqtt.md describes the behaviour.
//
// The log is the queue. A publish is appended to the partition of its name (publish.go, appender.go). Each event loop
// tails the partitions that its clients subscribe to and matches every record once (feed.go, match.go). A subscriber
// is a position in each partition and a short queue of offsets; one that has no room leaves the tail and later scans
// the log (reader.go, cursor.go, summary.go), in the order that order.go allows.
//
// What clients share belongs to the coordinator, which runs on the first loop of the leader of mqtt.sessions: who holds
// each session, offline sessions and wills (coordinator.go), retained messages (retained.go) and shared subscriptions
// (group.go). It hands out offsets rather than messages, and a new leader rebuilds it from the logs. It also reads for
// offline sessions (mailbox.go, postoffice.go), and copies their messages out of retention's reach (copies.go), as it
// does for clients that have stopped acknowledging and for the shared groups that wait for such members or have none
// (stall.go, groupcopies.go, rescue.go).
//
// The rules of sessions are in the pure package session. A conn runs a session.Client (conn.go, with connect.go,
// deliver.go and holder.go), and the coordinator a session.Registry.
//
// The node that a client connects to logs it in (login.go), and checks each message on its way in and out (rights.go,
// quota.go). The coordinator checks only wills (will.go); what it calls a client id includes the user.
//
// Loops share no state. They reach the logs through node/partition, and the coordinator and each other by calls (call.go),
// which work the same within a process and between nodes. Unless a comment says otherwise, everything runs on its loop,
// and a callback never runs before the function that took it has returned.
package mqtt
