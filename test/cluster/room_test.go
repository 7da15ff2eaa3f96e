package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/adminapi"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestN141MovesThatWouldFillADiskAreRefused(t *testing.T) {
	j := startJBOD(t, "128m", "32m", "128m")
	topic := j.NewTopic(t, nil, slices.Repeat([][]int32{{1, 3}}, 4)...)
	j.write(topic, 4, 20)
	lack := j.dirs[2][0] + " of node 2 lacks"

	j.cli(0, "cluster balance --keep-free 90", ", 0 B to copy", "further moves do not fit", lack)
	j.cli(1, "topic alter -r 3 --dry-run "+topic.Name, lack)
	j.cli(1, "topic alter -r 3 "+topic.Name, lack)
	j.Node(3).Kill(t)
	j.awaitOutput("cluster status", "4 under-replicated")
	j.cli(1, "cluster remove 3 --dry-run", lack, "to take 20.0 MB")
	j.cli(1, "cluster remove 3", lack, "to take 20.0 MB")
	j.cli(0, "cluster status", "0 reassigning")
	j.write(topic, 4, 1)

	j.is("a larger disk", syscall.Mount("tmpfs", filepath.Dir(j.dirs[2][0]), "tmpfs", syscall.MS_REMOUNT, "size=128m"), nil)
	j.cli(0, "cluster remove 3", "removed node 3")
	j.checkRecords(topic, 84)
}

// startOnOneDisk starts three nodes that share a file system.
func startOnOneDisk(t *testing.T, size string, settings ...string) jbod {
	bt.Long(t)
	t.Parallel()
	mount := t.TempDir()
	bt.MountTmpfs(t, mount, size)
	j := jbod{operated: operated{t, bt.NewCluster(t, 3, settings...)}}
	for i, n := range j.Nodes {
		n.Settings["log.dirs"] = filepath.Join(mount, "abc"[i:i+1])
		n.Settings[bt.CompressAfter] = "-1"
	}
	j.Start(t)
	return j
}

func TestN141NodesOnOneFileSystemShareItsRoom(t *testing.T) {
	j := startOnOneDisk(t, "120m")
	topic := j.NewTopic(t, nil, []int32{1})
	j.write(topic, 1, 120)
	j.cli(1, "topic alter -r 3 "+topic.Name, "of node 2 and", "to take 60.0 MB")
	j.cli(0, "topic alter -r 2 --dry-run "+topic.Name, "1 partition to reassign", "would alter")
	j.is("replicas after a dry run", j.partition(topic, bt.InSync).Replicas, "[1]")
}

func TestN141UploadedRecordsNeedNoRoom(t *testing.T) {
	j := startOnOneDisk(t, "120m", objstoretest.NewS3(t).Settings()...)
	topic := j.NewTopic(t, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576"}, []int32{1})
	j.write(topic, 1, 120)
	j.cli(0, "cluster upload")
	j.cli(0, "topic alter -r 3 "+topic.Name)
	j.write(topic, 1, 1)
	j.checkRecords(topic, 121)
}

func TestN141StoreThatIsGoneMakesNoRoom(t *testing.T) {
	store := filepath.Join(t.TempDir(), "store")
	if err := os.Mkdir(store, 0o755); err != nil {
		t.Fatal(err)
	}
	j := startOnOneDisk(t, "120m", "millrace.tier.url=file://"+store)
	topic := j.NewTopic(t, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576"}, []int32{1})
	j.write(topic, 1, 160)
	j.cli(0, "cluster upload")
	j.cli(0, "topic alter -r 3 --dry-run "+topic.Name, "would alter")

	j.is("unmount", os.Rename(store, store+".away"), nil)
	j.cli(1, "topic alter -r 3 --dry-run "+topic.Name, "to take 80.")
	j.is("mount", os.Rename(store+".away", store), nil)
}

func TestN141SmallMoveFitsOnANearlyFullDisk(t *testing.T) {
	j := startJBOD(t, "400m", "400m", "400m")
	small := j.NewTopic(t, nil, []int32{1, 3})
	j.fill(small, 66, 1000)
	large := j.NewTopic(t, map[string]string{"segment.bytes": "1048576"}, []int32{2})
	for spareShare(j, 2) > 0.035 {
		j.write(large, 1, 4)
	}

	j.Node(3).Stop(t)
	j.awaitOutput("cluster status", "1 under-replicated")
	j.cli(1, "cluster remove 3", "lower --keep-free")
	j.cli(0, "cluster remove 3 --keep-free 1", "removed node 3")
}

// spareShare returns the part of a node's only disk that it may still write.
func spareShare(j jbod, id int32) float64 {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	req.UnknownTags.Set(adminapi.LoadTag, nil)
	dir := j.Node(id).Request(j, req, 5).(*kmsg.DescribeLogDirsResponse).Dirs[0]
	load, _ := adminapi.Load[adminapi.DirectoryLoad](&dir.UnknownTags)
	return float64(load.SpareBytes) / float64(dir.TotalBytes)
}

// The remedy of this alert is followed here:
//
//	MillraceTooFewRacks: (max without (instance, pod, kubernetes_pod_name)
//		(millrace_cluster_partitions_too_few_racks and millrace_cluster_lease == 1)
//		or max without (instance, pod, kubernetes_pod_name) (millrace_cluster_partitions_too_few_racks)) > 0
func TestN140RacksComeFirst(t *testing.T) {
	t.Parallel()
	o := operated{t, bt.NewCluster(t, 3, "min.insync.replicas=1")}
	for i, rack := range strings.Split("a,a,b", ",") {
		o.Nodes[i].Settings["broker.rack"] = rack
	}
	o.Start(t)
	awaitGauge := func(want float64) {
		bt.Eventually(t, "the gauge follows", func() bool { return o.Node(1).Metric(t, "millrace_cluster_partitions_too_few_racks") == want })
	}

	o.Node(3).Stop(t)
	o.awaitOutput("cluster status", "Node 3 is fenced")
	o.cli(0, "topic create orders -p 2 -r 2")
	o.cli(0, "produce orders")
	o.awaitOutput("topic describe orders", "[1 3] [1]")
	o.Node(3).Restart(t)

	o.NewTopic(t, nil, slices.Repeat([][]int32{{1, 2}}, 6)...)
	awaitGauge(6)
	o.cli(0, "cluster status --wait 1m", "too few racks", "6 partitions could be in more racks",
		"Node 3 holds 2 replicas, and its share by count is 8")
	o.cli(0, "cluster balance --execute", "the cluster is balanced")
	awaitGauge(0)
}

func TestN142ThrottleEndsWithItsMove(t *testing.T) {
	o := operate(t, "min.insync.replicas=1")
	topic := o.NewTopic(t, nil, []int32{1, 2})
	o.fill(topic, 50, 20_000) // These take 1,000 s at 1 kB/s.
	move := o.until("topic alter -r 3 --throttle 1kB "+topic.Name, "reassigned 0 of 1")
	o.is("signal", move.Process.Signal(syscall.SIGHUP), nil)
	o.is("hangup", move.Wait(), "signal: hangup")
	o.cli(0, "topic describe --json "+topic.Name, `"configs": []`)
	o.cli(0, "cluster status", "reassigning to [1 2 3] at 1.0 kB/s")
	o.cli(0, "topic alter -r 3 --throttle 1GB "+topic.Name)

	// The operator's own throttle outlasts the commands, and status names it.
	o.cli(0, "config set topic "+topic.Name+" follower.replication.throttled.replicas=0:3")
	o.cli(0, "config set broker 3 follower.replication.throttled.rate=1000")
	o.cli(0, "topic alter -r 3 --throttle 1GB "+topic.Name)
	o.cli(0, "cluster balance --cancel")
	o.Node(3).Stop(t)
	o.fill(topic, 50, 20_000)
	o.Node(3).Spawn(t)
	const lift = "config delete broker 3 follower.replication.throttled.rate"
	o.awaitOutput("cluster status", "holds back 1 follower, such as "+topic.Name+"-0 on node 3: `millrace "+lift)
	o.cli(0, lift)
	o.partition(topic, bt.InSync)
}

func TestN62LastReleaseBesideRacksAndThrottles(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	o := operated{t, bt.NewCluster(t, 3, "min.insync.replicas=1")}
	for i, rack := range strings.Split("a,a,b", ",") {
		o.Nodes[i].Settings["broker.rack"] = rack
		o.Nodes[i].Binary = released
	}
	o.Start(t)
	upgraded := o.Node(1)
	upgraded.Stop(t)
	upgraded.Binary = ""
	o.Start(t)

	topic := o.NewTopic(t, nil, []int32{1, 2})
	o.fill(topic, 10, 20_000)
	move := o.until("topic alter -r 3 --throttle 100kB "+topic.Name, "reassigned")
	o.is("signal", move.Process.Signal(syscall.SIGHUP), nil)
	_ = move.Wait() // On a slow host it may have finished before the signal.
	o.partition(topic, func(p bt.Partition) bool { return len(p.ISR) == 3 })
	o.awaitOutput("topic describe --json "+topic.Name, `"configs": []`)

	o.Node(3).Stop(t)
	bt.Eventually(t, "node 3 is fenced", func() bool { return len(upgraded.Metadata(t).Brokers) == 2 })
	create := &kmsg.CreateTopicsRequest{TimeoutMillis: 60_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: 1, ReplicationFactor: 2}}}
	o.is("create", upgraded.Request(t, create, 7).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode, 0)
	o.partition(bt.Topic{Name: "orders"}, func(p bt.Partition) bool { return slices.Contains(p.Replicas, 3) })
}

func TestChangeOfTheReplicationFactorPinsNothing(t *testing.T) {
	t.Parallel()
	o := operated{t, bt.NewCluster(t, 3, "min.insync.replicas=1")}
	for i, rack := range strings.Split("a,a,b", ",") {
		o.Nodes[i].Settings["broker.rack"] = rack
	}
	o.Start(t)
	o.Node(3).Stop(t)
	o.awaitOutput("cluster status", "Node 3 is fenced")
	o.cli(0, "topic create orders -p 2 -r 1")
	o.cli(0, "topic alter orders -r 2 --allow-fewer-racks")
	o.NewTopic(t, nil, []int32{1, 2})

	o.cli(0, "config set brokers millrace.self.healing.enable=true")
	o.awaitOutput("cluster status", "3 partitions could be in more racks")
	o.awaitOutput("cluster status", "an operator has assigned them: 1.")
}

func TestN140NodeWithoutARackIsNamed(t *testing.T) {
	t.Parallel()
	o := operated{t, bt.NewCluster(t, 3)}
	o.Node(1).Settings["broker.rack"] = "a"
	o.Node(2).Settings["broker.rack"] = "a"
	o.Start(t)
	o.awaitOutput("cluster status", "Node 3 has no broker.rack")
	o.cli(0, "cluster balance", "Node 3 has no broker.rack")
}
