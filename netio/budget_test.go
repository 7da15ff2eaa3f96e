package netio

import "testing"

// Replies that wait for a disk take all the memory that they can get. Requests are still read, and the limit holds.
func TestRepliesLeaveRoomForRequests(t *testing.T) {
	const inflightMax, frameMax, step = 40 << 20, 32 << 20, 64 << 10
	waiting := make(chan *Exchange, 1)
	s := start(t, Options{InflightBytesMax: inflightMax, FrameBytesMax: frameMax, Handler: &handler{onFrame: func(x *Exchange) {
		if string(x.Frame) != "fetch" {
			echo(x)
			return
		}
		for x.ChargeReply(step) {
		}
		waiting <- x
	}}})
	consumer := dial(t, s)
	send(t, consumer, appendFrame(nil, []byte("fetch")))
	x := <-waiting
	if n := s.metrics.BudgetBytes(); n < frameMax || n > inflightMax {
		t.Errorf("the reply got %d bytes", n)
	}

	producer := dial(t, s)
	for range 20 {
		send(t, producer, appendFrame(nil, make([]byte, 200_000)))
		receive(t, producer)
	}
	if n := s.metrics.PausesInflight.Load(); n != 0 {
		t.Errorf("the producer was paused %d times", n)
	}

	// A frame that needs the reply's memory is admitted once that is free.
	sent := make(chan error, 1)
	go func() {
		_, err := producer.Write(appendFrame(nil, make([]byte, frameMax/2)))
		sent <- err
	}()
	eventually(t, "the large frame waits", func() bool { return s.metrics.ConnectionsWaiting.Load() == 1 })
	x.Conn.Loop().Post(taskFunc(func(*Loop) { x.Reply(reply(x, []byte("records"))) }))
	receive(t, consumer)
	receive(t, producer)
	must(t, <-sent)

	consumer.Close()
	producer.Close()
	balanced(t, s)
}

func TestReadsLeaveRoomForDecompression(t *testing.T) {
	const inflightMax, frameMax, step = 256 << 20, 100 << 20, 1 << 20
	for _, replies := range []int64{0, 50 << 20, 150 << 20, 175 << 20} {
		b := newBudget(inflightMax, frameMax, 1, new(Metrics))
		if !b.takeForReply(replies) {
			t.Fatalf("replies of %d bytes do not fit", replies)
		}
		var read int64
		for b.reserve(step) {
			read += step
		}
		left := inflightMax - replies - read
		if read < 16<<20 || left < min(frameMax, 3*read) {
			t.Errorf("beside replies of %d bytes, %d were read and %d are left", replies, read, left)
		}
	}
}
