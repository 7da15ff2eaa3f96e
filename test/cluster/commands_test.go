package cluster

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/test/brokertest"
)

func (o operated) command(line string) *exec.Cmd {
	binary, err := brokertest.Binary()
	o.is("build", err, nil)
	args := append(strings.Fields(line), "--broker", strings.Join(o.Addrs(), ","))
	if !strings.Contains(line, "--timeout") {
		args = append(args, "--timeout=60s")
	}
	ctx, cancel := context.WithTimeout(o.Context(), 2*brokertest.Patience)
	o.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Stdin = strings.NewReader("typed\n")
	return cmd
}

// try runs a command line and returns its exit code and output, with runs of white space as one space.
func (o operated) try(line string) (int, string) {
	o.Helper()
	cmd, began := o.command(line), time.Now()
	out, _ := cmd.CombinedOutput()
	o.Logf("millrace %s (%.2f s)\n%.1500s", line, time.Since(began).Seconds(), out)
	return cmd.ProcessState.ExitCode(), strings.Join(strings.Fields(string(out)), " ")
}

func (o operated) cli(code int, line string, texts ...string) {
	o.Helper()
	got, out := o.try(line)
	o.is(line, got, code)
	for _, text := range texts {
		o.is(line+" prints "+text, strings.Contains(out, text), true)
	}
}

func (o operated) awaitOutput(line, text string) {
	o.Helper()
	brokertest.Eventually(o, line+" prints "+text, func() bool {
		_, out := o.try(line)
		if !strings.Contains(out, text) {
			time.Sleep(200 * time.Millisecond)
		}
		return strings.Contains(out, text)
	})
}

// until starts a command and returns when it has printed a text to stderr.
func (o operated) until(line, text string) *exec.Cmd {
	cmd := o.command(line)
	stderr, _ := cmd.StderrPipe()
	o.is("start", cmd.Start(), nil)
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		o.Log(lines.Text())
		if strings.Contains(lines.Text(), text) {
			return cmd
		}
	}
	o.Fatalf("%s ended without %q: %v", line, text, cmd.Wait())
	return nil
}

func (o operated) interrupt(line, text string) {
	cmd := o.until(line, text)
	o.is("signal", cmd.Process.Signal(os.Interrupt), nil)
	o.is("interrupted", cmd.Wait(), "exit status 1")
}

// load produces numbered records until the returned function is called, which checks that each is stored exactly once.
func (o operated) load(topic string) (verify func()) {
	client, err := kgo.NewClient(kgo.SeedBrokers(o.Addrs()...),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.MetadataMinAge(50*time.Millisecond))
	o.is("client", err, nil)
	o.Cleanup(client.Close)
	var stop atomic.Bool
	var sent []string
	produce := func() error {
		sent = append(sent, fmt.Sprintf("%07d", len(sent)))
		return client.ProduceSync(o.Context(), &kgo.Record{Topic: topic, Value: []byte(sent[len(sent)-1])}).FirstErr()
	}
	// The client does not retry its InitProducerId if a node that stops closes the new connection.
	o.is("the first record", produce(), nil)
	done := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && !stop.Load(); time.Sleep(5 * time.Millisecond) {
			err = produce()
		}
		done <- err
	}()
	return func() {
		stop.Store(true)
		brokertest.Eventually(o, "the last record is acknowledged", func() bool { return len(done) > 0 })
		o.is("produce", <-done, nil)
		out, err := o.command("consume " + topic).Output()
		o.is("consume", err, nil)
		o.is("records", slices.Sorted(strings.FieldsSeq(string(out))), sent)
		o.Logf("%d records verified", len(sent))
	}
}

func TestFourthNodeIsBalancedAndFirstRemoved(t *testing.T) {
	o := operate(t)
	o.cli(0, "topic create orders -p 8 -r 1")
	verify := o.load("orders")
	o.cli(1, "topic alter orders -r 4", "only 3 replicas")
	o.cli(0, "topic alter --all -r 3", "altered orders")
	o.cli(1, "cluster remove 1", "--lower-replication-factor")
	o.Add(t)
	o.cli(0, "cluster balance", "4 0 -> 6 0 -> 2", "--execute")
	o.cli(0, "cluster balance --execute --throttle 10MB", "4 0 -> 6")
	o.cli(0, "cluster balance --json", `"moves": [], "elections": []`)
	o.interrupt("cluster remove 1", "stop it now")
	removal := o.until("cluster remove 1", "stop it now")
	o.Node(1).Stop(t)
	o.is("remove", removal.Wait(), nil)
	o.cli(0, "cluster status --check", "voters [2 3 4]")
	o.cli(1, "cluster remove 1", "no node 1")
	o.Node(4).Kill(t)
	o.awaitOutput("cluster status", "Node 4 is fenced")
	o.cli(1, "cluster remove 3", "no majority")
	o.cli(0, "cluster remove 4 --lower-replication-factor", "removed node 4", "voters are now")
	o.cli(1, fmt.Sprint("cluster remove ", o.Controller(t, o.Node(2)).ID), "only voter")
	verify()
}

func TestBalanceRunsTheReviewedPlan(t *testing.T) {
	o := operate(t)
	crowded := slices.Repeat([][]int32{{1}}, 6)
	reviewed, plan := o.NewTopic(t, nil, crowded...), t.TempDir()+"/plan.json"
	o.cli(0, "cluster balance --save "+plan, "4 partitions to reassign", "--plan "+plan+" --execute")
	later := o.NewTopic(t, nil, crowded...)
	o.cli(0, "cluster balance", "8 partitions to reassign")
	o.cli(0, "cluster balance --plan "+plan, "4 partitions to reassign", "nothing was changed")
	o.cli(0, "cluster balance --execute --plan "+plan, "4 partitions to reassign", "the plan was applied")
	for name, want := range map[string]int{reviewed.Name: 4, later.Name: 0} {
		moved := 0
		for _, p := range o.Controller(t, o.Node(1)).Metadata(t, name).Topics[0].Partitions {
			if p.Replicas[0] != 1 {
				moved++
			}
		}
		o.is("moved partitions of "+name, moved, want)
	}
	o.cli(0, "cluster balance --execute --json --plan "+plan, `"executed": true`, `"moves": []`)
	o.cli(0, "topic alter -r 2 "+reviewed.Name)
	o.cli(1, "cluster balance --execute --plan "+plan, "does not fit the cluster")
}

func TestN48ThrottledMove(t *testing.T) {
	o := operate(t)
	topic := o.NewTopic(t, nil, []int32{1, 2})
	alter := "topic alter " + topic.Name
	unthrottled := func() {
		o.cli(0, "topic describe --json "+topic.Name, `"configs": []`)
		o.cli(0, "config describe broker 3 follower.replication.throttled.rate", "DEFAULT_CONFIG")
	}
	o.fill(topic, 50, 20_000)
	o.interrupt(alter+" -r 3 --throttle 1kB", "reassigned 0 of 1")
	o.fill(topic, 50, 20_000) // would take 1,000 s if the in-sync follower were throttled
	o.cli(0, "cluster status", "0 under-replicated", "reassigning to [1 2 3]")
	o.cli(0, "cluster balance --cancel", "cancelled 1")
	unthrottled()

	o.cli(0, "config set broker 1 leader.replication.throttled.rate=777000000")
	began := time.Now()
	o.cli(0, alter+" -r 3 --throttle 1MB", "reassigned 1 of 1 partition, 0 B left")
	if took := time.Since(began); took < 1700*time.Millisecond { // the first and the last tenth of a second are not waited for
		t.Errorf("2 MB at 1 MB/s took %v", took)
	}
	unthrottled()
	o.cli(0, "config describe broker 1", "777000000")

	o.cli(0, alter+" -r 2")
	o.interrupt(alter+" -r 3 --throttle 1kB", "reassigned 0 of 1")
	o.cli(0, alter+" -r 3 --throttle 1GB")
	unthrottled()
}

func TestCommandsWithNodesDown(t *testing.T) {
	o := operate(t)
	topic := o.NewTopic(t, map[string]string{"min.insync.replicas": "1"}, []int32{3, 1}, []int32{2, 3})
	name := topic.Name
	o.fill(topic, 2, 1)
	o.cli(0, "group reset-offsets billing --to-earliest --execute --topic "+name)
	o.Node(1).Kill(t)
	o.partition(topic, func(p brokertest.Partition) bool { return len(p.ISR) == 1 })
	o.fill(topic, 1, 1)
	o.Node(3).Kill(t)
	o.awaitOutput("cluster status", "No controller")
	o.awaitOutput("cluster status", "2 offline") // node 3 could be leading the survivor's partition behind a firewall
	o.cli(1, "cluster status --check", "unreachable")
	o.cli(0, "topic describe "+name, "[3 1] [3] - - -")
	o.Node(1).Restart(t)
	o.awaitOutput("cluster status", "Node 3 is fenced")
	o.cli(0, "cluster status", "1 offline, 1 under-replicated, 0 under min ISR, 1 at min ISR")
	o.cli(0, "produce "+name) // goes to the partition that has a leader
	o.cli(0, "consume -p 1 "+name, "typed")
	o.cli(0, "topic describe "+name, "[3 1] [] - - -", "[2 3] [2] 0 1 1")
	o.cli(0, "shard list", "0 3 - - - -")
	o.cli(0, "group list", "billing")
	o.cli(0, "group describe billing", name+" 0 0 - -", name+" 1 0 1 1")
	o.cli(0, "config set broker 3 log.retention.ms=123456789")
	o.cli(0, "config describe broker 3", "123456789", "is down")
	o.cli(1, "config set broker 3 cordoned.log.dirs=/data", "only broker 3")
	o.cli(1, "cluster balance", "broker 3 is down")
	o.cli(1, "cluster remove 3", "last clean replica")
	o.cli(0, "topic elect --unclean "+name, "3 no yes - - no", "1 yes no 0 2 no")
	o.cli(0, "topic elect --unclean --execute "+name, "1 yes no 0 2 yes")
	o.cli(1, "topic elect --all", "not in the ISR")
	o.Node(3).Restart(t)
	o.partition(topic, brokertest.InSync)
	o.cli(0, "topic elect --all --json", `"leader_before": 1, "leader": 3`)
}

func TestCommandsWithAFrozenNode(t *testing.T) {
	o := operate(t, "broker.session.timeout.ms=600000")
	frozen := o.Others(o.Controller(t, o.Node(1)))[0]
	topic := o.NewTopic(t, nil, []int32{frozen.ID}, []int32{o.Others(frozen)[0].ID})
	frozen.Pause(t)
	o.awaitOutput("cluster status --timeout 4s", fmt.Sprintf("Node %d is unreachable", frozen.ID))
	o.awaitOutput("topic describe --timeout 4s "+topic.Name, "] 0 0 0")
	o.awaitOutput("shard list --timeout 4s", fmt.Sprint("no response from broker ", frozen.ID))
}
