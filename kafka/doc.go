// Package kafka serves the Kafka wire protocol as a netio.Handler. It decodes Produce requests into the engine's append
// buffers and encodes Fetch responses from stored records. Most other APIs are answered through kmsg structs; Metadata has
// its own codec.
//
// Every API has a row in one table (apitable.go) and a file named by its key, here or in adminapi, groupapi or txnapi.
// Produce, Fetch, ShareFetch and ShareAcknowledge run on the event loops, parse their requests in place and allocate nothing
// in the steady state. All other APIs run on workers, as does any part of those four that is too much work for a loop.
//
// The requests of one connection are answered in order. A request of a worker API waits until all earlier ones are
// finished, and blocks all later ones.
package kafka
