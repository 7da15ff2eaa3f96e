package tier

import (
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// awaitCondition waits until the admin API of each given node shows the topic's only partition in a condition.
func (r replicated) awaitCondition(condition, counts string, nodes ...*bt.Node) {
	r.Helper()
	for _, n := range nodes {
		page := func(target string) func() string {
			return func() string {
				_, body := n.AskAdmin(r.T, "GET", target)
				return body
			}
		}
		field := `"condition":"` + condition + `"`
		r.awaitText(page("/api/topics"), field)
		r.awaitText(page("/api/topic?name="+r.topic.Name), `"rows":.*`+field)
		r.awaitText(page("/api/cluster"), `"partitions":{[^}]*`+counts)
	}
}

// The upload is what reads the corrupt records.
func TestV112EveryAdminPageShowsCorruptAndLostRecords(t *testing.T) {
	r := startReplicated(t, objstoretest.NewBucket, []int32{1, 2}, copyOff)
	r.bucket.Calm()
	r.fill(300)
	leader, follower, outsider := r.cluster.Node(1), r.cluster.Node(2), r.cluster.Node(3)
	follower.Stop(t)
	r.follow(leader, func(p bt.Partition) bool { return p.Leader == leader.ID })
	r.flip(100, inRecords)
	r.mustAlter("remote.log.copy.disable=false")
	r.awaitCondition("corrupt", `"under_replicated":1,.*"corrupt":1,"lost_records":0`, leader, outsider)

	stopped := *r.fixture
	stopped.broker = follower.Broker
	stopped.flip(100, inRecords)
	follower.Restart(t)
	r.awaitCondition("with lost records", `"corrupt":0,"lost_records":1`, r.cluster.Nodes...)

	r.follow(leader, bt.InSync)
	r.deleteRecords(200)
	r.awaitCondition("", `"corrupt":0,"lost_records":0`, r.cluster.Nodes...)
}
