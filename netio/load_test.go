package netio

import (
	"testing"
	"time"
)

func TestMeterSamplesOnlyManyShortEvents(t *testing.T) {
	f := func(events int, mean time.Duration, maySample bool, wantTimed int) {
		t.Helper()
		period := func(m *meter) (timed int) {
			for i := range events {
				if m.untimed > 0 {
					m.untimed--
					continue
				}
				m.add(mean * time.Duration(i%2*2)) // Long and short events alternate.
				timed++
			}
			return timed
		}

		var exact meter
		period(&exact)
		second := exact.next(0, maySample)
		if timed := period(&second); timed != wantTimed || second.worked != exact.worked {
			t.Errorf("%d events were timed for %v, want %d for %v", timed, second.worked, wantTimed, exact.worked)
		}
	}
	f(1400, 10*time.Microsecond, true, 200)
	f(1400, 10*time.Microsecond, false, 1400)
	f(14, 10*time.Microsecond, true, 14)
	f(280, 300*time.Microsecond, true, 280)
}
