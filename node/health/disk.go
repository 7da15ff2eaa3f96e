package health

import (
	"context"
	"fmt"
	"time"

	"millrace/engine"
	"millrace/node/health/verdict"
)

// ringPatience is how long a write may stay in io_uring on a broker with several data directories.
const ringPatience = 250 * time.Millisecond

var errTimedOut = fmt.Errorf("the disk has not written the records in time: %w", context.DeadlineExceeded)

// disk is one data directory. The monitor's lock guards it.
type disk struct {
	verdict.Disk
	store        *engine.Store
	meter        *engine.DelayMeter
	delay        engine.Delay
	probe        *probe // the last one, or nil
	stalledAt    time.Duration
	slowUntil    time.Duration
	appended     int64   // the store's count of bytes at the last look
	alternatives []int32 // the healthy peers, until shortly after a stall
}

// probe is a write and an fsync that only show whether a disk responds.
type probe struct {
	began time.Time
	done  chan struct{}
	err   error // valid once done is closed
}

func (p *probe) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// probeLocked starts a probe unless one is running. It returns nil after Close.
func (m *Monitor) probeLocked(d *disk) *probe {
	if m.ctx.Err() != nil {
		return nil
	}
	if !d.probe.running() {
		p := &probe{began: time.Now(), done: make(chan struct{})}
		d.probe = p
		m.probes.Go(func() {
			defer close(p.done)
			p.err = d.store.Probe()
		})
	}
	return d.probe
}

func (m *Monitor) observeLocked(d *disk) {
	d.delay = d.meter.Measure(time.Now())
	if d.probe.running() {
		d.delay.Write = max(d.delay.Write, time.Since(d.probe.began))
	}
	if d == m.disks[0] && m.o.Raft != nil {
		d.delay.Write = max(d.delay.Write, m.o.Raft.WriteDelay())
	}
	d.Observe(m.now(), max(d.delay.Write, d.delay.Read), d.delay.Busy)
	m.markSlowLocked(d)
	if d.Stalled {
		d.stalledAt = m.now()
	} else if m.now()-d.stalledAt > time.Duration(m.stall) {
		d.alternatives = nil
	}
	if d.Evacuated { // It gets no appends, so only a probe can show that it has recovered.
		m.probeLocked(d)
	}
}

// markSlowLocked tells the leaders in a directory whether it is slow, so that they blame no follower for a stall that they share.
func (m *Monitor) markSlowLocked(d *disk) {
	if max(d.delay.Write, d.delay.Read) > m.stall.Slow() {
		d.slowUntil = m.now() + m.stall.Slow() + 2*sampleEvery // The next operation needs that long to be seen as slow.
	}
	unanswered := d.probe.running() && time.Since(d.probe.began) > sampleEvery/2
	d.store.SetSlow(m.now() < d.slowUntil || unanswered)

	// Producers that wait for a follower leave the leader's disk idle, and then only a probe shows its state.
	appended := d.store.Metrics().AppendBytes.Load()
	if appended == d.appended && m.replication != nil && m.replication.Stalls().HeldUp {
		m.probeLocked(d)
	}
	d.appended = appended
}

// answerWaitingLocked ends the waits of clients for a disk. Responses leave a connection in order, so one request that waits would
// also hold up those for other directories.
func (m *Monitor) answerWaitingLocked(d *disk) {
	refuses := d.Evacuated && d.Stalled
	d.store.RefuseAppends(refuses)
	d.store.SetReadsStalled(d.Stalled && d.delay.Read > time.Duration(m.stall))
	switch {
	case refuses:
		d.store.AbandonUnwritten(engine.ErrStalled, nil)
	case d.delay.Write > m.stall.Slow():
		now := time.Now()
		d.store.AbandonUnwritten(errTimedOut, func(a *engine.Append) bool { return !a.Deadline.IsZero() && now.After(a.Deadline) })
	}
}

// separateRingsLocked keeps writes that hang in io_uring from holding up those to other disks; see engine.Store.AvoidRings.
func (m *Monitor) separateRingsLocked() {
	if len(m.disks) == 1 {
		return
	}
	overdue := false
	for _, d := range m.disks {
		overdue = d.store.RescueRingWrites(time.Now().Add(-ringPatience)) || overdue
	}
	for _, d := range m.disks {
		d.store.AvoidRings(overdue)
	}
}
