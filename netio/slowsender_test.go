package netio

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// The senders never count as stalled, and finish only after the other client has been served.
func TestSlowSendersHoldUpNobody(t *testing.T) { overBoth(t, testSlowSendersHoldUpNobody) }

func testSlowSendersHoldUpNobody(t *testing.T, w protocol) {
	t.Parallel()
	const inflightMax = 8 << 20
	s := w.start(t, Options{Loops: 2, FrameBytesMax: 1 << 20, InflightBytesMax: inflightMax, StallTimeout: time.Hour})
	large := bytes.Repeat([]byte("0123456"), 140_000)
	frame, slow := w.appendFrame(nil, large), make([]*net.TCPConn, 12)
	for i := range slow {
		slow[i] = dial(t, s)
		send(t, slow[i], frame[:140_000]) // after 128 KiB at most, a frame is charged its whole size
	}
	eventually(t, "all is read, and only parked frames wait", func() bool {
		return s.metrics.BytesIn.Load() == 12*140_000 && s.budget.queued.Load() == 0
	})
	other := dial(t, s)
	for _, size := range []int{10, 100_000, len(large)} {
		send(t, other, w.appendFrame(nil, large[:size]))
		if got := w.receive(t, other); len(got) != size {
			t.Fatalf("got %d bytes, want %d", len(got), size)
		}
	}
	results := make(chan error)
	for _, c := range slow {
		go func() {
			_, err := c.Write(frame[140_000:])
			if err == nil {
				var got []byte
				got, err = w.readFrame(c)
				if err == nil && !bytes.Equal(got, large) {
					err = io.ErrUnexpectedEOF
				}
			}
			results <- err
		}()
	}
	for range slow {
		if err := <-results; err != nil {
			t.Errorf("a slow sender: %v", err)
		}
	}
	balanced(t, s)
	noSlowFrames(t, s)
}

// Together the senders have sent more than permits and parking can hold, and they keep moving.
func TestSlowSendersBeyondParkingAreClosed(t *testing.T) {
	t.Parallel()
	s := start(t, Options{Loops: 1, FrameBytesMax: 1 << 20, InflightBytesMax: 4 << 20, StallTimeout: time.Hour, SlowTimeout: slowFrameAge})
	frame := appendFrame(nil, make([]byte, 1_000_000))
	var slow []*net.TCPConn
	ended := make(chan struct{})
	for range 8 {
		c := dial(t, s)
		slow = append(slow, c)
		go func() {
			defer func() { ended <- struct{}{} }()
			tick := time.NewTicker(slowFrameAge / 4)
			defer tick.Stop()
			_, err := c.Write(frame[:600_000])
			for sent := 600_000; err == nil && sent+progressBytes < len(frame); sent += progressBytes {
				<-tick.C
				_, err = c.Write(frame[sent : sent+progressBytes])
			}
		}()
	}
	eventually(t, "a sender is closed", func() bool { return s.metrics.Closed(CauseStalled) > 0 })
	other := dial(t, s)
	send(t, other, appendFrame(nil, []byte("hello")))
	receive(t, other)
	if n := s.metrics.FramesIn.Load(); n != 1 {
		t.Errorf("%d frames arrived", n)
	}
	for _, c := range slow {
		_ = c.SetLinger(0)
		c.Close()
	}
	for range slow {
		<-ended
	}
	eventually(t, "all have left", func() bool { return s.metrics.ConnectionsOpen.Load() == 1 })
	balanced(t, s)
	noSlowFrames(t, s)
}

func TestBegunFramesAreAdmittedSmallestNeedFirst(t *testing.T) {
	b := newBudget(1<<20, 1<<16, 1, new(Metrics))
	for id, need := range []int32{5, 9, 1, 5, 9, 3} {
		b.push(&Conn{id: uint64(id), wait: waitNode{need: need}}, &b.begun)
	}
	for _, want := range []uint64{2, 5, 0, 3, 1, 4} {
		if got := b.begun.first.id; got != want {
			t.Fatalf("connection %d is next, want %d", got, want)
		}
		b.remove(b.begun.first)
	}
}

func noSlowFrames(t *testing.T, s *Server) {
	t.Helper()
	b := s.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.permitBytes != 0 || b.parkedBytes != 0 || b.queued.Load() != 0 {
		t.Errorf("%d bytes of permits, %d parked, %d connections in line", b.permitBytes, b.parkedBytes, b.queued.Load())
	}
}

// The slow senders outnumber what permits and parking can hold, and neither timeout ever expires.
func TestShedSlowFramesLetALargeFramePass(t *testing.T) {
	t.Parallel()
	s := start(t, Options{Loops: 1, FrameBytesMax: 1 << 20, InflightBytesMax: 8 << 20, SmallFrameBytes: 64 << 10,
		StallTimeout: time.Hour, SlowTimeout: time.Hour, ShedSlowFrames: true})
	frame := appendFrame(nil, make([]byte, 1_000_000))
	var slow []*net.TCPConn
	for range 100 {
		slow = append(slow, dial(t, s))
		send(t, slow[len(slow)-1], frame[:70_000])
	}
	eventually(t, "a sender is closed", func() bool { return s.metrics.Closed(CauseStalled) > 0 })
	other := dial(t, s)
	send(t, other, frame)
	if got := receive(t, other); len(got) != 1_000_000 {
		t.Errorf("got %d bytes", len(got))
	}
	for _, c := range slow {
		c.Close()
	}
	balanced(t, s)
}

// The devices are more than the memory holds, send under 4 KiB in each StallTimeout for a while, and begin anew when they are closed.
func TestL15CrowdOfSlowSendersThatComeBackGetsThrough(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	t.Parallel()
	const devices, size, stall = 16, 200_000, 400 * time.Millisecond
	s := start(t, Options{Loops: 1, FrameBytesMax: size, InflightBytesMax: 2 << 20, SmallFrameBytes: 64 << 10,
		StallTimeout: stall, ShedSlowFrames: true})
	frame, deadline := appendFrame(nil, make([]byte, size)), time.Now().Add(2*time.Minute)
	attempt := func() bool {
		c := dial(t, s)
		defer c.Close()
		sent, err := c.Write(frame[:size-3000])
		for ; err == nil && sent < len(frame); sent += 250 {
			time.Sleep(stall / 5) // The link is slow.
			_, err = c.Write(frame[sent:min(sent+250, len(frame))])
		}
		_, err = readFrame(c)
		return err == nil
	}
	var all sync.WaitGroup
	for range devices {
		all.Go(func() {
			for !attempt() && time.Now().Before(deadline) {
			}
		})
	}
	all.Wait()
	t.Logf("%d attempts were closed", s.metrics.Closed(CauseStalled))
	if arrived := s.metrics.FramesIn.Load(); arrived != devices {
		t.Errorf("%d of %d frames arrived", arrived, devices)
	}
}
