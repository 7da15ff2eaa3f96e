package tier

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// replicated is a fixture on three nodes.
type replicated struct {
	*fixture
	cluster *bt.Cluster
}

func startReplicated(t *testing.T, newBucket func(testing.TB) *objstoretest.Bucket, replicas []int32, pairs ...string) replicated {
	// Only the test changes leaders: a node that exits is fenced at once, and a stalled one must not be.
	return startReplicatedWith(t, newBucket, "broker.session.timeout.ms=60000", replicas, pairs...)
}

func startReplicatedWith(
	t *testing.T, newBucket func(testing.TB) *objstoretest.Bucket, setting string, replicas []int32, pairs ...string,
) replicated {
	bt.Long(t)
	t.Parallel()
	r := replicated{fixture: &fixture{T: t, bucket: newBucket(t)}}
	r.cluster = bt.StartCluster(t, 3, r.bucket.Settings(brisk("auto.leader.rebalance.enable=false", setting)...)...)
	r.topic = r.cluster.NewTopic(t, configs(append([]string{"min.insync.replicas=1"}, pairs...)...), replicas)
	r.follow(r.cluster.Nodes[0], bt.InSync)
	return r
}

// follow waits until a node sees the partition in some state, and connects to its leader.
func (r replicated) follow(asked *bt.Node, cond func(bt.Partition) bool) *bt.Node {
	r.Helper()
	leader := r.cluster.Node(asked.AwaitPartition(r, r.topic, 0, func(p bt.Partition) bool { return p.Leader > 0 && cond(p) }).Leader)
	r.use(leader.Broker)
	r.awaitServed()
	return leader
}

// failOver connects to the successor of a leader that is down.
func (r replicated) failOver(old *bt.Node) *bt.Node {
	r.Helper()
	return r.follow(r.cluster.Others(old)[0], func(p bt.Partition) bool { return p.Leader != old.ID })
}

func (r replicated) reassign(replicas ...int32) *bt.Node {
	r.Helper()
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 60_000,
		Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: r.topic.Name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}}
	bt.Want(r.T, "reassign", r.conn.Request(req, 0).(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode, 0)
	return r.follow(r.cluster.Node(replicas[0]), func(p bt.Partition) bool { return slices.Equal(p.Replicas, replicas) && bt.InSync(p) })
}

// idempotent appends a record as fill would, and returns a function that resends it and expects the same offset.
func (f *fixture) idempotent() (retry func()) {
	id, epoch := f.conn.ProducerID()
	offset := f.offset(-1)
	batch := bt.NewBatch(bt.Record{Value: valueAt(offset), Timestamp: bt.Now()}).Idempotent(id, epoch, 0)
	f.conn.MustProduce(f.topic, 0, batch)
	return func() {
		bt.Want(f.T, "offset of a batch that is sent again", f.conn.MustProduce(f.topic, 0, batch), offset)
	}
}

func TestO08DeposedLeaderCannotCommit(t *testing.T) {
	r := startReplicated(t, objstoretest.NewS3, []int32{1, 2}, evictAll)
	bt.Want(t, "leader", r.reassign(2, 1).ID, 1)
	r.fillObjects(1, 100)
	put := r.holdPut(false)
	r.fill(100)
	late := put.await(r.fixture)
	r.follow(r.cluster.Node(2), func(p bt.Partition) bool {
		r.conn.Request(kmsg.NewPtrElectLeadersRequest(), 2)
		return p.Leader == 2
	})
	end := r.fillObjects(2, 100)
	r.awaitSwept(0, end)
	put.release()
	r.awaitDeleted(late)
	r.awaitSwept(0, end)
	r.awaitEvicted()
	r.wantLog(0, end)
}

func TestO09TheStoreWinsOverAnUncleanLeader(t *testing.T) {
	r := startReplicated(t, objstoretest.NewBucket, []int32{1, 2}, "unclean.leader.election.enable=true")
	r.fill(100)
	ahead := r.follow(r.cluster.Nodes[0], bt.InSync)
	behind := r.cluster.Node(3 - ahead.ID)
	behind.Stop(t)
	r.fill(100)
	retry := r.idempotent()
	r.awaitUploaded()
	r.mustAlter("remote.log.copy.disable=true")
	r.fill(50) // lost
	ahead.Kill(t)
	behind.Restart(t)
	r.follow(behind, func(p bt.Partition) bool { return p.Leader == behind.ID })
	bt.Want(t, "local start", r.offset(earliestLocal), 201)
	retry()
	r.wantLog(0, 201)
	r.mustAlter("remote.log.copy.disable=false")
	end := r.fillObjects(1, 20)

	ahead.Restart(t)
	r.follow(behind, bt.InSync)
	behind.Stop(t)
	r.failOver(behind)
	r.wantLog(0, end)
}

func TestO10NewReplicaCopiesOnlyTheLocalTail(t *testing.T) {
	r := startReplicated(t, objstoretest.NewBucket, []int32{1}, "local.retention.bytes=500000")
	retry := r.idempotent()
	end := r.fill(10_000)
	r.await("most is evicted", func() bool { return r.offset(earliestLocal) > 8000 })
	r.reassign(1, 2)
	follower := r.cluster.Node(2)
	if copied := follower.Metric(t, "millrace_replication_received_bytes_total"); copied > 5_000_000 {
		t.Errorf("the new replica has copied %.0f bytes of 10 MB", copied)
	}
	reader := *r.fixture
	reader.use(follower.Broker)
	reader.atFollower = true
	r.wantFilled(reader.read(0, 0)[:8000], 0)
	r.reassign(2)
	retry()
	r.wantLog(0, end)
}

func TestO11RetentionBytesNeverDeletesEarly(t *testing.T) {
	const kept = 1000 // records: ten objects, since nine are below the limit
	r := startReplicated(t, objstoretest.NewBucket, []int32{1, 2, 3}, "local.retention.bytes=200000")
	r.bucket.Calm() // Records whose upload has failed count with their size on the disk, which is that of several objects.
	leader := r.follow(r.cluster.Nodes[0], bt.InSync)
	end := r.fillObjects(6, 100)
	r.mustAlter(fmt.Sprint("retention.bytes=", len(r.objects()[5].data)*96/10))
	for round := range 3 {
		end = r.fillObjects(6, 100)
		r.await("retention", func() bool { return r.offset(-2) >= end-kept })
		if round == 0 {
			leader.Kill(t)
		} else {
			leader.Stop(t)
		}
		r.failOver(leader)
		leader.Restart(t)
		leader = r.follow(leader, bt.InSync)
		bt.Want(t, "log start at the next leader", r.offset(-2), end-kept)
	}
	r.awaitSwept(end-kept, end)
	r.wantLog(end-kept, end)
}
