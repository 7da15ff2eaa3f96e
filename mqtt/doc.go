// Package mqtt serves MQTT 3.1, 3.1.1 and 5 on the same logs that Kafka clients use. docs/mqtt.md describes the behaviour.
//
// The log is the queue. A published message is appended to the partition of its name. Each event loop tails the partitions
// that its clients subscribe to, and matches every record once. A subscriber is a position in each partition and a short
// queue of offsets. What clients share belongs to the coordinator, which runs on the leader of mqtt.sessions.
//
// This package only starts the server (server.go), wires the parts of each loop together (loop.go) and carries the calls
// between loops and nodes (calls.go, wire.go). The parts are packages below it. Each imports only packages that
// come later in this list, which test/tidy enforces:
//
//	client       connections: login, publishing, delivery, saving the session
//	coordinator  sessions, wills, offline queues and shared groups; it and client do not import each other
//	retained     the coordinator's index of retained messages
//	fanout       subscriptions, matching, and each subscriber's positions
//	rights       ACLs
//	topics       partitions: appending, tailing and reading
//	call         the requests and responses between connections and the coordinator
//	eventloop    scheduling, time, settings and the log
//	metrics      counters
//
// The rules are in pure packages, which have no goroutine, clock, file or socket:
//
//	share    leases of shared subscriptions
//	offline  the offline queue
//	mapping  messages as records
//	stored   the stored form of sessions
//	session  takeover, QoS, order, wills and expiry
//	packet   the codec
//	filter   topic filters
//	sys      the $SYS figures
//
// Loops share no state apart from eventloop.Host. Unless a comment says otherwise, code in these packages runs on its loop,
// and a callback never runs before the function that took it has returned.
package mqtt
