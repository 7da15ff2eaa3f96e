// Package cluster is the state machine of cluster state: brokers, topics with their partitions, configs
// and blocks of producer ids. It is pure: commands come in, results and deltas go out; time and random
// ids are fields of commands, so that applying the same commands gives the same image everywhere.
//
// Applying a command also elects leaders and maintains the ISR and ELR (see leadership.go), so every node computes the same result.
//
// Every node applies every command, whatever release it runs, and a restart applies old commands again. So neither the encoding of
// a released command nor its effect may change, except from a new feature level on (see featurelevel.go).
//
// The hot path reads an Image, which is immutable and published through an atomic pointer. Topics live in
// persistent maps, hash tries for look-ups and a radix tree for their order, so that a change costs the
// depth of the trees, not the number of topics.
//
// The caller does the validation that needs only the request: legal names, legal config values and defaults. This package does
// the validation that needs the state: existing names, collisions, partition counts and brokers.
package cluster
