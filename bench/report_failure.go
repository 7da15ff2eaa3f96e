package bench

import (
	"fmt"
	"strings"
)

// A part of a workload that fails under load is still reported. The measurement leaves what it has in runner.partial with
// keepPartialFigures, and Run completes that with failedFigures.

// failedFigures returns the figures of a part that ended with err under load: what was measured until then, and why it ended.
func (r *runner) failedFigures(s Settings, err error) *Figures {
	f := r.partial
	f.Part = r.part
	f.Settings = s
	f.Notes = r.notes
	f.TopicConfigs = r.effective
	f.Interrupted = true
	f.Failure = err.Error()

	reason, _, _ := strings.Cut(f.Failure, "\n")
	f.Verdict = "failed before anything was measured: " + reason
	if n := len(f.Intervals); n > 0 {
		f.sumIntervals() // A failed part has its rates only from its intervals.
		f.Verdict = fmt.Sprintf("failed after %.0f s: %s", f.Intervals[n-1].End, reason)
	}
	if s.Role == RoleFile { // Only the load of a workload file is judged as carried or not.
		f.Carried = new(false)
	}
	return f
}

// keepPartialFigures keeps what a measurement has seen for the report of its failure. The broker's process may be gone, so it is not asked.
// The figures are empty if the warm-up had not ended, or if the measurement keeps no intervals, as when it fills or verifies a topic.
func (m *measurement) keepPartialFigures(begin snapshot, nodes []Node) {
	f := new(Figures)
	if m.gate.measuredFrom.Load() != 0 && m.timeline.every > 0 {
		if m.gate.expiredAt.Load() == 0 { // Once the duration has elapsed, finish has ended the last interval.
			m.endInterval(m.snapshotCounters(), false)
		}
		m.stop = m.timeline.last
		m.addLatencies(f, m.snapshotCounters())
		f.Nodes = nodes
		f.Generators = []Generator{m.generator(begin)}
	}
	m.runner.partial = f
}
