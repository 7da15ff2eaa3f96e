// Package netio serves framed protocols over TCP on gnet event loops. It handles limits, backpressure, reply ordering, idle and
// slow peers, half-close and draining. Each Listener has its own Framing and Handler, so one server can speak several
// protocols.
//
// Each connection belongs to one loop's goroutine. Handler methods are called there, and the methods of Conn and Exchange may
// only be called there (see Exchange for the exceptions). Other goroutines submit work with Loop.Post. With Options.ByLoad, a
// connection may change loops between two requests (load.go, move.go).
//
// # How it is built
//
// A Loop runs gnet's poller (pkg/netpoll) but reads and writes its sockets itself, because gnet's engine cannot pause reading,
// closes at a half-close while responses are due, ends on EMFILE and buffers unsent bytes without bound (see Loop).
// Sockets are registered once, edge-triggered. An event only sets a flag; Loop.pump then advances the connection as far as
// possible. Pausing a connection simply means not reading it.
//
// A busy loop serves its connections in turns, first those that have asked for least (turns.go).
//
// A connection from a proxy is admitted only once its PROXY header has named the client (proxy.go).
//
// Input flows from the socket (socket.go) through the assembler, which splits it into frames, to the handler. Small frames are
// delivered in place from the loop's read buffer. If 16 KiB or more of a frame is missing, it is read straight into a pooled
// buffer that grows as bytes arrive.
//
// A server's memory is limited as follows:
//   - InflightBytesMax covers frames being received or answered, and bytes that the handler charges. See budget for why
//     waiting for it cannot deadlock.
//   - An extra quarter of InflightBytesMax covers the parked frames of slow senders (slowsender.go).
//   - Each connection may have OutboundBytesMax plus one reply unsent, and 1,024 exchanges.
//
// # Rules
//
//   - An event loop never blocks: no disk write, cold page, Raft or lock held over I/O. Results come back through Loop.Post.
//   - A frame above 16 MiB is a mapping that is freed as it is consumed. Touching it after its exchange has ended faults.
//   - All bytes of a connection pass the layers of layer.go.
package netio
