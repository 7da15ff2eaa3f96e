// Package topics is the MQTT server's access to the Kafka topics. Each event loop has a Catalog, which follows the cluster
// state (catalog.go) and chooses the partition for a published message (place.go).
//
// A Feed is one partition, wherever its leader is (feed.go). It appends through an Appender (appender.go). Its tail reads
// each new record once for all subscribers on the loop (tail.go). Subscribers that are behind read pages from a cache
// instead (page.go), and skip the ranges that a summary rules out (summary.go).
//
// The package knows nothing about subscribers or connections. It reports to them through Observer, Readers and Publisher.
// Everything runs on the catalog's loop, and reaches the logs only through node/partition.
package topics
