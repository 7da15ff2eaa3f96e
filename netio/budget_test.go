package netio

import "testing"

// Replies that wait for a disk take all the memory that they can get. Requests are still read, and the limit holds.
func TestRepliesLeaveRoomForRequests(t *testing.T) {
	const inflightMax, frameMax, step = 10 << 20, 8 << 20, 64 << 10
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
