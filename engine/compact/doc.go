// Package compact rewrites sealed segments so that each key keeps only its last record. It normally runs in its own
// process and shares only files and two pipes with the store, which sends a Job and receives Reports. It never changes an
// existing file: an Output takes effect when the store swaps it in.
package compact
