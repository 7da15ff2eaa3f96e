package tier

import (
	"fmt"
	"testing"

	"millrace/admin"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// awaitSizes waits until the sizes of the topic are those of the replicas' files and of the objects, and returns them.
func (r replicated) awaitSizes(when string) *admin.TopicSpace {
	r.Helper()
	const roundingMax = 64 << 10 // Files take whole blocks.
	var space *admin.TopicSpace
	r.awaitText(func() string {
		var du, stored int64
		for _, n := range r.cluster.Nodes {
			du += n.Du(r.topic, 0)
		}
		for _, o := range r.names() {
			stored += o.Size
		}
		var topics admin.List[admin.TopicRow]
		r.broker.AdminJSON(r.T, "topics", &topics, "filter", r.topic.Name)
		if len(topics.Rows) == 0 || topics.Rows[0].Space == nil {
			return when + ": no sizes"
		}

		space = topics.Rows[0].Space
		agree := space.Replicas == 3 && max(space.UsedBytes()-du, du-space.UsedBytes()) <= roundingMax && space.StoreBytes == stored
		return fmt.Sprintf("agree=%v %s: du has %d, the store %d, and the topic %+v", agree, when, du, stored, *space)
	}, "^agree=true")
	return space
}

func TestSizesAgreeWithDuAndWithTheStore(t *testing.T) {
	r := startReplicated(t, objstoretest.NewBucket, []int32{1, 2, 3}, "segment.bytes=1073741824")
	r.fill(5000)
	r.awaitUploaded()
	young := r.awaitSizes("while the records are young")
	if young.PreallocatedBytes == 0 {
		t.Skip("this file system does not preallocate")
	}
	bt.Want(t, "three times the size in DescribeLogDirs", 3*r.localBytes(r.broker), young.DiskBytes)
	r.awaitOutput([]string{"topic", "describe", r.topic.Name},
		`all replicas take [\d.]+ MB of disk: 15\.\d MB of records, and .* preallocated`,
		`15\.\d MB are still too young for compression`, `MB in the object store for 5\.\d MB of records`)

	follower := r.cluster.Node(3)
	follower.Kill(t)
	r.awaitOutput([]string{"topic", "describe", r.topic.Name}, "2 of 3 replicas take")
	follower.Restart(t)
	r.follow(r.cluster.Node(1), bt.InSync)
	r.awaitSizes("after a restart")

	r.mustAlter(bt.CompressAfter + "=0")
	r.await("all is compressed", func() bool { return r.awaitSizes("during compression").PendingBytes == 0 })
	bt.Want(t, "whether the records have shrunk", r.awaitSizes("at rest").DiskBytes < young.DiskBytes/2, true)

	r.mustAlter(evictAll)
	r.await("all is evicted", func() bool { return r.awaitSizes("during eviction").UsedBytes() < 4096 })
}
