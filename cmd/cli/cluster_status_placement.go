package cli

import (
	"fmt"
	"slices"

	"millrace/cmd/cli/base"
	"millrace/meta/placement"
)

// shareGapMin is the fewest replicas that a node must lack for status to name it. Small topics leave smaller gaps by chance.
const shareGapMin = 4

// racks counts nodes that are down, so that a restart changes no verdict.
func (c *clusterStatus) racks(v *clusterView) *placement.Racks {
	var closed []int32
	for _, n := range c.Nodes {
		if n.cordoned {
			closed = append(closed, n.ID)
		}
	}
	return placement.NewRacks(v.placementBrokers(), closed)
}

// adviseOnPlacement leaves the cluster healthy: a rolling restart waits for that, and no waiting would move a replica.
func (c *clusterStatus) adviseOnPlacement(v *clusterView) {
	if warning := v.rackWarning(); warning != "" { // The advice below would make it come true.
		c.notice("%s", warning)
		return
	}

	farBelow := func(n nodeStatus, share int) bool {
		return n.takesReplicas() && 2*n.Replicas < share && share-n.Replicas >= shareGapMin
	}
	most := 0
	for _, n := range c.Nodes {
		most = max(most, n.Replicas)
	}
	if len(c.Findings.Blocking()) > 0 || !slices.ContainsFunc(c.Nodes, func(n nodeStatus) bool { return farBelow(n, most) }) {
		return
	}

	shares := c.shares(v)
	for _, n := range c.Nodes {
		if farBelow(n, shares[n.ID]) {
			c.notice("Node %d holds %s, and its share by count is %d: `millrace cluster balance` plans the moves.",
				n.ID, base.Count(int64(n.Replicas), "replica"), shares[n.ID])
		}
	}
}

// rackWarning names a node that lacks a rack although others have one, or returns "".
func (v *clusterView) rackWarning() string {
	racked := slices.ContainsFunc(v.placementBrokers(), func(b placement.Broker) bool { return b.Rack != "" })
	for _, id := range v.liveBrokers() {
		if racked && v.rack(id) == "" {
			return fmt.Sprintf("Node %d has no broker.rack, so it counts as a rack of its own, and a balance may give it a replica of "+
				"every partition: set its rack and restart it.", id)
		}
	}
	return ""
}

func (n nodeStatus) takesReplicas() bool { return !n.cordoned && n.Maintenance == nil }

// shares returns the replicas that each node would hold after a balance. With racks of unequal size that is not the mean.
func (c *clusterStatus) shares(v *clusterView) map[int32]int {
	given := placement.Cluster{Brokers: v.placementBrokers()}
	for _, n := range c.Nodes {
		given.Disks = append(given.Disks, placement.Disk{Broker: n.ID, Open: n.takesReplicas(), Room: ampleBytes})
	}
	for _, p := range v.partitions {
		given.Partitions = append(given.Partitions, placement.Partition{Replicas: p.target()})
	}
	plan := placement.New(given)
	plan.Balance()

	shares := map[int32]int{}
	for i := range v.partitions {
		for _, id := range plan.Replicas(i) {
			shares[id]++
		}
	}
	return shares
}
