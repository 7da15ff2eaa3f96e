//go:build sim

package scenario

import (
	"net"
	"testing"
	"time"

	"millrace/sim/kernel"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestSocketsOfTheSimulation(t *testing.T) {
	bt.Simulate(t, func(t *testing.T, _ *bt.Simulation) { lab.CheckSockets(t) })
}

func TestSimulatedProcessesPauseDieAndDrift(t *testing.T) {
	bt.Simulate(t, func(t *testing.T, _ *bt.Simulation) {
		h := kernel.NewHost("10.0.0.2")
		h.DriftPPM = 100_000
		ticks, wall, monotonic := 0, time.Duration(0), time.Duration(0)
		p := h.Start(func() {
			if _, err := net.Listen("tcp", ":1"); err != nil {
				t.Error(err)
			}
			for began := time.Now(); ; time.Sleep(time.Second) {
				ticks, wall, monotonic = ticks+1, time.Now().Round(0).Sub(began.Round(0)), time.Since(began)
			}
		})
		accepts := func() bool { _, err := bt.DialTCP("10.0.0.2:1"); return err == nil }
		time.Sleep(10500 * time.Millisecond)
		lab.Sees(t, "a clock that is a tenth fast", "12 11s", ticks, monotonic.Round(time.Millisecond))

		p.Pause()
		h.SetClock(time.Hour)
		time.Sleep(time.Minute)
		lab.Sees(t, "a paused process", "12 true", ticks, accepts())
		p.Resume()
		time.Sleep(time.Millisecond)
		lab.Sees(t, "a resumed process, and its wall clock", "13 1h0m0s", ticks, wall-monotonic)

		p.Kill()
		time.Sleep(time.Minute)
		lab.Sees(t, "a killed process", "13 false", ticks, accepts())
	})
}
