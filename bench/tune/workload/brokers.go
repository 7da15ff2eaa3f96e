package workload

import (
	"context"

	"millrace/bench"
	"millrace/bench/peer"
)

// Brokers describe a cluster to start on this host.
type Brokers struct {
	Binary   string
	Dir      string // The data goes into a temporary directory below it.
	Nodes    int
	Settings []string // KEY=VALUE
}

// start starts the brokers and aims a load at them.
func (b *Brokers) start(ctx context.Context, load *bench.Options) (*peer.Nodes, error) {
	// Every trial has new groups. The default delay would take longer than the trial, and without any the first member would
	// learn of the others only with its next heartbeat.
	settings := append([]string{"group.initial.rebalance.delay.ms=100"}, b.Settings...)
	nodes, err := peer.Millrace("millrace", b.Binary, load.Version, settings).StartNodes(ctx, b.Dir, b.Nodes)
	if err != nil {
		return nil, err
	}

	var pids []int
	for _, n := range nodes.All {
		pids = append(pids, n.PID)
		if n.Admin != "" { // The user's settings may have moved it.
			load.Nodes = append(load.Nodes, bench.LocalEndpoint(n.Admin))
		}
	}
	load.Broker = nodes.All[0].Address
	load.BrokerPID, load.PeerPIDs = pids[0], pids[1:]
	return nodes, nil
}
