package bench

import (
	"fmt"
	"strings"
)

// failed returns the figures of a part that ended with err under load: what was measured until then, and why it ended.
func (r *runner) failed(s Settings, err error) *Figures {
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
		f.sumIntervals()
		f.Verdict = fmt.Sprintf("failed after %.0f s: %s", f.Intervals[n-1].End, reason)
	}
	if s.Role == RoleFile {
		f.Carried = new(false)
	}
	return f
}

// abandon keeps what a measurement has seen for the report of its failure. The broker's process may be gone, so it is not asked.
func (m *measurement) abandon(begin mark, nodes []Node) {
	f := new(Figures)
	if m.gate.marked.Load() != 0 && m.timeline.every > 0 {
		if m.gate.over.Load() == 0 {
			m.cut(m.counters(), false)
		}
		m.stop = m.timeline.last
		m.addLatencies(f, m.counters())
		f.Nodes = nodes
		f.Generators = []Generator{m.generator(begin)}
	}
	m.runner.partial = f
}
