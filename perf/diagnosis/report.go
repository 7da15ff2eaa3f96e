package diagnosis

import (
	"cmp"
	"fmt"
	"slices"

	"millrace/perf/forecast"
)

// Report is the answer to the question of what limits a cluster.
type Report struct {
	Seconds  float64   `json:"seconds"`
	Summary  string    `json:"summary"`
	Findings []Finding `json:"findings"` // The worst first, and a cause before its effects.
	Notes    []string  `json:"notes"`    // About nodes that restart, catch up or were not measured.
	Busiest  Resource  `json:"busiest"`  // What a higher load will exhaust first.
	Produce  []Part    `json:"produce_time"`

	Stored forecast.Sizes `json:"stored"` // On the nodes that were measured.

	// WatchSeconds is the length of a window that would say more, because a group that is behind did not commit in this one. It is 0
	// if there is no such group.
	WatchSeconds int `json:"watch_seconds,omitempty"`
}

// Cause is a kind of finding.
type Cause string

// The causes. The first three make requests fail. Those from RequestFlood on waste capacity, but need not be bottlenecks.
const (
	Refused              Cause = "refused"
	ConnectionLimit      Cause = "connection_limit"
	Unavailable          Cause = "unavailable"
	FillingDisk          Cause = "disk_full_soon"
	CompressionBehind    Cause = "compression_behind"
	OpenTransaction      Cause = "open_transaction"
	Rebalancing          Cause = "rebalancing"
	StuckPartition       Cause = "stuck_partition"
	SkippedRecords       Cause = "skipped_records"
	Quota                Cause = "quota"
	CPUThrottled         Cause = "cpu_throttled"
	OtherProcesses       Cause = "other_processes"
	SaturatedCPU         Cause = "cpu"
	SaturatedConnection  Cause = "connection"
	SaturatedLoop        Cause = "event_loop"
	DominantClient       Cause = "dominant_client"
	ColdReads            Cause = "cold_reads"
	SlowFsync            Cause = "slow_fsync"
	SaturatedDisk        Cause = "disk"
	SlowFollower         Cause = "slow_follower"
	GrowingLag           Cause = "growing_lag"
	RequestFlood         Cause = "request_flood"
	HotPartition         Cause = "hot_partition"
	UnevenLeaders        Cause = "uneven_leaders"
	ConnectionChurn      Cause = "connection_churn"
	TinyBatches          Cause = "tiny_batches"
	DiscardedCompression Cause = "discarded_compression"
	RoundTrips           Cause = "round_trips"
)

// Finding is one thing that limits the load or makes it costly.
type Finding struct {
	Cause         Cause    `json:"cause"`
	Bottleneck    bool     `json:"bottleneck"`     // Clients wait for it now.
	BlocksRestart bool     `json:"blocks_restart"` // A rolling restart must wait for it.
	Nodes         []int32  `json:"nodes"`
	Subject       string   `json:"subject"` // A phrase, such as "the disk of node 2 (97 %)".
	Text          string   `json:"text"`
	Advice        string   `json:"advice"`
	Commands      []string `json:"commands"` // For a shell. They lack the cluster's address and credentials.

	// These order the findings of one rule. Severities compare only within one priority, and the higher comes first.
	priority int
	severity float64
	key      key
}

// Resource is something that a load can exhaust.
type Resource struct {
	Name        string  `json:"name"`
	Utilization float64 `json:"utilization"` // From 0 to 1.
}

func (r Resource) String() string { return fmt.Sprintf("%s (%s)", r.Name, percent(r.Utilization)) }

// Part is one step of a Produce request.
type Part struct {
	Name     string  `json:"name"`
	Seconds  float64 `json:"seconds"` // The mean per request.
	Fraction float64 `json:"share"`
}

// findingsMax bounds the findings of one rule. It applies after they are ranked.
const findingsMax = 5

// analysis is the state of one diagnosis.
type analysis struct {
	Report
	sample    Sample
	names     map[int32]string
	measured  []*Node
	found     []Finding // Including those that the report leaves out.
	explained explained
	held      map[string]int64 // The records behind the transactions that have a finding, by topic.
}

// Diagnose applies all rules to a sample, which it does not change.
func Diagnose(s Sample) Report { return DiagnoseNamed(s, nil) }

// DiagnoseNamed is Diagnose with other names for the nodes than their ids.
func DiagnoseNamed(s Sample, names map[int32]string) Report {
	a := &analysis{sample: s, names: names, held: map[string]int64{}}
	a.explained = explained{conditions: map[int]bool{}, producers: map[identity]bool{}}
	a.Report = Report{Seconds: s.Seconds, Findings: []Finding{}, Notes: []string{}, Produce: []Part{}}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.State == Measured && n.Seconds > 0 {
			a.measured = append(a.measured, n)
		}
	}
	for _, n := range a.measured {
		if r := a.busiestOf(n); a.Busiest.Name == "" || r.Utilization > a.Busiest.Utilization {
			a.Busiest = r
		}
	}
	a.noteNodes()

	// The order is the ranking, and a rule may leave out what an earlier one explains.
	refusals, missingTopics := a.refusals()
	a.add(true, refusals)
	a.add(true, a.refusedConnections())
	a.add(true, a.blockedWrites())
	a.add(true, a.openTransactions())
	a.add(true, a.troubledGroups(SkippedRecords))
	a.add(true, a.troubledGroups(StuckPartition, Rebalancing))
	a.noteHealth()

	// No hardware lifts a quota, but one that holds back a small part of the traffic matters less than what all clients wait for.
	majorQuotas, minorQuotas := a.quotas()
	dominantFloods, floods := a.floods()
	a.add(true, majorQuotas)
	if len(a.cpus())+len(a.loops()) > 0 {
		a.add(true, dominantFloods)
	} else {
		floods = append(floods, dominantFloods...)
	}
	a.add(true, a.cpus())
	a.add(true, a.loops())
	a.add(true, a.dominantClients())
	a.add(true, a.disks())
	a.add(true, a.outrunningClients())
	a.add(true, a.slowFollowers())
	a.add(true, minorQuotas)
	a.add(true, a.troubledGroups(GrowingLag))
	a.add(true, missingTopics)
	a.noteUndecidedGroup()

	// No client waits for these yet, but they matter more than any waste.
	a.add(false, a.fillingDisks())
	a.add(false, a.laggingCompression())
	a.add(false, a.endangeredGroups())

	// A producer that waits for each record also sends tiny batches, and a linger would only slow it down.
	a.add(false, floods)
	a.add(false, a.roundTrips())
	a.add(false, a.hotPartitions())
	a.add(false, a.unevenLeaders())
	a.add(false, a.connectionChurn())
	a.add(false, a.tinyBatches())
	a.add(false, a.discardedCompression())

	a.divideProduce()
	a.sumSizes()
	a.Summary = a.summary() + a.spaceWarning() + a.groupWarning()
	return a.Report
}

func (a *analysis) add(bottleneck bool, found []Finding) {
	sortFindings(found)
	a.found = append(a.found, found...)
	if more := len(found) - findingsMax; more > 0 {
		a.note("Lesser findings are left out, from %s on: %d in all.", found[findingsMax].Subject, more)
		found = found[:findingsMax]
	}

	for _, f := range found {
		f.Bottleneck = bottleneck
		if f.Commands == nil {
			f.Commands = []string{}
		}
		a.Findings = append(a.Findings, f)
	}
}

func (a *analysis) note(format string, args ...any) {
	a.Notes = append(a.Notes, sentence(format, args...))
}

// has reports whether an earlier rule has found one of the causes on a node.
func (a *analysis) has(node int32, causes ...Cause) bool {
	return slices.ContainsFunc(a.found, func(f Finding) bool { return slices.Contains(causes, f.Cause) && slices.Contains(f.Nodes, node) })
}

func (a *analysis) busiestOf(n *Node) Resource {
	name := a.name(n.ID)
	all := []Resource{{"the CPU of " + name, n.cpuUtilization()}, {"the CPU of the host of " + name, n.hostUtilization()}}
	for _, l := range n.Loops {
		all = append(all, Resource{"an event loop of " + name, n.fraction(l.BusySeconds)})
	}
	for _, d := range n.Disks {
		if !n.syncsEagerly(d) {
			all = append(all, Resource{"the disk of " + name, n.fraction(d.BusySeconds)})
		}
	}
	return slices.MaxFunc(all, func(x, y Resource) int { return cmp.Compare(x.Utilization, y.Utilization) })
}

// unthrottledSeconds returns the time from reading the requests to their responses.
func (p ProduceTime) unthrottledSeconds() float64 {
	return p.QueueSeconds + p.WriteSeconds + p.FsyncSeconds + p.FollowersSeconds
}

func (a *analysis) divideProduce() {
	var sum ProduceTime
	for _, n := range a.measured {
		sum.Requests += n.Produce.Requests
		sum.QueueSeconds += n.Produce.QueueSeconds
		sum.WriteSeconds += n.Produce.WriteSeconds
		sum.FsyncSeconds += n.Produce.FsyncSeconds
		sum.FollowersSeconds += n.Produce.FollowersSeconds
		sum.ThrottleSeconds += n.Produce.ThrottleSeconds
	}
	if sum.Requests == 0 {
		return
	}

	part := func(name string, seconds float64) Part {
		return Part{name, ratio(seconds, sum.Requests), ratio(seconds, sum.unthrottledSeconds()+sum.ThrottleSeconds)}
	}
	a.Produce = []Part{part("queue", sum.QueueSeconds), part("write", sum.WriteSeconds), part("fsync", sum.FsyncSeconds),
		part("followers", sum.FollowersSeconds), part("throttle", sum.ThrottleSeconds)}
}

func (a *analysis) summary() string {
	busiest := fmt.Sprintf("The busiest measured resource is %s. The capacity of the network is not measured.", a.Busiest)
	limited := len(a.Findings) > 0 && a.Findings[0].Bottleneck
	warned := len(a.Findings) > 0 &&
		(a.Findings[0].Cause == FillingDisk || a.Findings[0].Cause == CompressionBehind || a.Findings[0].isEndangeredGroup())
	idle := !slices.ContainsFunc(a.measured, func(n *Node) bool { return len(n.Topics) > 0 })
	var unreachable []int32
	for _, n := range a.sample.Nodes {
		if n.State == Down || n.State == Silent || n.State == Stopped {
			unreachable = append(unreachable, n.ID)
		}
	}

	switch restarting := a.restarting(); {
	case len(a.sample.Nodes) > 1 && 2*len(unreachable) > len(a.sample.Nodes):
		return "There is no answer from " + a.name(unreachable...) + ", so the cluster may have no quorum: see `millrace cluster status`."
	case limited && slices.Contains([]Cause{Refused, ConnectionLimit, Unavailable}, a.Findings[0].Cause):
		return "Clients are failing. " + sentence("%s.", a.Findings[0].Subject)
	case limited && idle:
		return "No records were written or read, but a load may be limited by " + a.Findings[0].Subject + "."
	case limited:
		return "The load is limited by " + a.Findings[0].Subject + "."
	case len(restarting) > 0:
		return "A restart of " + a.name(restarting...) + " is under way, as in a rolling restart. No bottleneck was found."
	case len(a.measured) == 0:
		return "No node could be measured."
	case len(a.measured) < len(a.sample.Nodes):
		return fmt.Sprintf("Only %d of %d nodes were measured, and no limit was found on them. %s",
			len(a.measured), len(a.sample.Nodes), busiest)
	case idle && (warned || len(a.Findings) == 0):
		return "No records were written or read, so there was no load whose limit could be found."
	case warned:
		return "No limit of this load was found."
	case len(a.Findings) > 0 && a.Findings[0].Cause == RoundTrips:
		return "The cluster is idle while " + a.Findings[0].Subject + " waits for round trips. " + busiest
	case len(a.Findings) > 0:
		return "No limit was found, but capacity is wasted by " + a.Findings[0].Subject + ". " + busiest
	}
	return "No limit of this load was found. " + busiest
}
