package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	// skewBytesMin is the rate, in bytes per second, below which it does not matter how traffic is spread.
	skewBytesMin = 2e6
	// hotFactor is by how much a hot partition exceeds the mean of its topic's others.
	hotFactor = 4
	// unevenFactor is by how much an overloaded leader exceeds the mean of all nodes.
	unevenFactor = 1.5
	// pressedMin is the utilization from which a node is worth relieving of a topic that has one partition, perhaps by design.
	pressedMin = 0.6
)

func (n *Node) producedRate() (rate float64) {
	for _, t := range n.Topics {
		rate += n.rate(t.ProducedBytes)
	}
	return rate
}

func (a *analysis) meanProducedRate() float64 {
	var sum float64
	for _, n := range a.measured {
		sum += n.producedRate()
	}
	return ratio(sum, len(a.measured))
}

// seesAllLeaders reports whether the sample has all of the traffic, without which shares mislead.
func (a *analysis) seesAllLeaders() bool {
	return len(a.measured) > 0 && !slices.ContainsFunc(a.sample.Nodes, func(n Node) bool { return n.State != Measured && n.Leaders > 0 })
}

func (a *analysis) hotPartitions() (found []Finding) {
	if !a.seesAllLeaders() {
		return nil
	}
	totals := map[string]float64{}
	for _, n := range a.measured {
		for _, t := range n.Topics {
			totals[t.Name] += n.rate(t.ProducedBytes)
		}
	}

	mean := a.meanProducedRate()
	for _, n := range a.measured {
		for _, t := range n.Topics {
			rate := n.rate(t.HottestBytes)
			if t.Internal || t.Name == Others || rate < max(skewBytesMin, mean/2) {
				continue
			}
			hot := rate >= hotFactor*ratio(totals[t.Name]-rate, t.Partitions-1)
			if t.Partitions == 1 {
				hot = rate >= unevenFactor*mean && a.busiestOf(n).Utilization >= pressedMin
			}
			if hot {
				found = append(found, a.hotPartition(n, t, totals[t.Name]))
			}
		}
	}
	return found
}

func (a *analysis) hotPartition(n *Node, t Topic, total float64) Finding {
	rate := n.rate(t.HottestBytes)
	writers := rank([]*Node{n}, func(f Flow) int64 {
		if f.Topic != t.Name {
			return 0
		}
		return f.ProducedBytes
	})
	f := Finding{
		Cause: HotPartition, Nodes: []int32{n.ID}, severity: rate,
		Subject: fmt.Sprintf("the hot partition %s-%d", t.Name, t.Hottest),
		Text: sentence("partition %d of topic %s, which has %d, takes %s of its bytes: %s on %s.",
			t.Hottest, t.Name, t.Partitions, percent(ratio(rate, total)), byteRate(rate), a.name(n.ID)) + writers.blame("those writes"),
		Advice: "Choose a key with more distinct values, or no key where order does not matter. More partitions do not divide one key.",
	}
	if t.Partitions == 1 {
		f.Advice = "Add partitions, unless all its records must stay in one order. Keys then move to other partitions."
		f.Commands = command("topic", "alter", "--topic", t.Name, "--partitions", fmt.Sprint(2*len(a.measured)))
	}
	return f
}

func (a *analysis) unevenLeaders() []Finding {
	if len(a.measured) < max(len(a.sample.Nodes), 2) || len(a.restarting()) > 0 {
		return nil
	}
	if slices.ContainsFunc(a.measured, func(n *Node) bool { return n.Maintenance }) {
		return nil
	}
	byProduced := func(x, y *Node) int { return cmp.Compare(x.producedRate(), y.producedRate()) }
	most, least := slices.MaxFunc(a.measured, byProduced), slices.MinFunc(a.measured, byProduced)
	rate, mean := most.producedRate(), a.meanProducedRate()
	// One of three nodes without leaders puts the others just at unevenFactor, so an idle node counts by itself.
	uneven := rate >= unevenFactor*mean || least.producedRate() < mean/4
	if !uneven || rate < skewBytesMin {
		return nil
	}
	for _, t := range most.Topics {
		if rate-least.producedRate() < unevenFactor*most.rate(t.HottestBytes) {
			return nil // Moving this partition would only move the excess.
		}
	}

	leaders := 0
	for _, n := range a.measured {
		leaders += n.Leaders
	}
	f := Finding{
		Cause: UnevenLeaders, Nodes: []int32{most.ID},
		Subject: "uneven leaders",
		Text: sentence("%s leads %d of %d partitions and takes %s from producers, while %s leads %d and takes %s.",
			a.name(most.ID), most.Leaders, leaders, byteRate(rate), a.name(least.ID), least.Leaders, byteRate(least.producedRate())),
		Advice: "Balance the cluster. Without --execute, the command shows what it would move.",
	}
	switch {
	case most.Leaders > most.PreferredLeaders:
		f.Advice = "Return the partitions to their preferred leaders, which copies nothing."
		f.Commands = command("topic", "elect", "--all")
	case most.Leaders > 2*least.Leaders:
		f.Commands = command("cluster", "balance", "--execute")
	default:
		f.Commands = command("cluster", "balance", "--by", "traffic", "--execute")
	}
	return []Finding{f}
}
