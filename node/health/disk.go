package health

import (
	"context"
	"fmt"
	"time"

	"millrace/diskio"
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
	alternatives []int32 // the healthy peers, until shortly after a stall
	traffic      diskio.Traffic
	sheds        bool          // It refuses appends until its stall ends; see starvesOthersLocked.
	hasDevice    bool          // traffic is that of the block device, not of the store
	watchedUntil time.Duration // see sample

	writes   verdict.Writes
	refusal  error // the last one
	checking bool  // engine.Store.CheckWritable is running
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
	var probing time.Duration
	if d.probe.running() {
		probing = time.Since(d.probe.began)
	}
	d.delay.Write = max(d.delay.Write, probing)
	if d == m.disks[0] && m.o.Raft != nil {
		d.delay.Write = max(d.delay.Write, m.o.Raft.WriteDelay())
	}
	d.Observe(m.now(), d.sample(m.now()))
	d.store.SetSlow(d.Suspect(m.now(), probing))
	if d.Stalled {
		d.stalledAt = m.now()
	} else if m.now()-d.stalledAt > time.Duration(m.stall) {
		d.alternatives = nil
	}
	heldUp := m.replication != nil && m.replication.Stalls().HeldUp
	if d.NeedsProbe(d.store.Metrics().AppendBytes.Load(), heldUp) {
		m.probeLocked(d)
	}
}

// sample adds the traffic to the delays. That costs system calls, so a disk that has not been late lately is spared it. One that is
// watched only while an operation is late would seem to work in bursts, and never count as busy.
func (d *disk) sample(now time.Duration) verdict.Sample {
	if max(d.delay.Read, d.delay.Write) > verdict.SampleEvery/2 {
		d.watchedUntil = now + d.Stall.Probation()
	}
	if now < d.watchedUntil || !d.Healthy(now) {
		if traffic, ok := d.store.DeviceTraffic(); ok {
			d.traffic, d.hasDevice = traffic, true
		} else if !d.hasDevice {
			d.traffic = d.store.Traffic()
		}
	}
	return verdict.Sample{
		Read:  verdict.Work{Delay: d.delay.Read, Bytes: d.traffic.ReadBytes},
		Write: verdict.Work{Delay: d.delay.Write, Bytes: d.traffic.WrittenBytes, Cached: !d.hasDevice},
		Fast:  d.delay.Fast,
	}
}

// answerWaitingLocked ends the waits of clients for a disk. Responses leave a connection in order, so one request that waits would
// also hold up those for other directories.
func (m *Monitor) answerWaitingLocked(d *disk) {
	d.sheds = d.Stalled && (d.sheds || m.starvesOthersLocked(d))
	refuses := d.sheds || (d.Evacuated && d.Stalled)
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

// starvesOthersLocked reports whether the requests that wait for a disk keep those for other disks from being read. All share one
// budget. While that has room they may wait, since an error can make a producer send records twice.
func (m *Monitor) starvesOthersLocked(d *disk) bool {
	hasSiblings := len(forRecords(m.disks, m.o.StateApart)) > 1
	return hasSiblings && d.delay.Write > m.stall.Slow() && m.starved != nil &&
		m.starved() //rule: a stalled directory frees the budget of requests; off: false
}

// separateRingsLocked keeps writes that hang in io_uring from holding up those to other disks; see engine.Store.AvoidRings.
func (m *Monitor) separateRingsLocked() {
	if len(forRecords(m.disks, m.o.StateApart)) == 1 {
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
