package cluster

import (
	"encoding/hex"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/test/brokertest"
)

// operated is a cluster with the steps that tests of admin APIs and commands share.
type operated struct {
	*testing.T
	*brokertest.Cluster
}

func operate(t *testing.T, settings ...string) operated {
	t.Parallel()
	return operated{t, brokertest.StartCluster(t, 3, settings...)}
}

func (o operated) step(name string, run func(operated)) {
	if !o.Run(name, func(t *testing.T) { run(operated{t, o.Cluster}) }) {
		o.FailNow()
	}
}

func (o operated) is(what string, got, want any) {
	o.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		o.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// fill writes records of a size to partition 0, with acks=all.
func (o operated) fill(topic brokertest.Topic, records, bytes int) {
	leader := o.Node(o.partition(topic, func(p brokertest.Partition) bool { return p.Leader >= 0 }).Leader)
	conn := brokertest.Dial(o, leader.Addr)
	defer conn.NetConn.Close()
	for range records {
		conn.MustProduce(topic, 0, brokertest.NewBatch(brokertest.Values(time.Now().UnixMilli(), strings.Repeat("x", bytes))...))
	}
}

// partition waits for a state of partition 0 at node 2.
func (o operated) partition(topic brokertest.Topic, cond func(brokertest.Partition) bool) brokertest.Partition {
	o.Helper()
	return o.Node(2).AwaitPartition(o, topic, 0, cond)
}

func (o operated) create(at int32, spec kmsg.CreateTopicsRequestTopic) int16 {
	return o.Node(at).Request(o, brokertest.CreateTopicsRequest(false, spec), 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
}

func (o operated) elect(kind int8, topic string) int16 {
	req := &kmsg.ElectLeadersRequest{
		ElectionType:  kind,
		TimeoutMillis: 60000,
		Topics:        []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	}
	return o.Node(2).Request(o, req, 2).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode
}

func (o operated) reassign(topic string, partition int32, replicas ...int32) int16 {
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 60000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}}}}
	return o.Node(2).Request(o, req, 1).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode
}

func (o operated) unregister(id int32) int16 {
	return o.Node(2).Request(o, &kmsg.UnregisterBrokerRequest{BrokerID: id}, 0).(*kmsg.UnregisterBrokerResponse).ErrorCode
}

func TestN08N26N42N43N45N47AdminAPIsOfAHealthyCluster(t *testing.T) {
	o := operate(t)
	o.step("N08UnregisterRunningBroker", func(o operated) {
		o.is("running", o.unregister(3), 42)
		o.is("unknown", o.unregister(9), 102)
	})
	o.step("N26DeleteRecordsReachesFollowers", func(o operated) {
		topic := o.NewTopic(o, nil, []int32{1, 2, 3})
		o.fill(topic, 5, 1)
		deletion := o.Node(1).Request(o, brokertest.DeleteRecordsRequest(topic, 0, 3), 2).(*kmsg.DeleteRecordsResponse)
		deleted := deletion.Topics[0].Partitions[0]
		o.is("code and log start", []any{deleted.ErrorCode, deleted.LowWatermark}, "[0 3]")
		for _, n := range o.Nodes {
			conn := brokertest.Dial(o, n.Addr)
			below := brokertest.ErrNotLeader // Only the leader knows that no replica has the offset.
			if n.ID == 1 {
				below = brokertest.ErrOffsetOutOfRange
			}
			o.is("below the log start", conn.Fetch(topic, 0, 2).ErrorCode, below)
			o.is("log start", conn.Fetch(topic, 0, 3).LogStartOffset, 3)
			move := &kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: n.DataDir,
				Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic.Name, Partitions: []int32{0}}}}}}
			o.is("AlterReplicaLogDirs", conn.Request(move, 2).(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode, 0)
			producers := conn.Request(brokertest.Minimal(61, 0, topic), 0).(*kmsg.DescribeProducersResponse)
			o.is("DescribeProducers", producers.Topics[0].Partitions[0].ErrorCode, 0)
		}
	})
	o.step("N42ImpossibleReplicas", func(o operated) {
		o.is("four", o.create(2, kmsg.CreateTopicsRequestTopic{Topic: "a", NumPartitions: 1, ReplicationFactor: 4}), 38)
		o.is("unknown", o.create(2, kmsg.CreateTopicsRequestTopic{Topic: "a", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 9}}}}), 39)
	})
	o.step("N43AnyNode", func(o operated) {
		for _, n := range o.Nodes {
			name := brokertest.FreshName("any")
			o.is("create", o.create(n.ID, brokertest.NewTopicSpec(name, 1, nil)), 0)
			o.is("shown", len(n.Metadata(o, name).Topics[0].Partitions), 1)
			o.is("delete", n.Request(o, brokertest.DeleteTopicsRequest(name), 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, 0)
			quorum := n.Request(o, brokertest.Minimal(55, 2, brokertest.Topic{}), 2).(*kmsg.DescribeQuorumResponse)
			o.is("voters", len(quorum.Topics[0].Partitions[0].CurrentVoters), 3)
		}
	})
	o.step("N45BadReassignments", func(o operated) {
		name := o.NewTopic(o, nil, []int32{1, 2}).Name
		o.is("unknown broker", o.reassign(name, 0, 1, 9), 39)
		o.is("named twice", o.reassign(name, 0, 1, 1), 39)
		o.is("nothing to cancel", o.reassign(name, 0), 85)
		o.is("unknown partition", o.reassign(name, 1, 1, 2), 3)
		o.is("other factor", o.reassign(name, 0, 1, 2, 3), 38)
	})
	o.step("N47RemovedReplica", func(o operated) {
		topic := o.NewTopic(o, map[string]string{"file.delete.delay.ms": "0"}, []int32{1, 2})
		o.fill(topic, 3, 1)
		stored := func() (found bool) {
			_ = filepath.WalkDir(o.Node(2).DataDir, func(path string, _ fs.DirEntry, _ error) error {
				found = found || strings.Contains(path, hex.EncodeToString(topic.ID[:]))
				return nil
			})
			return found
		}
		o.is("files before", stored(), true)
		before := o.partition(topic, nil)
		o.is("reassign", o.reassign(topic.Name, 0, 1, 3), 0)
		o.is("epoch", o.partition(topic, func(p brokertest.Partition) bool { return len(p.Replicas) == 2 }).LeaderEpoch,
			before.LeaderEpoch+1)
		brokertest.Eventually(o, "the files are gone", func() bool { return !stored() })
	})
	o.step("BadFeatureUpdates", func(o operated) {
		for _, u := range []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "metadata.version", MaxVersionLevel: 2},
			{Feature: "millrace.version", MaxVersionLevel: 1}, {Feature: "millrace.version", MaxVersionLevel: 200},
			{Feature: "millrace.version", MaxVersionLevel: 258}} {
			req := &kmsg.UpdateFeaturesRequest{TimeoutMillis: 60000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{u}}
			o.is(fmt.Sprint(u), o.Node(2).Request(o, req, 0).(*kmsg.UpdateFeaturesResponse).ErrorCode, 95)
		}
	})
}

func TestN41N44AdminAPIsWithAFencedBroker(t *testing.T) {
	o := operate(t)
	shared, sole := o.NewTopic(t, nil, []int32{3, 2}), o.NewTopic(t, nil, []int32{3})
	o.Node(3).Kill(t)
	o.partition(sole, func(p brokertest.Partition) bool { return p.Leader < 0 })
	o.step("N41CreateTopic", func(o operated) {
		o.is("create", o.create(2, kmsg.CreateTopicsRequestTopic{Topic: "a", NumPartitions: 1, ReplicationFactor: 3}), 0)
		p := o.partition(brokertest.Topic{Name: "a"}, nil)
		o.is("in replicas, in ISR", []bool{slices.Contains(p.Replicas, 3), slices.Contains(p.ISR, 3)}, "[true false]")
	})
	o.is("unregister the last clean replica", o.unregister(3), 42)
	o.step("N44ElectLeaders", func(o operated) {
		o.is("preferred is fenced", o.elect(0, shared.Name), 80)
		o.is("nobody alive", o.elect(1, sole.Name), 83)
		o.is("unknown", o.elect(0, "missing"), 3)
		o.Node(3).Restart(o)
		o.partition(shared, brokertest.InSync)
		o.is("elect", o.elect(0, shared.Name), 0)
		o.is("leader", o.partition(shared, nil).Leader, 3)
		o.is("preferred leads", o.elect(0, shared.Name), 84)
	})
	o.step("ChangesTimeOutWithoutAQuorum", func(o operated) {
		o.Node(1).Kill(o)
		o.Node(3).Kill(o)
		req := brokertest.Minimal(43, 2, shared).(*kmsg.ElectLeadersRequest)
		req.TimeoutMillis = 1
		o.is("elect", o.Node(2).Request(o, req, 2).(*kmsg.ElectLeadersResponse).Topics[0].Partitions[0].ErrorCode, 7)
	})
}
