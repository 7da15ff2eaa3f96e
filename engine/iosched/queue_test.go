package iosched

import (
	"slices"
	"testing"
	"time"
)

const piece = 256 << 10

// disk serves its requests in order at a speed, and each then takes a latency more.
type disk struct {
	*Queue[Class]
	speed   float64
	latency time.Duration
	relaxed bool

	now, freeAt time.Duration
	running     []started
	moved       [classes]float64
	longest     time.Duration // that a request of a client would have waited
}

type started struct {
	class  Class
	ticket Ticket
	endsAt time.Duration
}

// run keeps so many requests of each class queued for ten seconds, and returns the shares of the disk's speed that they got.
func (d *disk) run(depth [classes]int) (writeback, background float64) {
	d.Queue = New[Class](piece, 32*piece)
	for class, n := range depth {
		for range n {
			d.Add(Class(class), d.Piece(d.relaxed), Class(class))
		}
	}
	for d.now < 10*time.Second {
		for class, t, ok := d.Next(d.now, d.relaxed); ok; class, t, ok = d.Next(d.now, d.relaxed) {
			d.freeAt = max(d.freeAt, d.now) + time.Duration(float64(t.bytes)/d.speed*1e9)
			d.running, d.longest = append(d.running, started{class, t, d.freeAt + d.latency}), max(d.longest, d.freeAt-d.now)
		}
		r := d.running[0]
		d.now, d.running = r.endsAt, slices.Delete(d.running, 0, 1)
		d.End(d.now, r.ticket)
		d.moved[r.class] += float64(r.ticket.bytes)
		d.Add(r.class, d.Piece(d.relaxed), r.class)
	}
	return d.moved[Writeback] / 10 / d.speed, d.moved[Background] / 10 / d.speed
}

func TestWindowFillsTheDiskAndKeepsItsQueueShort(t *testing.T) {
	for _, d := range []*disk{
		{speed: 60e6},
		{speed: 125e6, latency: time.Millisecond},
		{speed: 1000e6, latency: 2 * time.Millisecond},
		{speed: 3000e6, latency: 100 * time.Microsecond},
	} {
		if _, share := d.run([classes]int{0, 50}); share < 0.9 || d.longest > 12*time.Millisecond {
			t.Errorf("at %v bytes/s: reads get %.2f of the disk, whose queue reaches %v", d.speed, share, d.longest)
		}
	}
}

func TestRelaxedWindowFillsADistantDisk(t *testing.T) {
	d := &disk{speed: 500e6, latency: 20 * time.Millisecond, relaxed: true}
	if share, _ := d.run([classes]int{8, 0}); share < 0.9 {
		t.Errorf("writeback gets %.2f of the disk", share)
	}
}

func TestWritebackGoesFirstAndReadsDoNotStarve(t *testing.T) {
	for _, readers := range []int{3, 100} {
		d := &disk{speed: 60e6}
		if writeback, reads := d.run([classes]int{8, readers}); writeback < 0.85 || reads < 0.08 {
			t.Errorf("beside %d readers: writeback gets %.2f of the disk, and they %.2f", readers, writeback, reads)
		}
	}
}

func TestRequestsThatHangHoldUpNobody(t *testing.T) {
	q := New[int](piece, piece)
	q.Add(Writeback, 2*piece, 1)
	q.Add(Background, piece, 2)
	_, hung, _ := q.Next(0, false)
	if _, _, ok := q.Next(Patience-1, false); ok {
		t.Error("a read starts in a full window")
	}
	id, read, ok := q.Next(Patience, false)
	if !ok || id != 2 {
		t.Fatal("the read still waits")
	}
	q.End(time.Minute, hung)
	q.Withdraw(read)
	if q.inFlight != 0 {
		t.Errorf("%d bytes stay in flight", q.inFlight)
	}
}

func TestOnlyADiskWithHighLatencyIsDistant(t *testing.T) {
	for latency, want := range map[time.Duration]bool{0: false, time.Millisecond: false, 20 * time.Millisecond: true} {
		d := &disk{speed: 125e6, latency: latency}
		if d.run([classes]int{2, 0}); d.Distant(d.now) != want || d.Distant(3*probeInterval) {
			t.Errorf("with a latency of %v, distant is %t, and %t during a probe", latency, d.Distant(d.now), d.Distant(3*probeInterval))
		}
	}
}
