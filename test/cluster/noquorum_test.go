package cluster

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// awaitTurnedAway repeats a request on one connection, as clients do, until the node closes it.
func (l *lab) awaitTurnedAway(n *brokertest.Node, req kmsg.Request, version int16) {
	l.t.Helper()
	c := brokertest.Dial(l.t, n.Addr)
	l.await("the connection is closed after "+kmsg.NameForKey(req.Key()), func() bool {
		frame, id := c.Frame(req, version)
		if c.TrySendFrame(frame) != nil {
			return true
		}
		_, err := c.TryReceive(req, id, brokertest.Patience)
		return err != nil
	})
}

func TestN65N66LeaderBehindARejectingFirewall(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		l.need(l.addFirewalls())
		answers := []string{withICMP, withReset}
		l.forBothRoles(func(old *brokertest.Node) {
			p := l.newPartition(old)
			client, err := kgo.NewClient(kgo.SeedBrokers(old.Addr),
				kgo.DefaultProduceTopic(p.topic.Name), kgo.MetadataMinAge(100*time.Millisecond))
			l.check(err)
			defer client.Close()
			l.check(client.ProduceSync(t.Context(), kgo.StringRecord("second")).FirstErr())

			l.reject(old, answers[0])
			answers = answers[1:]
			p.awaitSuccessor(old)
			old.AwaitPartition(t, p.topic, 0, func(s brokertest.Partition) bool { return s.Leader == -1 })
			p.askAsLeader(p.connect(old))()
			l.check(client.ProduceSync(t.Context(), kgo.StringRecord("third")).FirstErr())

			l.heal()
			p.awaitEverywhere("first second third")
		})
	})
}

func TestN65N66LoneSurvivor(t *testing.T) {
	t.Parallel()
	l := &lab{Cluster: brokertest.NewCluster(t, 3), t: t}
	l.start()
	survivor := l.Nodes[0]
	shared := l.newPartition(survivor)
	sole := labPartition{l, l.NewTopic(t, nil, []int32{survivor.ID})}
	for _, n := range l.Others(survivor) { // frozen first, so that neither is fenced
		n.Pause(t)
	}
	for _, n := range l.Others(survivor) {
		n.Kill(t)
	}

	l.awaitTurnedAway(survivor, kmsg.NewPtrMetadataRequest(), 9)
	l.awaitTurnedAway(survivor, &kmsg.FindCoordinatorRequest{CoordinatorKey: "group"}, 3)
	l.awaitTurnedAway(survivor, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, 3)
	o := operated{t, l.Cluster}
	o.is("acks=1 where another replica may lead", shared.produce(survivor, 1, "lost"), kerr.NotLeaderForPartition)
	o.is("acks=1 where none can", sole.produce(survivor, 1, "safe"), nil)

	o.cli(0, "cluster status", "No controller")
	o.cli(0, "topic describe "+shared.topic.Name, "no contact with a controller")
	o.awaitTop(survivor, "1 of 3 nodes up; partitions: see", "UNHEALTHY: no contact with a controller")
}

func TestOfflinePartitionIsExplained(t *testing.T) {
	o := operate(t)
	o.awaitOutput("cluster status", "voters [1 2 3]")
	topic := o.NewTopic(t, nil, []int32{1}, []int32{3}, []int32{3})
	o.Node(3).Kill(t)
	o.awaitOutput("topic describe "+topic.Name,
		"partitions [1 2]: no leader: only the replicas [3] have all records, and their nodes are down")
	o.awaitOutput("topic describe --json "+topic.Name, `"unavailable": "no leader`)
	o.awaitTop(o.Node(1), "2 of 3 nodes up; partitions: 2 offline", "UNHEALTHY: node 3 is fenced", "3 (2 unavailable)")
}

func (o operated) awaitTop(n *brokertest.Node, texts ...string) {
	o.Helper()
	binary, _ := brokertest.Binary() // cannot fail: the binary is already running
	brokertest.Eventually(o, "top prints "+strings.Join(texts, ", "), func() bool {
		out, _ := exec.CommandContext(o.Context(), binary, "top", "--interval", "1s", "--admin", n.AdminAddr).CombinedOutput()
		o.Logf("%s", out)
		for _, text := range texts {
			if !strings.Contains(string(out), text) {
				return false
			}
		}
		return true
	})
}
