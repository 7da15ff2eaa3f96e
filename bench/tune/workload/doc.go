// Package workload tunes the clients and topics of a workload file. Package search decides; this one runs its trials, keeps the
// time, and puts the result into words, lines to paste and a page.
//
// Each trial is a bench.Run with topics and groups of its own, which it deletes. Nothing else in a cluster is changed.
package workload
