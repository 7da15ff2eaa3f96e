// Package kafka serves the Kafka wire protocol as a netio.Handler. It decodes Produce requests into the engine's append
// buffers and encodes Fetch responses from stored records. Most other APIs are answered through kmsg structs; Metadata has
// its own codec.
//
// Every API has a row in one table (apitable.go) and a file named by its key, here or in adminapi, groupapi or txnapi.
// Produce, Fetch, ShareFetch and ShareAcknowledge run on the event loops, parse their requests in place and allocate nothing
// in the steady state. All other APIs run on workers, as does any part of those four that is too much work for a loop.
//
// The requests of one connection are answered in order. Produce and Fetch overlap, and so do commits and heartbeats (pipeline.go).
// Any other request waits for those before it and holds up those behind it.
//
// # Rules
//
//   - A connection, its requests and its long polls belong to its loop. State that refers to the loop follows it in move.go.
//   - A few bytes of request must not cost much memory. Fetch replies grow with what the peer has read (fetchbackpressure.go), and are
//     never empty while there are records. Responses about many partitions are built a few at a time (largereplies.go).
//   - A fetch's limits count bytes as they are sent. A read converts them by its first append's header (engine.Form), and the encoder
//     enforces them. A first batch may exceed them, but not the budget for responses (oversize.go, fetchchunks.go).
//   - Package fetchcodec decides a consumer's codecs. No loop compresses or decompresses for a Fetch, and history is recoded on workers
//     that neither producers nor consumers that keep up wait for (fetchrecode.go).
//   - A request that finds no room in the memory budget waits, and is not refused (memorywait.go).
//   - No request changes a process-wide setting.
package kafka
