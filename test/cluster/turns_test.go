package cluster

import (
	"net/http"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

func (o operated) awaitWaitingStop(n *brokertest.Node, reason string) {
	o.Helper()
	brokertest.Eventually(o, "the stop waits: "+reason, func() bool {
		_, after, found := strings.Cut(n.Log(), "the stop waits")
		return found && strings.Contains(after, reason)
	})
}

func TestStopWaitsForANodeThatCatchesUp(t *testing.T) {
	o := operate(t, "millrace.shutdown.wait.ms=600000")
	topic := o.NewTopic(t, map[string]string{"min.insync.replicas": "2", "leader.replication.throttled.replicas": "*"}, []int32{1, 2, 3})
	o.cli(0, "config set brokers leader.replication.throttled.rate=1000")
	o.Node(3).Stop(t)
	o.fill(topic, 200, 20_000)
	o.Node(3).Restart(t)
	code, body := o.Node(3).AskAdmin(t, "GET", "/readyz/caught-up")
	o.is(body, code == http.StatusServiceUnavailable && strings.Contains(body, topic.Name+"-0"), true)
	o.cli(1, "cluster status --wait 5s", "waiting: ", "under-replicated partitions: 1", "1 under-replicated")

	o.Node(2).Terminate(t)
	o.awaitWaitingStop(o.Node(2), topic.Name+"-0")
	o.fill(topic, 5, 10)
	o.cli(0, "config set brokers leader.replication.throttled.rate=1000000000")
	o.is("exit code", o.Node(2).AwaitExit(t), 0)
	brokertest.Eventually(t, "node 3 has caught up", func() bool {
		code, _ := o.Node(3).AskAdmin(t, "GET", "/readyz/caught-up")
		return code == http.StatusOK
	})
	o.Node(2).Spawn(t)
	o.cli(0, "cluster status --wait 1m", "0 under-replicated")
}

func TestNodesTakeTurnsAndAllCanStop(t *testing.T) {
	o := operate(t, "millrace.shutdown.wait.ms=600000")
	first, second := o.Node(1), o.Node(2)
	first.Terminate(t)
	second.Terminate(t)
	brokertest.Eventually(t, "one node stops", func() bool { return !first.Alive() || !second.Alive() })
	if first.Alive() {
		first, second = second, first
	}
	o.awaitWaitingStop(second, "voters would be left")
	o.cli(0, "topic create orders")
	first.Restart(t)
	o.is("exit code", second.AwaitExit(t), 0)

	first.Terminate(t)
	o.Node(3).Terminate(t)
	o.is("exit codes", []int{first.AwaitExit(t), o.Node(3).AwaitExit(t)}, "[0 0]")
}

func TestStopWaitsOnlySoLong(t *testing.T) {
	o := operate(t, "millrace.shutdown.wait.ms=500")
	o.Node(3).Kill(t)
	o.Node(2).Stop(t)
	o.is("warned", strings.Contains(o.Node(2).Log(), "stopping although the cluster needs this node"), true)
}

func TestShrinkFromFiveNodesToThree(t *testing.T) {
	o := operate(t, "millrace.shutdown.wait.ms=600000")
	o.Add(t)
	o.Add(t)
	o.cli(0, "topic create orders -p 10 -r 3")
	o.cli(0, "topic create wide -r 4")
	verify := o.load("orders")
	two := "cluster shrink --keep " + o.Node(3).PeerAddr + "," + o.Node(4).PeerAddr
	three := two + "," + o.Node(5).PeerAddr
	o.cli(1, two, "only 2 nodes would stay")
	o.cli(1, three+",misspelled:9093", `no node has the peer address "misspelled:9093"`)
	o.cli(1, three, "wide-0 has 4 replicas")
	o.cli(1, three+" --dry-run", "wide-0 has 4 replicas")
	o.cli(0, "topic delete wide")
	for range 2 { // The first run leaves everything to do.
		o.cli(0, three+" --dry-run", "partitions to reassign", "would empty the nodes [1 2]")
	}
	o.cli(0, three+" --move-only --optional-unless "+t.TempDir()+"/absent", "only the listed nodes have replicas")
	o.cli(0, "cluster status --check")

	// Both are voters, and pass their votes to the nodes that stay.
	o.Node(1).Terminate(t)
	o.Node(2).Terminate(t)
	o.cli(0, three, "removed node 1", "removed node 2")
	o.cli(0, "cluster status --wait 1m", "voters [3 4 5]")
	o.cli(0, three+",joining:9093")
	verify()
}

func TestOptionalShrinkHoldsUpOnlyAScaleDown(t *testing.T) {
	o := operate(t)
	keep := "cluster shrink --move-only --keep " + o.Node(1).PeerAddr + "," + o.Node(2).PeerAddr + " --optional-unless "
	expected, unexpected := keep+t.TempDir(), keep+t.TempDir()+"/absent"
	o.cli(1, unexpected, "only 2 nodes would stay")
	o.Node(3).Stop(t)
	o.cli(0, unexpected, "no surplus node is running")
	o.cli(1, expected, "only 2 nodes would stay")
	o.Node(2).Kill(t)
	o.Node(1).Kill(t)
	o.cli(0, unexpected+" --timeout 1s", "the cluster cannot be asked")
	o.cli(1, expected+" --timeout 1s", "no broker answers")
}

func TestRejoinKeepsThePartitions(t *testing.T) {
	o := operate(t)
	n, topic := o.Node(3), o.NewTopic(t, nil, []int32{3})
	o.fill(topic, 5, 10)
	runOffline(t, n, "in use by a broker", "kubernetes", "rejoin")
	n.Stop(t)
	runOffline(t, n, "meta.old-", "kubernetes", "rejoin")
	runOffline(t, n, "the next start gets the state", "kubernetes", "rejoin")
	n.Restart(t)
	o.cli(0, "cluster status --wait 1m", "voters [1 2 3]")
	o.cli(0, "consume "+topic.Name, strings.Repeat("xxxxxxxxxx ", 4)+"xxxxxxxxxx")

	for _, n := range o.Others() {
		n.Kill(t)
	}
	runOffline(t, n, "now the only voter", "cluster", "recover", "--dry-run=false")
	runOffline(t, n, "node 3 is the only voter", "kubernetes", "rejoin")
}
