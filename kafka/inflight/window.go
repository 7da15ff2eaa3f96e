// Package inflight decides how much a producer may have in progress on one connection of a busy event loop. It is pure.
//
// Kafka works on one request of a connection at a time. Taking more keeps the disks and links busy, but under overload it only moves
// the queue from the sockets into the broker, where records fall out of the caches and everybody waits behind them. So a connection
// gets further requests only as far as its own are answered in good time. It always gets one, and never waits for another connection.
package inflight

import "time"

const (
	// queueTime is how long a request may take, besides what it has to wait for on an idle node too.
	queueTime = 20 * time.Millisecond
	// waitFactor leaves room for a window to grow: a request waits for up to two round trips or fsyncs.
	waitFactor = 4
)

// Window is the requests of one connection. The zero value admits one.
type Window struct {
	bytes   int64 // in progress
	allowed int64
}

// Bytes returns the size of the requests in progress.
func (w *Window) Bytes() int64 { return w.bytes }

// Take adds a request.
func (w *Window) Take(bytes int64) { w.bytes += bytes }

// Answer removes a request that has taken some time, and sizes the window so that the next ones take what they may. wait is the round
// trip to the followers plus the request's fsync. ahead is what Bytes returned once the request was taken.
func (w *Window) Answer(bytes, ahead int64, took, wait time.Duration) {
	w.bytes -= bytes
	w.allowed = int64(float64(ahead) * float64(queueTime+waitFactor*wait) / float64(max(took, time.Millisecond)))
}

// Full reports whether the connection should wait for an answer. It is false without a request in progress.
func (w *Window) Full() bool { return w.bytes > w.allowed }
