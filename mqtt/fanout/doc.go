// Package fanout matches records against subscriptions and hands the matches to subscribers. The log is the queue: a
// subscriber is only a position in each partition, and one that has no room leaves the tail and scans the log later.
//
// Each event loop has a Router, which matches every record from the tails once for all subscriptions (router.go). A Reader
// holds the subscriptions and positions of one subscriber (reader.go, cursor.go), catches up by scanning (scan.go), keeps
// the order of each name (order.go), and can be saved and restored (snapshot.go).
//
// A Reader feeds a Sink: a client connection, an offline session's mailbox, a shared group or the retained index. The
// package does not know which. Everything runs on the router's loop.
package fanout
