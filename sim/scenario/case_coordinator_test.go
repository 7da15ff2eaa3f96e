//go:build sim

package scenario

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

func TestG36PipelinedCommitsShareARaftWriteAndKeepTheirOrder(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, m := e.newTopic(1), &bt.Member{Group: "g", Generation: -1}
		e.conn.Request(m.CommitRequest(topic, 0, nil), 8)
		var commits []func() *kmsg.OffsetCommitResponse
		writes := e.increases(e.node, func() {
			release := e.hold(disktest.KindSync, "meta")
			for offset := range int64(500) {
				commits = append(commits, send[*kmsg.OffsetCommitResponse](e.conn, inVersion(8, m.CommitRequest(topic, offset+1, nil))))
				if offset%100 == 50 { // This one is refused at once, and must not overtake.
					beat := send[*kmsg.HeartbeatResponse](e.conn, &kmsg.HeartbeatRequest{Group: "none"})
					commits = append(commits, func() *kmsg.OffsetCommitResponse { beat(); return nil })
				}
			}
			_, err := e.conn.ReadFrame(100 * time.Millisecond)
			e.sees("no answer comes before the fsync", "true", err != nil)
			release()
			for _, answer := range commits {
				if resp := answer(); resp != nil {
					e.sees("the code", "0", resp.Topics[0].Partitions[0].ErrorCode)
				}
			}
		}, "millrace_meta_proposals_total")[0]
		e.between("the Raft writes", writes, 1, 3)
		e.sees("the offset", "500", e.conn.Committed("g", topic).Offset)
	})
}

func TestG36OffsetFetchWaitsForPipelinedCommits(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic, m := e.newTopic(1), &bt.Member{Group: "g", Generation: -1}
		first, second := m.CommitRequest(topic, 1, nil), m.CommitRequest(topic, 2, nil)
		a, b := e.conn.Send(first, 8), e.conn.Send(second, 8)
		offsets := send[*kmsg.OffsetFetchResponse](e.conn, &kmsg.OffsetFetchRequest{Version: 7, Group: "g"})
		e.conn.Receive(first, a)
		e.conn.Receive(second, b)
		e.sees("the offset", "2", offsets().Topics[0].Partitions[0].Offset)
	})
}

// enrolledAt returns a producer from before KIP-890 whose transaction has two partitions, which one node holds alone.
func (s *simulation) enrolledAt(coordinator, leader *bt.Node) *bt.Transactor {
	topic := s.NewTopic(s.T, map[string]string{"min.insync.replicas": "1"}, []int32{leader.ID}, []int32{leader.ID})
	x := bt.Dial(s.T, coordinator.Addr).NewTransactor(topic)
	bt.Want(s.T, "the code of the enrolment", x.Add(0, 1), bt.ErrNone)
	x.Conn = bt.Dial(s.T, leader.Addr)
	return x
}

// The operator's marker stands in for one of a successor.
func TestT60CoordinatorWithoutAQuorumVerifiesUnlessThePartitionKnowsALaterOne(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		n := e.Controller(e.T, e.node)
		x := e.enrolledAt(n, n)
		x.Conn.Request(&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: x.ProducerID, ProducerEpoch: x.Epoch, CoordinatorEpoch: 1 << 20,
			Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: x.Topic.Name, Partitions: []int32{1}}}}}}, 1)
		heal := isolate(n, e.Others(n)...)
		e.takes("a verification", 0, atOnce, func() { e.sees("its code", "0", x.Produce(11, "early", 0)) })
		request := x.ProduceRequest("late", 1)
		request.Version, request.TimeoutMillis = 11, 1000
		e.sees("the batch behind the marker is refused", "true", produce(x.Conn, request)[0].ErrorCode != bt.ErrNone)
		heal()
		e.awaitInSync()
		x.Conn = e.dial(e.Controller(e.T, n))
		e.Await("the transaction ends", func() bool { return x.End(3, false) == bt.ErrNone })
		e.wantNothingCommitted(n, x.Topic)
	})
}

func TestT60DeposedCoordinatorSaysYesToATransactionThatHasEnded(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		s.openAdmin()
		deposed := s.Controller(s.T, s.Nodes[0])
		leader := s.Others(deposed)[0]
		x := s.enrolledAt(deposed, leader)
		deposed.Pause(s.T)
		answer := send[*kmsg.ProduceResponse](x.Conn, inVersion(11, x.ProduceRequest("late", 0)))
		successor := *x
		time.Sleep(bt.Pick(0, time.Second, 5*time.Second))
		s.Await("the successor aborts", func() bool {
			return slices.ContainsFunc(s.Others(deposed), func(n *bt.Node) bool {
				successor.Conn = bt.Dial(s.T, n.Addr)
				defer successor.Conn.NetConn.Close()
				return successor.End(3, false) == bt.ErrNone
			})
		})
		deposed.Resume(s.T)
		answer()
		s.wantNothingCommitted(leader, x.Topic)
	})
}

// wantNothingCommitted expects that no transaction stays open in two partitions, and that read_committed gets no record.
func (s *simulation) wantNothingCommitted(leader *bt.Node, topic bt.Topic) {
	conn := bt.Dial(s.T, leader.Addr)
	for partition := range int32(2) {
		var part kmsg.FetchResponseTopicPartition
		s.Await("the last stable offset reaches the end", func() bool {
			part = conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{Partition: partition}))[0]
			return part.ErrorCode == bt.ErrNone && part.HighWatermark > 0 && part.LastStableOffset == part.HighWatermark
		})
		records, _, err := bt.Delivered(part, 0)
		s.Check(err)
		bt.Want(s.T, "committed records", len(records), 0)
	}
}
