package kafka

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/node/work"
)

// another returns a further connection to the same server.
func (n *networkTest) another() *networkTest {
	n.Helper()
	c, err := net.Dial("tcp", n.RemoteAddr().String())
	if err != nil {
		n.Fatal(err)
	}
	n.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	n.Cleanup(func() { go func() { <-n.halfClosed }() })
	return &networkTest{handlerTest: n.handlerTest, TCPConn: c.(*net.TCPConn)}
}

func TestL10CommitsAndHeartbeatsPassAllOtherRequests(t *testing.T) {
	n := newNetworkTest(t)
	n.create("t", 1)
	for _, c := range []work.Class{work.Ordinary, work.Wide, work.Large} {
		defer n.hold(c)()
	}
	commit, heartbeat := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewPtrHeartbeatRequest()
	commit.Version, commit.Group, commit.Generation, heartbeat.Group = 8, "g", -1, "g"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7}}}}
	n.send(heartbeat, commit)
	resp := commit.ResponseKind().(*kmsg.OffsetCommitResponse)
	equal(n.handlerTest, "decoding", resp.ReadFrom(n.receive(2)[5:]), nil)
	equal(n.handlerTest, "code of the commit", resp.Topics[0].Partitions[0].ErrorCode, 0)
}

func TestL11SmallRequestsPassACrowdThatAsksForManyPartitions(t *testing.T) {
	n := newNetworkTest(t)
	n.create("small", 1)
	n.create("wide", widePartitionsMin)
	metadata := func(version int16, topics ...string) *kmsg.MetadataRequest {
		req := &kmsg.MetadataRequest{Version: version}
		for _, name := range topics {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		return req
	}
	n.s.wide.acquire(widePartitionsMax) // as if wide responses were being built
	ordinary := n.s.node.Work.Loads()[work.Ordinary].Max
	var crowd []*networkTest
	for i := range ordinary + 13 {
		all, named := n.another(), n.another()
		all.send(metadata(int16(i % 13)))
		named.send(metadata(12, "wide"))
		crowd = append(crowd, all, named)
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) { // The scheduler has no signal for this.
		if load := n.s.node.Work.Loads()[work.Wide]; load.Running+load.Waiting == len(crowd)/2 {
			break
		} else if time.Now().After(deadline) {
			t.Errorf("of %d requests for all topics, %+v are in their own queue", len(crowd)/2, load)
			break
		}
	}
	n.send(metadata(12, "small"))
	n.receive(1)
	n.s.wide.release(widePartitionsMax)
	for _, c := range crowd {
		c.receive(1)
	}
}
