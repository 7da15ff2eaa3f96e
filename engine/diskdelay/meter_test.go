package diskdelay

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const interval = 100 * time.Millisecond

type testLog struct {
	end     int64
	waiting []time.Time // when each unpublished append was submitted
}

type testRead struct {
	Read
	began time.Time
}

// testDisk has logs and reads whose work ends at random.
type testDisk struct {
	random  *rand.Rand
	now     time.Time
	logs    [3]testLog
	reads   Reads
	running []testRead
}

func (d *testDisk) submit() {
	l := &d.logs[d.random.IntN(len(d.logs))]
	l.waiting = append(l.waiting, d.now)
	d.running = append(d.running, testRead{d.reads.Begin(), d.now})
}

func (d *testDisk) finishSome() {
	l := &d.logs[d.random.IntN(len(d.logs))]
	n := d.random.IntN(len(l.waiting) + 1)
	l.end += int64(n)
	l.waiting = l.waiting[n:]

	d.running = slices.DeleteFunc(d.running, func(r testRead) bool {
		ends := d.random.IntN(3) == 0
		if ends {
			d.reads.End(r.Read, 1)
		}
		return ends
	})
}

// sample lets an interval pass, and returns the measured and the true delay.
func (d *testDisk) sample(m *Meter[int]) (got, truth Delay) {
	d.now = d.now.Add(interval)
	m.Begin(d.now, 0)
	for i, l := range d.logs {
		m.Note(i, l.end+int64(len(l.waiting)), l.end)
		if len(l.waiting) > 0 {
			truth.Write = max(truth.Write, d.now.Sub(l.waiting[0]))
		}
	}
	if len(d.running) > 0 {
		truth.Read = d.now.Sub(d.running[0].began)
	}
	return m.End(), truth
}

func TestDelayIsNeverTooLongAndFollowsAHang(t *testing.T) {
	for seed := range uint64(200) {
		d := &testDisk{random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1, 0)}
		m := NewMeter[int](&d.reads)
		check := func(least time.Duration) {
			got, truth := d.sample(m)
			if got.Write > truth.Write || got.Read > truth.Read || min(got.Write, got.Read) < least {
				t.Fatalf("seed %d: measured %+v, want between %v and %+v", seed, got, least, truth)
			}
		}

		for range 100 {
			for range d.random.IntN(3) {
				d.submit()
			}
			d.finishSome()
			check(0)
		}
		for i := range time.Duration(20) { // Nothing ends any more.
			d.submit()
			check(i * interval)
		}
	}
}

func TestDiskThatMovesManyBytesIsFast(t *testing.T) {
	m := NewMeter[int](new(Reads))
	f := func(second, appended int64, want Delay) {
		t.Helper()
		m.Begin(time.Unix(second, 0), appended)
		m.Note(0, 1, 0)
		if got := m.End(); got != want {
			t.Errorf("second %d: %+v, want %+v", second, got, want)
		}
	}
	f(0, 0, Delay{})
	f(1, 2*fastBytesPerSecond, Delay{Write: time.Second, Fast: true})
	f(3, 2*fastBytesPerSecond, Delay{Write: 3 * time.Second})
}
