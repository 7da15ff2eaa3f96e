//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/adminapi"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// These tests bring about the state in which an alert of docs/alerts.yml fires, and follow each remedy that docs/reference/alerts.md
// gives for it. An alert is named by the gauge in its expression, which onCall.worst evaluates:
//
//	MillracePartitionsOffline: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_offline and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_offline)) > 0
//	MillraceUnderMinISR: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_under_min_isr and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_min_isr)) > 0
//	MillraceAtMinISR: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_at_min_isr and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_at_min_isr)) > 0
//	MillraceUnderReplicated: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_under_replicated and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_under_replicated)) > 0
//	MillraceBrokerFenced: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_brokers_fenced and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_brokers_fenced)) > 0
//	MillraceReassignmentSlow: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_reassigning and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_reassigning)) > 0
const (
	alertPartitionsOffline = "millrace_cluster_partitions_offline"
	alertUnderMinISR       = "millrace_cluster_partitions_under_min_isr"
	alertAtMinISR          = "millrace_cluster_partitions_at_min_isr"
	alertUnderReplicated   = "millrace_cluster_partitions_under_replicated"
	alertBrokerFenced      = "millrace_cluster_brokers_fenced"
	alertReassignmentSlow  = "millrace_cluster_partitions_reassigning"
)

// onCall is an operator who watches the alerts on one partition.
type onCall struct {
	*simulation
	topic bt.Topic
}

// beOnCall runs body in a cluster whose nodes all vote. Node 1 must keep running.
func beOnCall(t *testing.T, size int, minISR string, replicas []int32, body func(onCall)) {
	simulate(t, nodes(size), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.Set("millrace.meta.voters", fmt.Sprint(size))
		s.Start(s.T)
		s.Await("all nodes vote", func() bool { return len(s.Quorum(s.Node(1)).CurrentVoters) == size })
		o := onCall{s, s.NewTopic(s.T, map[string]string{"min.insync.replicas": minISR}, replicas)}
		o.write(1)
		body(o)
	})
}

// worst evaluates an alert's expression: the highest value among the nodes that have a lease, or among all if none has.
func (o onCall) worst(gauge string) float64 {
	leased, all := -1.0, -1.0
	for _, n := range o.Nodes {
		if !n.Alive() {
			continue
		}
		value := n.Metric(o.T, gauge)
		all = max(all, value)
		if n.Metric(o.T, "millrace_cluster_lease") == 1 {
			leased = max(leased, value)
		}
	}
	if leased < 0 {
		return all
	}
	return leased
}

// awaitAlert is Await for a condition that scrapes metrics. At the usual pace, that would take most of a script's CPU.
func awaitAlert(l *lab.Lab, what string, cond func() bool) {
	l.T.Helper()
	l.Await(what, func() bool {
		if cond() {
			return true
		}
		time.Sleep(250 * time.Millisecond)
		return false
	})
}

// fires waits for alerts, and checks that they do not clear without a remedy.
func (o onCall) fires(gauges ...string) {
	for _, gauge := range gauges {
		awaitAlert(o.Lab, gauge+" rises", func() bool { return o.worst(gauge) > 0 })
	}
	time.Sleep(15 * time.Second)
	for _, gauge := range gauges {
		if o.worst(gauge) <= 0 {
			o.T.Fatalf("%s has cleared by itself", gauge)
		}
	}
}

// clears waits until alerts have cleared, and the partition accepts acks=all.
func (o onCall) clears(gauges ...string) {
	for _, gauge := range gauges {
		awaitAlert(o.Lab, gauge+" clears", func() bool { return o.worst(gauge) == 0 })
	}
	o.write(1)
}

// write appends records of 20 kB with acks=all.
func (o onCall) write(records int) {
	batch := bt.BatchOf(strings.Repeat("x", 20_000)).Encode()
	for range records {
		o.Await("a record is accepted", func() bool {
			leader := o.Node(o.Node(1).AwaitPartition(o.T, o.topic, 0, func(p bt.Partition) bool { return p.Leader >= 0 }).Leader)
			if !leader.Alive() {
				return false
			}
			conn := bt.Dial(o.T, leader.Addr)
			defer conn.NetConn.Close()
			return conn.ProduceParts(13, -1, o.topic, bt.Part{Records: batch})[0].ErrorCode == bt.ErrNone
		})
	}
}

// try runs a command line, in which TOPIC stands for the topic.
func (o onCall) try(line string) error {
	_, err := o.command(append(strings.Fields(strings.ReplaceAll(line, "TOPIC", o.topic.Name)), "--broker", o.Node(1).Addr)...)
	return err
}

func (o onCall) do(line string) { o.Check(o.try(line)) }

// dropOut kills a node, and waits until it has left the ISR.
func (o onCall) dropOut(id int32) {
	o.Node(id).Kill(o.T)
	o.Node(1).AwaitPartition(o.T, o.topic, 0, func(p bt.Partition) bool { return !slices.Contains(p.ISR, id) })
}

func TestV26RemediesForOfflinePartitions(t *testing.T) {
	beOnCall(t, 5, "1", []int32{4, 5}, func(o onCall) {
		loseBoth := func() {
			o.dropOut(5)
			o.write(1)
			o.Node(4).Kill(o.T)
			o.Node(5).Restart(o.T) // It lacks a record, so it is not eligible.
			o.fires(alertPartitionsOffline)
		}
		loseBoth()
		o.Node(4).Restart(o.T)
		o.clears(alertPartitionsOffline, alertUnderReplicated)

		loseBoth()
		o.do("topic elect TOPIC --unclean --execute")
		o.clears(alertPartitionsOffline)

		// No replica is left at all, and one comes back with a new disk.
		o.Node(5).Wipe(o.T)
		o.fires(alertPartitionsOffline)
		o.Node(5).Restart(o.T)
		if o.worst(alertPartitionsOffline) > 0 {
			o.do("topic elect TOPIC --unclean --execute")
		}
		o.clears(alertPartitionsOffline)
	})
}

func TestV27RemediesForUnderMinISR(t *testing.T) {
	beOnCall(t, 3, "2", []int32{2, 3}, func(o onCall) {
		o.dropOut(3)
		o.fires(alertUnderMinISR)
		o.Node(3).Restart(o.T)
		o.clears(alertUnderMinISR)

		o.dropOut(3)
		o.fires(alertUnderMinISR)
		o.do("config set topic TOPIC min.insync.replicas=1")
		o.clears(alertUnderMinISR)

		o.do("config set topic TOPIC min.insync.replicas=2")
		o.fires(alertUnderMinISR)
		o.do("cluster remove 3")
		o.clears(alertUnderMinISR, alertUnderReplicated, alertBrokerFenced)
	})
}

func TestV27AlertsOutlastTheQuorum(t *testing.T) {
	beOnCall(t, 3, "2", []int32{1, 3}, func(o onCall) {
		o.NewTopic(o.T, nil, []int32{3})
		o.dropOut(3)
		o.fires(alertPartitionsOffline, alertUnderMinISR)
		o.Node(2).Kill(o.T)
		o.Await("no lease is left", func() bool { return o.Node(1).Metric(o.T, "millrace_cluster_lease") == 0 })
		o.fires(alertPartitionsOffline, alertUnderMinISR, alertUnderReplicated, alertBrokerFenced)
		o.StartAll()
		o.clears(alertPartitionsOffline, alertUnderMinISR, alertUnderReplicated, alertBrokerFenced)
	})
}

func TestV27RemediesForAtMinISRAndUnderReplicated(t *testing.T) {
	beOnCall(t, 3, "2", []int32{1, 2, 3}, func(o onCall) {
		o.dropOut(3)
		o.fires(alertAtMinISR, alertUnderReplicated)
		o.Node(3).Restart(o.T)
		o.clears(alertAtMinISR, alertUnderReplicated)

		o.do("config set topic TOPIC follower.replication.throttled.replicas=*")
		o.do("config set brokers follower.replication.throttled.rate=1000")
		o.dropOut(3)
		o.write(200)
		o.Node(3).Restart(o.T)
		o.fires(alertAtMinISR, alertUnderReplicated)
		o.do("config delete brokers follower.replication.throttled.rate")
		o.clears(alertAtMinISR, alertUnderReplicated)
	})
}

func TestV28RemediesForAFencedBroker(t *testing.T) {
	beOnCall(t, 3, "2", []int32{1, 2, 3}, func(o onCall) {
		o.Node(3).Kill(o.T)
		o.fires(alertBrokerFenced)
		o.Node(3).Restart(o.T)
		o.clears(alertBrokerFenced, alertUnderReplicated)

		reconnect := isolate(o.Node(3), o.Node(1), o.Node(2))
		o.fires(alertBrokerFenced)
		reconnect()
		o.clears(alertBrokerFenced, alertUnderReplicated)

		o.Node(3).Kill(o.T)
		o.fires(alertBrokerFenced)
		if err := o.try("cluster remove 3"); err == nil || !strings.Contains(err.Error(), "--lower-replication-factor") {
			o.T.Fatalf("without a node to take its replica: %v", err)
		}
		o.do("cluster remove 3 --lower-replication-factor")
		o.clears(alertBrokerFenced, alertUnderReplicated)
	})
}

func TestV29RemediesForASlowReassignment(t *testing.T) {
	beOnCall(t, 3, "1", []int32{1}, func(o onCall) {
		o.write(200)
		reassign := func(replicas ...int32) {
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: o.topic.Name,
				Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}
			bt.Want(o.T, "reassigned", lab.Reassigned(o.Node(1).Request(o.T, req, 1).(*kmsg.AlterPartitionAssignmentsResponse)), true)
			o.fires(alertReassignmentSlow)
		}
		o.dropOut(3)
		reassign(1, 3)
		o.do("cluster balance --cancel")
		o.clears(alertReassignmentSlow)

		reassign(1, 3)
		o.Node(3).Restart(o.T)
		o.clears(alertReassignmentSlow)

		// The throttle is as Kafka's tool sets it: on each broker, where a rate for all would not override it.
		o.do("config set topic TOPIC leader.replication.throttled.replicas=0:1,0:2,0:3 follower.replication.throttled.replicas=0:2")
		for _, n := range o.Nodes {
			o.do(fmt.Sprintf("config set broker %d leader.replication.throttled.rate=1000 follower.replication.throttled.rate=1000", n.ID))
		}
		reassign(1, 3, 2)
		o.do("topic alter TOPIC --replication-factor 3 --throttle 10MB")
		o.clears(alertReassignmentSlow)
	})
}

func TestN142ThrottleOutlastsALeaderButNotItsMove(t *testing.T) {
	beOnCall(t, 5, "1", []int32{2, 3}, func(o onCall) {
		o.write(200) // These take 40 s at the rate.
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: o.topic.Name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{2, 3, 4}}}}}
		adminapi.SetMoveRate(&req.UnknownTags, 100_000)
		bt.Want(o.T, "reassigned", lab.Reassigned(o.Node(1).Request(o.T, req, 1).(*kmsg.AlterPartitionAssignmentsResponse)), true)
		o.dropOut(2)
		o.Node(2).Restart(o.T)
		o.fires(alertReassignmentSlow)
		o.clears(alertReassignmentSlow)

		o.dropOut(4)
		o.write(200)
		began := time.Now()
		o.Node(4).Restart(o.T)
		o.clears(alertUnderReplicated)
		if took := time.Since(began); took > 20*time.Second {
			o.T.Fatalf("the follower took %v to catch up", took)
		}
	})
}
