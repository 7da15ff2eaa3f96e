package limits

import (
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// hostileLoad is one kind of hostile operation (bad), paired with a well-formed one (good) for comparison. Each worker repeats
// the operation; together they do rate operations a second, or as many as they can.
type hostileLoad struct {
	name      string
	rate      int
	workers   int
	allowed   int64 // bytes by which memory may grow
	bad, good func(w *hostileWorker)
}

// hostileWorker is the state of one worker. Its connections are closed when the run ends.
type hostileWorker struct {
	addr  string
	n     int // operations before this one
	conns []net.Conn
}

// run repeats an operation at the load's rate for span, and returns the operations per second achieved.
func (l *hostileLoad) run(t *testing.T, b *bt.Broker, do func(*hostileWorker), span time.Duration) (rate float64) {
	var all sync.WaitGroup
	var done atomic.Int64
	began := time.Now()
	end := began.Add(span)
	for range l.workers {
		all.Go(func() {
			w := &hostileWorker{addr: b.Addr}
			defer w.reset()
			ticker := time.NewTicker(time.Second * time.Duration(l.workers) / time.Duration(l.rate))
			defer ticker.Stop()
			for ; time.Now().Before(end) && b.Alive(); w.n++ {
				do(w)
				done.Add(1)
				<-ticker.C
			}
		})
	}
	all.Wait()
	if !b.Alive() {
		t.Fatalf("%s: the broker died", l.name)
	}
	return float64(done.Load()) / time.Since(began).Seconds()
}

// dial returns a connection with a deadline, or nil if it cannot connect.
func (w *hostileWorker) dial() net.Conn {
	nc, err := net.DialTimeout("tcp", w.addr, bt.Patience)
	if err != nil {
		return nil
	}
	nc.SetDeadline(time.Now().Add(bt.Patience))
	w.conns = append(w.conns, nc)
	return nc
}

// hold returns one of n connections in turn, each opened when it is first asked for.
func (w *hostileWorker) hold(n int) (nc net.Conn, first bool) {
	if len(w.conns) < n {
		return w.dial(), true
	}
	nc = w.conns[w.n%n]
	nc.SetDeadline(time.Now().Add(bt.Patience))
	return nc, false
}

// reset closes all connections with a TCP reset.
func (w *hostileWorker) reset() {
	for _, nc := range w.conns {
		nc.(*net.TCPConn).SetLinger(0)
		nc.Close()
	}
	w.conns = nil
}

// ask sends frames over a connection, reads the given number of responses, and reports whether all arrived.
func ask(nc net.Conn, answers int, frames []byte) bool {
	if nc == nil {
		return false
	}
	c := bt.Conn{NetConn: nc}
	if c.TrySendFrame(frames) != nil {
		return false
	}
	for range answers {
		if _, err := c.ReadFrame(bt.Patience); err != nil {
			return false
		}
	}
	return true
}

// once returns an operation that sends the frames over a new connection and then resets it.
func once(frames ...[]byte) func(*hostileWorker) {
	return func(w *hostileWorker) {
		ask(w.dial(), 1, frames[w.n%len(frames)])
		w.reset()
	}
}

// hostileLoads prepares the broker and returns every kind of load.
func hostileLoads(t *testing.T, b *bt.Broker) []*hostileLoad {
	t.Helper()
	topic, large := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	c := bt.Dial(t, b.Addr)
	defer c.NetConn.Close()
	for range 60 {
		c.MustProduce(large, 0, bt.BatchOf(strings.Repeat("v", 900_000)))
	}
	produce := func(raw []byte) []byte {
		return bt.FrameOf(bt.ProduceRequest(9, -1, topic, bt.Part{Records: raw}), 9, 1, nil)
	}
	bombs := [][]byte{{0x7f, 0xff, 0xff, 0xff}, {0xff, 0xff, 0xff, 0xff}, {0, 0, 0, 1, 0}}
	for _, frame := range []string{bt.F8, bt.F9, bt.F10} {
		bombs = append(bombs, bt.Hex(t, frame))
	}
	for _, raw := range countBombs() {
		bombs = append(bombs, produce(raw))
	}
	var packed [][]byte
	for _, raw := range slices.Collect(maps.Values(decompressionBombs())) {
		packed = append(packed, produce(raw))
	}
	metadata := bt.FrameOf(metadataOf(1), 1, 1, nil)
	good := produce(bt.BatchOf("v").Encode())
	return []*hostileLoad{
		{name: "bombs that announce too much", rate: 1000, workers: 50, allowed: 2 * bombSlack, bad: once(bombs...), good: once(good)},
		{name: "bombs of compression", rate: 10, workers: 10, allowed: decodedMax + 2*bombSlack, bad: once(packed...), good: once(good)},
		{name: "1,000 half frames, a byte a second each", rate: 1000, workers: 10,
			allowed: 2 * bombSlack, bad: trickle(good), good: func(w *hostileWorker) {
				nc, _ := w.hold(100)
				ask(nc, 1, metadata)
			}},
		{name: "50 readers that never read 50 MB", rate: 50, workers: 50, allowed: 256 << 20, bad: neverRead(large, 10, 50<<20), good: once(
			bt.FrameOf(bt.FetchRequest(12, 1000, large, bt.FetchFrom{BytesMax: 1 << 20}), 12, 1, nil))},
		{
			name:    "connections opened and reset",
			rate:    10_000,
			workers: 32,
			allowed: 4 * bombSlack,
			bad:     connectAndReset,
			good:    once(metadata),
		},
		{name: "pipelines of 10,000 requests", rate: 2, workers: 2, allowed: 4 * bombSlack,
			bad: pipeline(metadata, 10_000), good: func(w *hostileWorker) {
				nc := w.dial()
				for range 10_000 {
					if !ask(nc, 1, metadata) {
						break
					}
				}
				w.reset()
			}},
		{
			name:    "Metadata of 500,000 names",
			rate:    2,
			workers: 2,
			allowed: 256 << 20,
			bad:     once(bt.FrameOf(metadataOf(500_000), 1, 1, nil)),
			good:    once(metadata),
		},
	}
}

// trickle opens 100 connections with half a frame each and then sends them the rest by single bytes in turn.
func trickle(frame []byte) func(*hostileWorker) {
	return func(w *hostileWorker) {
		nc, first := w.hold(100)
		if nc == nil {
			return
		}
		if half := len(frame) / 2; first {
			nc.Write(frame[:half])
		} else {
			at := half + (w.n/100-1)%(len(frame)-half)
			nc.Write(frame[at : at+1])
		}
	}
}

// neverRead opens one connection, requests more data than any buffer holds, and never reads it.
func neverRead(topic bt.Topic, fetches int, bytesMax int32) func(*hostileWorker) {
	frame := bt.FrameOf(bt.FetchRequest(12, 1000, topic, bt.FetchFrom{BytesMax: bytesMax}), 12, 1, nil)
	return func(w *hostileWorker) {
		if nc, first := w.hold(1); first && nc != nil {
			for range fetches {
				nc.Write(frame)
			}
		}
	}
}

// connectAndReset sends nothing, or a part of a frame.
func connectAndReset(w *hostileWorker) {
	if nc := w.dial(); nc != nil && w.n%3 == 0 {
		nc.Write([]byte{0, 0, 0, 20, 0, 3})
	}
	w.reset()
}

// pipeline sends n requests at once, and reads the responses only when all are sent or the broker stops reading.
func pipeline(frame []byte, n int) func(*hostileWorker) {
	frames := slices.Repeat(frame, n)
	return func(w *hostileWorker) {
		if nc := w.dial(); nc != nil {
			nc.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
			sent, _ := nc.Write(frames)
			for range sent / len(frame) {
				if _, err := (&bt.Conn{NetConn: nc}).ReadFrame(bt.Patience); err != nil {
					break
				}
			}
		}
		w.reset()
	}
}
