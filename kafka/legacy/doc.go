// Package legacy serves the clients that Kafka 3.9 served and Kafka 4 does not (KIP-896). It rewrites their Produce and Fetch requests
// to the oldest current version, and the responses back, and converts between message sets (magic 0 and 1) and record batches.
//
// So ACLs, quotas and limits are those of the current versions, and nothing of an old format is stored. All of it runs on workers.
package legacy
