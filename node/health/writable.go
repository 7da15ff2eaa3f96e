package health

import (
	"millrace/diskio"
	"millrace/engine/writable"
	"millrace/node/health/verdict"
)

// watchRefusalsLocked follows up the writes that a directory has refused.
func (m *Monitor) watchRefusalsLocked(d *disk) {
	refusal := d.store.TakeRefusal()
	if d.explained() {
		d.writes = verdict.Writes{}
	} else if refusal != nil {
		d.refusal = refusal
		d.writes.Refused(m.now(), diskio.Short(refusal))
	}
	d.applyWrites()
	if d.writes.NeedsCheck() && !d.checking && m.ctx.Err() == nil {
		d.checking = true
		m.probes.Go(func() { m.checkWritable(d) })
	}
}

// explained reports whether the store itself knows why it takes no writes, and keeps its replicas out.
func (d *disk) explained() bool { return d.store.Full() || d.store.Failed() != nil }

func (m *Monitor) checkWritable(d *disk) {
	err := d.store.CheckWritable()
	m.mu.Lock()
	defer m.mu.Unlock()
	d.checking = false
	if d.explained() {
		return
	}
	if err != nil {
		d.refusal = err
	}
	d.writes.Checked(m.now(), err == nil)
	d.applyWrites()
	m.publishLocked()
}

func (d *disk) applyWrites() {
	if !d.writes.Unwritable {
		d.store.SetUnwritable(nil)
		return
	}
	d.store.SetUnwritable(d.refusal) //rule: a directory that refuses writes gives way
}

// describeRefusalsLocked adds the finding of a directory that takes no writes, and reports whether there is one.
func (m *Monitor) describeRefusalsLocked(r *Report, d *disk, subject string) bool {
	if err := d.store.Failed(); err != nil {
		r.add(subject, "failed", "has failed: %v", err)
		return true
	}
	if !d.writes.Unwritable {
		return false
	}
	outcome := "its replicas hand over and leave their ISRs wherever another can lead, and return once it takes writes again"
	if m.replication == nil {
		outcome = "each append tries again"
	}
	r.add(subject, "unwritable", "refuses writes: %s; %s", writable.Explain(d.refusal), outcome)
	return true
}
