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
		bt.Require(t, "the ticks of a clock that is a tenth fast", ticks, 12)
		bt.Require(t, "the time on that clock", monotonic.Round(time.Millisecond), 11*time.Second)

		p.Pause()
		h.SetClock(time.Hour)
		time.Sleep(time.Minute)
		bt.Require(t, "the ticks of a paused process", ticks, 12)
		bt.Require(t, "whether a paused process accepts connections", accepts(), true)
		p.Resume()
		time.Sleep(time.Millisecond)
		bt.Require(t, "the ticks of a resumed process", ticks, 13)
		bt.Require(t, "the lead of its wall clock", wall-monotonic, time.Hour)

		p.Kill()
		time.Sleep(time.Minute)
		bt.Require(t, "the ticks of a killed process", ticks, 13)
		bt.Require(t, "whether a killed process accepts connections", accepts(), false)
	})
}
