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
	"millrace/test/lab"
)

// awaitTurnedAway repeats a request on one connection, as clients do, until the node closes it.
func awaitTurnedAway(l *lab.Lab, n *brokertest.Node, req kmsg.Request, version int16) {
	l.T.Helper()
	c := brokertest.Dial(l.T, n.Addr)
	l.Await("the connection is closed after "+kmsg.NameForKey(req.Key()), func() bool {
		frame, id := c.Frame(req, version)
		if c.TrySendFrame(frame) != nil {
			return true
		}
		_, err := c.TryReceive(req, id, brokertest.Patience)
		return err != nil
	})
}

func TestN65N66LeaderBehindARejectingFirewall(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		l.Need(l.AddFirewalls())
		answers := []string{lab.WithICMP, lab.WithReset}
		l.ForBothRoles(func(old *brokertest.Node) {
			p := l.NewPartition(old)
			client, err := kgo.NewClient(kgo.SeedBrokers(old.Addr),
				kgo.DefaultProduceTopic(p.Topic.Name), kgo.MetadataMinAge(100*time.Millisecond))
			l.Check(err)
			defer client.Close()
			l.Check(client.ProduceSync(t.Context(), kgo.StringRecord("second")).FirstErr())

			l.Reject(old, answers[0])
			answers = answers[1:]
			p.AwaitSuccessor(old)
			old.AwaitPartition(t, p.Topic, 0, func(s brokertest.Partition) bool { return s.Leader == -1 })
			askAsLeader(p, connect(p, old))()
			l.Check(client.ProduceSync(t.Context(), kgo.StringRecord("third")).FirstErr())

			l.Heal()
			p.AwaitEverywhere("first second third")
		})
	})
}

func TestN65N66LoneSurvivor(t *testing.T) {
	t.Parallel()
	l := &lab.Lab{Cluster: brokertest.NewCluster(t, 3), T: t}
	l.StartAll()
	survivor := l.Nodes[0]
	shared := l.NewPartition(survivor)
	sole := lab.Partition{Lab: l, Topic: l.NewTopic(t, nil, []int32{survivor.ID})}
	for _, n := range l.Others(survivor) { // frozen first, so that neither is fenced
		n.Pause(t)
	}
	for _, n := range l.Others(survivor) {
		n.Kill(t)
	}

	awaitTurnedAway(l, survivor, kmsg.NewPtrMetadataRequest(), 9)
	awaitTurnedAway(l, survivor, &kmsg.FindCoordinatorRequest{CoordinatorKey: "group"}, 3)
	awaitTurnedAway(l, survivor, &kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1}, 3)
	o := operated{t, l.Cluster}
	o.is("acks=1 where another replica may lead", shared.Produce(survivor, 1, "lost"), kerr.NotLeaderForPartition)
	o.is("acks=1 where none can", sole.Produce(survivor, 1, "safe"), nil)

	o.cli(0, "cluster status", "No controller")
	o.cli(0, "topic describe "+shared.Topic.Name, "no contact with a controller")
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
	o.awaitTop(o.Node(1), "2 of 3 nodes up; partitions: 2 offline", "UNHEALTHY: node 3 is down", "3 (2 unavailable)")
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
