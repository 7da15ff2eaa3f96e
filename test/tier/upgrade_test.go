package tier

import (
	"os"
	"testing"

	"millrace/engine/chunkformat"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestO87LastReleaseReadsTheObjectsOfThisOne(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name the last release: make test-upgrade")
	}
	r := replicated{fixture: &fixture{T: t, bucket: objstoretest.NewBucket(t)}}
	r.cluster = bt.NewCluster(t, 3, r.bucket.Settings(brisk()...)...)
	for _, n := range r.cluster.Nodes {
		n.Binary = released
	}
	r.cluster.Start(t)
	r.topic = r.cluster.NewTopic(t, configs(evictAll), []int32{1})

	roll := func(binary string, id int32) {
		n := r.cluster.Node(id)
		n.Stop(t)
		n.Binary = binary
		n.Restart(t)
		r.follow(n, bt.InSync)
	}
	upload := func() chunkformat.Method {
		end := r.fillObjects(1, 100)
		r.awaitEvicted()
		r.wantLog(0, end)
		objects := r.objects()
		return objects[len(objects)-1].Chunks[0].Method
	}

	roll("", 1)
	bt.Want(t, "the method before the upgrade", upload(), chunkformat.Streams)
	roll(released, 1)
	upload()

	for id := range int32(3) {
		roll("", id+1)
	}
	r.await("the upgrade", func() bool {
		_, code := r.millrace("cluster", "upgrade", "--broker", r.broker.Addr)
		return code == 0
	})
	upload()
}
