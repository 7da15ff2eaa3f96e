package diagnosis

import (
	"fmt"
	"math"
	"slices"
)

const (
	cpuSaturated = 0.9
	// loopSaturated is lower than cpuSaturated, because a loop's time in the poller is not counted as work.
	loopSaturated = 0.8
	// othersMin is the fraction of a saturated host from which other processes are blamed. Interrupts and writeback count among them,
	// although the broker causes those.
	othersMin = 1.0 / 3
	// A cgroup is throttled if it is stopped in throttledMin of its periods. It counts periods only while it runs, so a burst of an
	// idle broker is excluded by throttledPerSecondMin.
	throttledMin, throttledPerSecondMin = 0.25, 1
	// connectionDominant is the fraction of a loop's work from which moving the other connections away would not help.
	connectionDominant = 0.75
)

// cpus returns how many CPUs the broker can use at once.
func (n *Node) cpus() float64 {
	cpus := float64(n.CPU.Procs)
	for _, bound := range []float64{float64(len(n.CPU.Allowed)), n.CPU.Limit} {
		if bound > 0 {
			cpus = min(cpus, bound)
		}
	}
	return cpus
}

func (n *Node) cpuUtilization() float64 { return n.fraction(ratio(n.CPU.ProcessSeconds, n.cpus())) }

func (n *Node) hostUtilization() float64 {
	return n.fraction(ratio(n.CPU.BusySeconds, len(n.CPU.Allowed)))
}

func (a *analysis) lacksCPU(node int32) bool {
	return a.has(node, CPUThrottled, OtherProcesses, SaturatedCPU)
}

func (a *analysis) cpus() (found []Finding) {
	var named []int32 // Nodes whose host has a finding.
	for _, n := range a.measured {
		throttled := ratio(n.CPU.ThrottledPeriods, n.CPU.Periods)
		switch {
		case n.catchingUp():
		case throttled >= throttledMin && n.rate(n.CPU.ThrottledPeriods) >= throttledPerSecondMin:
			found = append(found, a.throttledCPU(n, throttled))
		case n.cpuUtilization() >= cpuSaturated:
			found = append(found, a.saturatedCPU([]*Node{n}, n.cpuUtilization(), n.cpus()))
		case n.hostUtilization() >= cpuSaturated && !slices.Contains(named, n.ID):
			f := a.saturatedHost(n)
			named = append(named, f.Nodes...)
			found = append(found, f)
		}
	}
	return found
}

func (a *analysis) throttledCPU(n *Node, throttled float64) Finding {
	limit := math.Ceil(2 * n.CPU.Limit)
	return Finding{
		Cause: CPUThrottled, Nodes: []int32{n.ID},
		priority: 1, // A stopped process waits longer than one that shares a CPU.
		severity: throttled,
		Subject:  "the CPU limit of " + a.name(n.ID),
		Text: sentence("the container or cgroup of %s is limited to %.2f CPUs, and the kernel throttled it in %s of its periods.",
			a.name(n.ID), n.CPU.Limit, percent(throttled)),
		Advice: fmt.Sprintf("Remove the limit or raise it: resources.limits.cpu=%.0f in Kubernetes, --cpus=%.0f in Docker, "+
			"CPUQuota=%.0f%% in systemd.", limit, limit, 100*limit),
	}
}

func (a *analysis) saturatedCPU(nodes []*Node, used, cpus float64) Finding {
	name := a.name(ids(nodes)...)
	f := Finding{
		Cause: SaturatedCPU, Nodes: ids(nodes), severity: used,
		Subject: Resource{"the CPU of " + name, used}.String(),
		Text: sentence("the CPUs of %s are saturated: %.2f of %.3g are in use.", name, used*cpus, cpus) +
			blameWork(nodes),
		Advice: "Give " + name + " more CPUs, or add a node and run `millrace cluster balance --execute`. Larger batches need less CPU.",
	}
	if cpu := nodes[0].CPU; cpu.Limit == 0 && cpus < float64(len(cpu.Allowed)) {
		f.Advice = fmt.Sprintf("Restart %s with GOMAXPROCS=%d, so that it uses all of its CPUs.", name, len(cpu.Allowed))
	}
	return f
}

// brokersBeside returns the nodes that may run on a node's CPUs, itself included, and their fraction of those CPUs.
func (a *analysis) brokersBeside(n *Node) (sharing []*Node, fraction float64) {
	for _, other := range a.measured {
		if overlap := other.overlap(n); overlap > 0 {
			sharing = append(sharing, other)
			fraction += other.fraction(ratio(overlap*other.CPU.ProcessSeconds, len(n.CPU.Allowed)))
		}
	}
	return sharing, fraction
}

// saturatedHost tells the cluster's own nodes on a node's CPUs from other processes.
func (a *analysis) saturatedHost(n *Node) Finding {
	cpus := float64(len(n.CPU.Allowed))
	sharing, brokers := a.brokersBeside(n)
	// A node that may also run elsewhere is not limited by these CPUs.
	sharing = slices.DeleteFunc(sharing, func(other *Node) bool { return len(other.CPU.Allowed) > len(n.CPU.Allowed) })
	busy := n.hostUtilization()
	others := busy - brokers
	if others < othersMin {
		return a.saturatedCPU(sharing, busy, cpus)
	}

	name := a.name(ids(sharing)...)
	f := Finding{
		Cause: OtherProcesses, Nodes: ids(sharing), severity: others,
		Subject: Resource{"the host of " + name + ", with other processes", busy}.String(),
		Text: sentence("the CPUs of the host of %s are %s busy: other processes take %s, and millrace %s.",
			name, percent(busy), percent(others), percent(brokers)),
		Advice: "Stop those processes or move them to another host; `top` on the host names them. Or give the broker CPUs of its own.",
	}
	if stolen := n.fraction(n.CPU.StolenSeconds / cpus); stolen >= others/2 {
		f.Text = sentence("the CPUs of the host of %s are %s busy, and the hypervisor steals %s.", name, percent(busy), percent(stolen))
		f.Advice = "Move to an instance type with dedicated CPUs. A burstable one may have run out of credits."
	}
	return f
}

// overlap returns the fraction of a node's CPUs on which another node may run too.
func (n *Node) overlap(other *Node) float64 {
	if n != other && (n.Host == "" || n.Host != other.Host) {
		return 0
	}
	shared := 0
	for _, cpu := range n.CPU.Allowed {
		if slices.Contains(other.CPU.Allowed, cpu) {
			shared++
		}
	}
	return ratio(shared, len(n.CPU.Allowed))
}

func ids(nodes []*Node) (ids []int32) {
	for _, n := range nodes {
		ids = append(ids, n.ID)
	}
	return ids
}

// loops finds the busiest event loop of each node, if it is saturated.
func (a *analysis) loops() (found []Finding) {
	for _, n := range a.measured {
		var busiest Loop
		counts := map[string]int{}
		for _, l := range n.Loops {
			counts[l.Protocol]++
			if l.BusySeconds > busiest.BusySeconds {
				busiest = l
			}
		}
		// A loop that waits for a CPU looks busy.
		if n.fraction(busiest.BusySeconds) >= loopSaturated && !a.lacksCPU(n.ID) {
			found = append(found, a.saturatedLoop(n, busiest, counts[busiest.Protocol]))
		}
	}
	return found
}

func (a *analysis) saturatedLoop(n *Node, l Loop, loops int) Finding {
	name := a.name(n.ID)
	busy := n.fraction(l.BusySeconds)
	f := Finding{
		Cause: SaturatedLoop, Nodes: []int32{n.ID}, severity: busy,
		Subject: Resource{"an event loop of " + name, busy}.String(),
		Text: sentence("the %s event loop %d of %s is %s busy, while the node uses %s of its CPUs.",
			l.Protocol, l.Index, name, percent(busy), percent(n.cpuUtilization())),
	}

	switch cpus := int(n.cpus()); {
	case l.BusiestFraction >= connectionDominant:
		who := identity{l.BusiestUser, l.BusiestClient}.String()
		if l.Protocol == "mqtt" {
			who = "an MQTT client"
		}
		f.Cause = SaturatedConnection
		f.Subject = fmt.Sprintf("one connection of %s to %s", who, name)
		f.Text += fmt.Sprintf(" One connection of %s causes %s of that work.", who, percent(l.BusiestFraction))
		f.Advice = "A connection is served by one loop, so divide its work among several producers or consumers."
		if loops == 1 && cpus > 1 {
			f.Advice += fmt.Sprintf(" Also restart %s with millrace.net.loops=%d, since it has only one.", name, cpus)
		}
	case loops < cpus:
		f.Advice = fmt.Sprintf("Restart %s with millrace.net.loops=%d. It has %d now.", name, cpus, loops)
	case n.FixedLoops && n.cpuUtilization() < 0.5:
		f.Advice = fmt.Sprintf("Restart %s with millrace.net.loops=0, so that Kafka connections move to idle loops.", name)
	default:
		f.Advice = "Give " + name + " more CPUs and a loop for each, or add a node and run `millrace cluster balance --execute`."
	}
	return f
}
