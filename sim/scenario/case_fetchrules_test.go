//go:build sim

package scenario

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// A client gets its records whether or not these rules hold, so the seeds' checkers cannot see them.

func TestFetchIsSteeredToTheRackOfItsClient(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.startInRacks()
		p := s.NewPartition(s.Nodes[0])
		p.AwaitEverywhere("first")
		ask := func(n *bt.Node, rack string) lab.FetchOutcome {
			return lab.OutcomeOf(lab.FetchedPart(n.Request(s.T, lab.WireClient{Topic: p.Topic}.LongPoll(0, rack), 16)))
		}
		served := lab.FetchOutcome{PreferredReplica: -1, HasRecords: true}
		lab.RequireOutcome(s.T, "the leader's answer to its own rack", ask(s.Nodes[0], "rack-1"), served)
		lab.RequireOutcome(s.T, "the leader's answer to rack-2", ask(s.Nodes[0], "rack-2"), lab.FetchOutcome{PreferredReplica: 2})
		lab.RequireOutcome(s.T, "the leader's answer to rack-3", ask(s.Nodes[0], "rack-3"), lab.FetchOutcome{PreferredReplica: 3})
		lab.RequireOutcome(s.T, "the leader's answer to an unknown rack", ask(s.Nodes[0], "elsewhere"), served)
		lab.RequireOutcome(s.T, "a follower's answer", ask(s.Nodes[1], "rack-2"), served)
		s.kill(s.Nodes[1])
		p.AwaitISR(2)
		lab.RequireOutcome(s.T, "the leader's answer to the rack of a dead follower", ask(s.Nodes[0], "rack-2"), served)
	})
}

func TestSessionThatCannotHoldAPartitionEnds(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		conn, topic := bt.Dial(s.T, s.Nodes[0].Addr), s.Nodes[0].NewTopic(s.T, 1, nil)
		fetch := func(id, epoch int32, topic bt.Topic) *kmsg.FetchResponse {
			req := bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
			req.SessionID, req.SessionEpoch = id, epoch
			return conn.Request(req, 12).(*kmsg.FetchResponse)
		}
		id := fetch(0, 0, topic).SessionID
		bt.RequireCode(s.T, "the Fetch before a name that is too long", fetch(id, 1, topic).ErrorCode, bt.ErrNone)
		bt.RequireCode(s.T, "the Fetch with that name",
			fetch(id, 2, bt.Topic{Name: strings.Repeat("n", 5000)}).ErrorCode, bt.ErrFetchSessionNotFound)
		bt.RequireCode(s.T, "the Fetch after that name", fetch(id, 3, topic).ErrorCode, bt.ErrFetchSessionNotFound)

		req := inSession(bt.FetchRequest(12, 0, topic, bt.FetchFrom{}), 0, 0)
		req.Topics = append(req.Topics, bt.FetchTopic(bt.Topic{Name: strings.Repeat("n", 5000)}, bt.FetchFrom{}))
		resp := conn.Request(req, 12).(*kmsg.FetchResponse)
		bt.Require(s.T, "the session id if the first request has that name", resp.SessionID, 0)
		bt.Require(s.T, "the topics in its response", len(resp.Topics), 2)
		bt.Require(s.T, "the open sessions", s.sumOf(s.Nodes[0], "kafka_fetch_sessions ", ""), 0)
	})
}

func TestFetchWithAKnownTagOfTheWrongSizeIsRefused(t *testing.T) {
	const version = 18
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		topic := s.Nodes[0].NewTopic(s.T, 1, nil)
		for _, tag := range []struct {
			ofPartition bool
			key         uint32
			bytes       int
		}{{false, 0, 1}, {false, 1, 13}, {true, 0, 16}, {true, 1, 8}} {
			for _, more := range []int{0, -1, 1} {
				conn, req := bt.Dial(s.T, s.Nodes[0].Addr), bt.FetchRequest(version, 0, topic, bt.FetchFrom{})
				tags := &req.UnknownTags
				if tag.ofPartition {
					tags = &req.Topics[0].Partitions[0].UnknownTags
				}
				tags.Set(tag.key, make([]byte, tag.bytes+more))
				bt.Want(s.T, fmt.Sprintf("an answer to %+v with %d bytes more", tag, more), conn.Try(req, version) != nil, more == 0)
			}
		}
	})
}

func TestFetchReportsEachPartitionsErrorWithoutOffsets(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(3)
		for p := range int32(3) {
			e.fill(topic, p, 3, 10)
			e.conn.Request(bt.DeleteRecordsRequest(topic, p, 1), 2)
		}
		describe := func(resp *kmsg.FetchResponse) (all []string) {
			for _, p := range resp.Topics[0].Partitions {
				batches, _ := bt.DecodeBatches(p.RecordBatches)
				all = append(all, fmt.Sprint(p.ErrorCode, "/", p.LogStartOffset, "/", p.LastStableOffset, "/", p.HighWatermark, "/", len(batches)))
			}
			return all
		}
		for version, gone := range map[int16]string{12: fmt.Sprint(bt.ErrUnknownTopicOrPartition), 16: fmt.Sprint(bt.ErrUnknownTopicID)} {
			ask := func(from ...bt.FetchFrom) []string {
				return describe(fetch(e.conn, bt.FetchRequest(version, 0, topic, from...)))
			}
			e.sees("code/log start/last stable/high watermark/batches",
				fmt.Sprintf("[%d/-1/-1/-1/0 0/1/3/3/2 %d/-1/-1/-1/0 %d/-1/-1/-1/0]",
					bt.ErrOffsetOutOfRange, bt.ErrOffsetOutOfRange, bt.ErrUnknownTopicOrPartition),
				ask(bt.FetchFrom{}, bt.FetchFrom{Partition: 1, Offset: 1}, bt.FetchFrom{Partition: 2, Offset: 4}, bt.FetchFrom{Partition: 3}))
			e.sees("a partition that is named twice", "[0/1/3/3/1 0/1/3/3/2]",
				ask(bt.FetchFrom{Offset: 9}, bt.FetchFrom{Partition: 1, Offset: 1}, bt.FetchFrom{Offset: 2}))
			doomed := e.newTopic(1)
			poll := send[*kmsg.FetchResponse](e.dial(e.node), bt.FetchRequest(version, 60_000, doomed, bt.FetchFrom{}))
			time.Sleep(atOnce) // It begins to wait.
			e.conn.Request(bt.DeleteTopicsRequest(doomed.Name), 5)
			e.takes("a poll of a deleted topic", 0, atOnce, func() { e.sees("its answer", "["+gone+"/-1/-1/-1/0]", describe(poll())) })
		}
	})
}

func TestFetchThatIsMalformedClosesItsConnection(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin(smallBudget...)
		topic := e.newTopic(2)
		req := bt.FetchRequest(11, 0, topic, fromAll(2, 0)...)
		req.Rack, req.ForgottenTopics = "a rack", []kmsg.FetchRequestForgottenTopic{{Topic: "forgotten", Partitions: []int32{0, 1}}}
		for _, text := range []string{topic.Name, "forgotten", req.Rack} {
			e.wantClosed("null for "+text, withNullString(req, 11, text))
		}
		for _, version := range []int16{4, 7, 11, 16} {
			frame := bt.FrameOf(req, version, 1, nil)
			for cut := 1; cut < 40; cut += 3 {
				e.wantClosed(fmt.Sprintf("v%d without its last %d bytes", version, cut), slices.Clone(frame[:len(frame)-cut]))
			}
		}
		e.sees("the answers of the widest request", "1638", len(e.conn.FetchParts(bt.FetchRequest(12, 0, topic, fromAll(1638, 0)...))))
		e.wantClosed("one partition more", bt.FrameOf(bt.FetchRequest(12, 0, topic, fromAll(1639, 0)...), 12, 1, nil))
	})
}

func TestReadCommittedGetsEachPartitionsOwnAbortsAndStopsAtAnOpenTransaction(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(3)
		coordinator := e.dial(e.Controller(e.T, e.node))
		x := coordinator.NewTransactor(topic)
		transact := func(partitions ...int32) {
			x.Conn = e.conn
			e.sees("a batch of a transaction", "0", x.Produce(12, "v", partitions...))
			x.Conn = coordinator
		}
		for _, partitions := range [][]int32{{0, 1}, {1}} {
			transact(partitions...)
			e.sees("the abort", "0", x.End(5, false))
			x.AwaitState("CompleteAbort")
		}
		transact(1, 2)
		describe := func(isolation int8) (all []string) {
			req := bt.FetchRequest(12, 0, topic, fromAll(3, 0)...)
			req.IsolationLevel = isolation
			for _, p := range e.conn.FetchParts(req) {
				batches, _ := bt.DecodeBatches(p.RecordBatches)
				var firsts []int64
				for _, a := range p.AbortedTransactions {
					firsts = append(firsts, a.FirstOffset)
				}
				all = append(all, fmt.Sprint(len(batches), "/", p.LastStableOffset, "/", p.HighWatermark, firsts))
			}
			return all
		}
		for range 2 {
			e.sees("batches/last stable/high watermark, and aborts", "[2/2/2 [0] 4/4/5 [0 2] 0/0/1 []]", describe(1))
			e.sees("the same for read_uncommitted", "[2/2/2 [] 5/4/5 [] 1/0/1 []]", describe(0))
			e.troubled = true
			e.node.Stop(e.T)
			e.begin()
			e.leadAgain(topic, 3)
		}
	})
}

func TestNodeWithoutAReplicaSendsAClientWithARackToTheLeader(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID)
		}
		e.begin("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
		topic := e.NewTopic(e.T, nil, []int32{1, 2})
		e.fill(topic, 0, 1, 10)
		ask := func(n *bt.Node, version int16, rack string, offset int64, epoch int32) string {
			req := bt.FetchRequest(version, 20, topic, bt.FetchFrom{Offset: offset})
			req.Rack, req.Topics[0].Partitions[0].CurrentLeaderEpoch = rack, epoch
			p := fetch(e.dial(n), req).Topics[0].Partitions[0]
			return fmt.Sprint(p.ErrorCode, "/", p.PreferredReadReplica, "/", p.HighWatermark)
		}
		other, follower := e.Nodes[2], e.Nodes[1]
		e.sees("code/replica/high watermark with a rack, without one, and with a newer epoch",
			fmt.Sprintf("0/1/-1 %[1]d/-1/-1 %[1]d/-1/-1", bt.ErrNotLeader),
			ask(other, 12, "rack-3", 0, 0), ask(other, 12, "", 0, 0), ask(other, 12, "rack-3", 0, 1))
		e.sees("those of a follower for v11 and v10", fmt.Sprintf("0/-1/1 %d/-1/-1", bt.ErrNotLeader),
			ask(follower, 11, "", 0, 0), ask(follower, 10, "", 0, 0))
		e.takes("an offset that a follower does not have yet", 20*time.Millisecond, atOnce, func() {
			e.sees("the answer", fmt.Sprintf("%d/-1/-1", bt.ErrNotLeader), ask(follower, 12, "", 2, 0))
		})
	})
}

// With the sizes that a start draws, a checkpoint moves all but a few transactions to the index store.
func TestReadCommittedGetsTheAbortsThatAreArchived(t *testing.T) {
	const transactions = 60
	exactly(t, 1, func(e *exact) {
		e.node.FixedStores = false
		e.begin()
		topic := e.newTopic(2)
		x := e.conn.NewTransactor(topic)
		e.fill(topic, 1, 1, 10)
		for i := range transactions {
			e.sees("a transaction", "0 0", x.Produce(12, "v"), x.End(5, i%3 == 0))
		}
		for range 2 {
			time.Sleep(time.Minute) // A checkpoint is made.
			e.mapSegments(topic, 0)
			e.mapSegments(topic, 1)
			parts := e.conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{Partition: 1}, bt.FetchFrom{}))
			records, next, err := bt.Delivered(parts[1], 0)
			e.Check(err)
			e.sees("the other records, the committed ones and the next offset", "1 20 120", e.numberedIn(parts[0], 0), len(records), next)
			e.node.Stop(e.T)
			e.begin()
		}
	})
}

// A response lists 256 aborted transactions at most, which a reader of all records has no use for.
func TestManyAbortsLimitOnlyAFetchWithReadCommitted(t *testing.T) {
	const transactions = 300
	exactly(t, 1, func(e *exact) {
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		x := e.conn.NewTransactor(topic)
		for range transactions {
			e.sees("a transaction", "0 0", x.Produce(12, "v"), x.End(5, false))
		}
		x.AwaitState("CompleteAbort")
		e.sees("the batches with read_uncommitted", fmt.Sprint(2*transactions), len(e.batchesOf(e.conn.Fetch(topic, 0, 0))))
		req := bt.CommittedFetch(topic, bt.FetchFrom{})
		req.MinBytes, req.MaxWaitMillis = 1<<20, 5000
		e.takes("a Fetch that waiting would add nothing to", 0, atOnce, func() {
			e.between("its aborts", float64(len(e.conn.FetchParts(req)[0].AbortedTransactions)), 256, 257)
		})
		for range 5 { // Several consumers read the same offsets.
			for offset := int64(0); offset < 2*transactions; {
				records, next, err := bt.Delivered(e.conn.FetchParts(bt.CommittedFetch(topic, bt.FetchFrom{Offset: offset}))[0], offset)
				e.sees("the aborted records that a consumer gets", "0 <nil>", len(records), err)
				offset = max(next, offset+1)
			}
		}
	})
}

func (e *exact) batchesOf(part kmsg.FetchResponseTopicPartition) []*bt.Batch {
	batches, err := bt.DecodeBatches(part.RecordBatches)
	e.Check(err)
	return batches
}

func TestRackOfAClientCountsOnlyWithTheSelector(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Settings["broker.rack"] = fmt.Sprint("rack-", n.ID)
		}
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		part := e.conn.FetchParts(inVersion(12, lab.WireClient{Topic: topic}.LongPoll(0, "rack-2")).(*kmsg.FetchRequest))[0]
		e.sees("the preferred replica and the records", "-1 1", part.PreferredReadReplica, e.numberedIn(part, 0))
	})
}

func TestFetchOfTheEmptyOffsetsTopicIsExplained(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		e.node.Metadata(e.T, "__consumer_offsets") // That creates it.
		e.sees("the code", "0", e.conn.Fetch(bt.Topic{Name: "__consumer_offsets"}, 0, 0).ErrorCode)
		e.complains("which gets no records unless")
	})
}
