// Package rpc carries calls between the nodes of a cluster, over one persistent link per peer, or through a third node if
// that link is lost.
//
// A Method names a call and its types. The callee serves it on a work.Loop (Handle) or on goroutines (Serve). The caller names
// a Target, and gets the result on its loop (Call, Ask) or waits for it (Await, Try). A call to the local node uses no link and is
// not encoded, so a standalone broker runs the same code. A Query is a JSON-encoded method, used for reports.
//
// A call that fails with ErrRetry may have been served, and Ask and Await retry it, so every method must be idempotent. Calls
// from one loop to the same handler loop start in the order in which they were sent. A request that was delayed on a broken
// link never starts after one that was sent on the next link.
//
// Timeouts measure the time without progress. While a request is slow to arrive, the callee sends empty frames; those, and the
// bytes of a response, keep the link and its queries alive.
//
// Requests and responses are gob values, so releases can add fields. Field names are part of the protocol. A request or
// response must not be modified after it is passed to this package: a link may read it even after the call has failed.
package rpc
