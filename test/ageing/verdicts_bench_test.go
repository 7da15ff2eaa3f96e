package ageing

import (
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/perf/proc"
	bt "millrace/test/brokertest"
)

// BenchmarkVerdicts measures what the verdicts of 10,000 groups cost three nodes. Each has committed in 10 of 10,000 partitions and is
// behind, and half of them have a member. CPU time and heap are what the groups add to idle nodes.
func BenchmarkVerdicts(b *testing.B) {
	const groups, topicPartitions, perGroup, clients = 10_000, 1000, 10, 50
	c := bt.StartCluster(b, 3, "group.initial.rebalance.delay.ms=0")

	var topics []bt.Topic
	for i := range 10 {
		leader := c.Nodes[i%len(c.Nodes)]
		replicas := make([][]int32, topicPartitions)
		for p := range replicas {
			replicas[p] = []int32{leader.ID}
		}
		topics = append(topics, c.NewTopic(b, nil, replicas...))
		for range 2 {
			bt.Dial(b, leader.Addr).FillPartitions(b, topics[i], topicPartitions)
		}
	}

	// A clean stop finishes the checkpoints of the new partitions, which would otherwise run beside the measurement.
	for _, n := range c.Nodes {
		n.Stop(b)
	}
	c.Start(b)
	coordinator := c.Controller(b, c.Nodes[0])
	time.Sleep(10 * time.Second)

	cpuShares := func(span time.Duration) (shares []float64) {
		shares = make([]float64, len(c.Nodes))
		for _, sign := range []float64{-1, 1} {
			for i, n := range c.Nodes {
				used, err := proc.CPUTime(n.Pid)
				if err != nil {
					b.Fatal(err)
				}
				shares[i] += sign * 100 * used.Seconds() / span.Seconds()
			}
			if sign < 0 {
				time.Sleep(span)
			}
		}
		return shares
	}
	heapBefore := coordinator.MemStat(b, "HeapAlloc")
	idle := cpuShares(20 * time.Second)

	var joining sync.WaitGroup
	for first := range clients {
		m := coordinator.NewMember(b, "")
		m.Session, m.JoinVersion = 1_800_000, 3
		joining.Go(func() {
			for g := first; g < groups; g += clients {
				m.Group, m.ID = fmt.Sprint("group-", g), ""
				topic := topics[g%len(topics)]
				assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: topic.Name}
				for p := range perGroup {
					assigned.Partitions = append(assigned.Partitions, int32((g/len(topics)*perGroup+p)%topicPartitions))
				}
				m.Join()
				assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{assigned}}
				m.Sync(map[string]string{m.ID: string(assignment.AppendTo(nil))})

				commit := m.CommitRequest(topic, 0, nil)
				commit.Topics[0].Partitions = nil
				for _, p := range assigned.Partitions {
					commit.Topics[0].Partitions = append(commit.Topics[0].Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
				}
				m.Request(commit, 8)
				if g%2 == 0 {
					m.Leave() // A group without members gets a forecast in every round.
				}
			}
		})
	}
	joining.Wait()
	if offsets := coordinator.Metric(b, "millrace_group_offsets"); offsets != groups*perGroup {
		b.Fatalf("%v offsets are committed", offsets)
	}

	time.Sleep(25 * time.Second) // Two rounds.
	b.ReportMetric((coordinator.MemStat(b, "HeapAlloc")-heapBefore)/1e6, "heap-MB")
	shares := cpuShares(55 * time.Second)
	for i, n := range c.Nodes {
		if n == coordinator {
			other := (i + 1) % len(shares)
			b.ReportMetric(idle[i], "idle-%core")
			b.ReportMetric(shares[i]-idle[i], "coordinator-%core")
			b.ReportMetric(shares[other]-idle[other], "other-%core")
		}
	}

	binary, _ := bt.Binary() // cannot fail: the binary has just run
	began := time.Now()
	out, err := exec.Command(binary, "group", "list", "--broker", coordinator.Addr).Output()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(time.Since(began).Seconds(), "list-s")
	b.ReportMetric(float64(strings.Count(string(out), " 20 ")), "groups-judged")
	began = time.Now()
	coordinator.Metrics(b)
	b.ReportMetric(time.Since(began).Seconds(), "scrape-s")
	b.ReportMetric(0, "ns/op")
}
