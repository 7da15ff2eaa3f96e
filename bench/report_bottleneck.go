package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"millrace/internal/sleep"
	"millrace/perf/diagnosis"
)

// This file names what limited a part of a workload, for Figures.Limit. The rules are those of package diagnosis, which judges a
// sample of nodes. The sample comes from the cluster itself if it can give one; the load processes are made to look like further
// nodes.

// diagnosisWindowMax bounds the window for which a cluster is diagnosed.
const diagnosisWindowMax = time.Minute

// diagnoseCluster has the cluster sample itself for a window that ends at nine tenths of the duration, while the load still runs. It
// is called at the end of the warm-up and blocks until then. It returns nil if some node gives no sample, if the part is too short or
// has no duration, or if a prelude such as a backlog makes its end unknown.
func (m *measurement) diagnoseCluster(ctx context.Context) *diagnosis.Report {
	nodes := m.runner.options.Nodes
	window := min(m.duration*8/10, diagnosisWindowMax).Truncate(time.Second)
	if len(nodes) == 0 || nodes[0].Sample == nil || window == 0 || m.prelude != nil {
		return nil
	}

	sleep.For(ctx, m.duration*9/10-window)
	sample, err := nodes[0].Sample(ctx, int(window.Seconds()))
	if err != nil {
		return nil
	}
	return diagnoseResources(sample)
}

// diagnoseResources diagnoses a sample, or returns nil if some node was not measured. It leaves out quotas, refusals, groups and
// transactions, because they may be anybody's. The load knows its own from its responses.
func diagnoseResources(sample diagnosis.Sample) *diagnosis.Report {
	sample.Health, sample.Groups, sample.Transactions = nil, nil, nil
	sample.GroupsMissing = false
	for at := range sample.Nodes {
		n := &sample.Nodes[at]
		if n.State != diagnosis.Measured {
			return nil
		}

		n.Rejoins = nil
		n.Admission = diagnosis.Admission{}
		for i := range n.Clients {
			n.Clients[i].Throttles = nil
			n.Clients[i].Refusals = nil
		}
	}
	return new(diagnosis.Diagnose(sample))
}

// averageSecond presents a process to the rules as a node that was sampled for one second. Only the busy fraction of its host is
// known, so the host gets as many CPUs as the process may use.
func (u Utilization) averageSecond(id int32) diagnosis.Node {
	cpu := diagnosis.CPU{Procs: int(u.CPUs), ProcessSeconds: u.CPU, BusySeconds: u.HostBusy * u.CPUs}
	for i := range cpu.Procs {
		cpu.Allowed = append(cpu.Allowed, i)
	}
	return diagnosis.Node{ID: id, State: diagnosis.Measured, Seconds: 1, CPU: cpu}
}

// diagnoseProcesses applies the rules to the load processes, and to the nodes' metrics if the cluster has given no sample. A node gets one
// disk, which is as busy as its busiest. A load process gets one client with the throttle time of its responses, so that the rules find a
// quota.
func (f *Figures) diagnoseProcesses() diagnosis.Report {
	var sample diagnosis.Sample
	names := map[int32]string{}
	add := func(name string, u Utilization) *diagnosis.Node {
		id := int32(len(sample.Nodes))
		names[id] = name
		sample.Nodes = append(sample.Nodes, u.averageSecond(id))
		return &sample.Nodes[id]
	}

	if f.Diagnosis == nil {
		for _, n := range f.Nodes {
			add(n.Admin, n.Utilization).Disks = []diagnosis.Disk{{BusySeconds: n.DiskBusy}}
		}
	}
	for _, g := range f.Generators {
		name := "the load generator"
		if g.Process > 0 {
			name = fmt.Sprint("load process ", g.Process)
		}
		add(name, g.Utilization).Clients = []diagnosis.Client{{ID: clientID, Throttles: []diagnosis.Throttle{{Seconds: g.ThrottledRate}}}}
	}
	return diagnosis.DiagnoseNamed(sample, names)
}

// describeBottleneck returns a sentence that names the bottlenecks. held says that the load kept up its fixed rate; nothing limited it
// then, so the sentence names the busiest resource instead. Nodes is empty unless the nodes' metrics were read, and Broker is nil unless
// the broker's process was measured.
func (f *Figures) describeBottleneck(held bool) string {
	processes := f.diagnoseProcesses()
	findings := processes.Findings
	busiest := processes.Busiest
	if cluster := f.Diagnosis; cluster != nil {
		findings = slices.Concat(cluster.Findings, findings)
		if cluster.Busiest.Utilization >= busiest.Utilization {
			busiest = cluster.Busiest
		}
	}

	var saturated []string
	for _, found := range findings {
		if found.Cause == diagnosis.Quota {
			saturated = slices.Insert(saturated, 0, found.Subject) // A quota comes first, since no hardware lifts it.
		} else if found.Bottleneck {
			saturated = append(saturated, found.Subject)
		}
	}
	const namedMax = 4
	if len(saturated) > namedMax {
		saturated = append(saturated[:namedMax], "and more")
	}

	switch {
	case len(saturated) > 0 && !held:
		return "limited by " + strings.Join(saturated, "; ")
	case len(f.Nodes) == 0 && f.Broker != nil:
		return "" // The figures of its process say more.
	case len(f.Nodes) == 0:
		return "the brokers' CPUs and disks are unknown; for millrace, --admin reads them"
	case held:
		return "the busiest resource is " + busiest.String()
	}
	return "no CPU or disk is saturated, the busiest being " + busiest.String() +
		": look at the network, or try more producers, consumers or partitions"
}
