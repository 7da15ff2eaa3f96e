package cluster

import (
	"fmt"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

const partitionBudget = "millrace.partitions.bytes.max"

// operateFour starts four nodes with memory for about 100 replicas each.
func operateFour(t *testing.T) operated {
	t.Parallel()
	o := operated{t, brokertest.StartCluster(t, 4, partitionBudget+"=270000")}
	for _, n := range o.Others() {
		brokertest.Eventually(t, "four brokers", func() bool { return len(n.Metadata(t).Brokers) == 4 })
	}
	return o
}

func TestPartitionBudgetLetsALostNodeBeReplaced(t *testing.T) {
	o := operateFour(t)
	o.cli(0, "topic create orders -p 112 -r 3")
	o.Node(4).Kill(t)
	o.awaitOutput("cluster status", "84 under-replicated")

	o.cli(0, "cluster remove 4 --dry-run", "would remove node 4")
	o.cli(0, "cluster remove 4", "removed node 4")
	o.cli(0, "cluster status --wait 60s", "0 under-replicated")
	o.cli(1, "topic create more -p 1 -r 3", partitionBudget)
}

func TestDryRunNamesTheBudgetThatLetsItPass(t *testing.T) {
	o := operateFour(t)
	o.cli(0, "topic create orders -p 112 -r 3")
	o.awaitOutput("cluster status", "112 partitions")

	code, out := o.try("cluster remove 4 --dry-run")
	o.is("a dry run beyond the budget", code, 1)
	for _, advice := range strings.Split(out, "`millrace ")[1:] {
		command, _, _ := strings.Cut(advice, "`")
		o.cli(0, command)
	}

	o.awaitOutput("cluster remove 4 --dry-run", "would remove node 4")
	o.is("the metric follows", o.Node(1).Metric(t, `millrace_budget_limit_bytes{budget="partitions"}`), 292_200)
	o.interrupt("cluster remove 4", "stop it now")
}

func TestNewPartitionsAvoidAFullNode(t *testing.T) {
	o := operateFour(t)
	replicas := make([][]int32, 103)
	for p := range replicas {
		replicas[p] = []int32{2}
	}
	o.NewTopic(t, nil, replicas...)

	for i := range 40 {
		o.cli(0, fmt.Sprintf("topic create t%d -p 1 -r 3", i))
	}
	o.cli(0, "topic alter t0 --partitions 9")
	o.is("replicas on the full node", o.Node(2).Metric(t, "millrace_replication_replicas"), len(replicas))
	o.cli(1, "topic create everywhere -p 1 -r 4", "node 2 has memory for about 0 more replicas")
}
