// Package queue turns one partition into a work queue: it decides which consumer holds which offsets, for how long, and what
// becomes of them (KIP-932). It does no I/O and knows no protocol. The time is passed as an argument, and a Window is not safe
// for concurrent use.
//
// A Window covers the offsets from its start to the highest one that was ever acquired, without holes, as runs of equal
// state. Each operation is one pass over the runs from the first that it changes, and allocates nothing in the steady state.
// There are no timers: the owner calls Expire at Deadline.
//
//	available --Acquire--> acquired --accept--> finished
//	    ^                   |    |                 ^
//	    +--release, timeout-+    +--reject, limit--+ (with dead letters: through archiving)
//
// Acquisitions are not durable: AppendState encodes an acquired run in the state that it had before it was acquired.
package queue
