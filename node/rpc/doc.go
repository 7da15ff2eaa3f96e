// Package rpc carries calls between the nodes of a cluster, over one standing link per peer.
//
// A Method names a call and its types. The callee serves it on a work.Loop (Handle) or on goroutines (Serve). The caller
// names a Target, and gets the result on its loop (Call, Ask) or waits for it (Await). A call to the own node takes no link
// and is not encoded, so a single broker runs the same code. A Query is a method for reports, in JSON.
//
// A call that fails with ErrRetry may have been served, and Ask and Await repeat it: every method must be safe to repeat.
// Calls of one loop that have the same handler loop start in the order of their sending, and a request that was delayed on
// a broken link never starts after one that was sent on the next link.
//
// Timeouts measure progress. While a request is slow to arrive, the callee sends empty frames; those, and the bytes of a response,
// keep the link and its queries alive.
//
// Requests and responses are gob values, so releases can add fields. Field names are part of the protocol. Neither may be
// changed once it is handed over: a link may read it even after the call has failed.
package rpc
