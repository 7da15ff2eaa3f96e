//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// A wake that is missed costs only the second until all partitions are looked at, which takes virtual time to notice.
func TestE30SessionLooksOnlyAtNewsAndMissesNone(t *testing.T) {
	const partitions, steps, promptly = 100, 1500, 400 * time.Millisecond
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, producer := n.NewTopic(s.T, partitions, nil), bt.Dial(s.T, n.Addr)
		conns := []*bt.Conn{bt.Dial(s.T, n.Addr), bt.Dial(s.T, n.Addr)}
		session, ends := conns[0].NewFetchSession(topic, partitions, bt.Pick[int16](7, 12, 13)), make([]int64, partitions)
		produce := func(p int32) { ends[p] = producer.MustProduce(topic, p, bt.BatchOf("v")) + 1 }
		session.Request(0)
		for step := range steps {
			p, other := rand.Int32N(partitions), rand.Int32N(partitions)
			switch kind := rand.IntN(200); {
			case kind == 0:
				session.Conn = bt.Pick(conns...)
			case kind == 1:
				n.NewTopic(s.T, 1, nil)
			case kind < 20:
				session.Seek(other, max(ends[other]-1, 0))
			case kind < 40 && other != p:
				session.Forget(other)
				produce(other)
				produce(p)
				if slices.ContainsFunc(session.Request(5000), func(r kmsg.FetchResponseTopicPartition) bool { return r.Partition == other }) {
					s.T.Fatalf("step %d: forgotten partition %d is served", step, other)
				}
				session.Seek(other, session.Offsets[other])
			case kind < 80:
				produce(other)
			}
			receive := session.Send(5000)
			if step%300 == 299 {
				time.Sleep(1500 * time.Millisecond) // The poll outlasts the parking.
			}
			produce(p)
			began := time.Now()
			for receive(); !slices.Equal(session.Offsets, ends) && time.Since(began) < promptly; {
				session.Request(5000)
			}
			if took := time.Since(began); took >= promptly {
				s.T.Fatalf("step %d: after %v the session is at %v, and the logs end at %v", step, took, session.Offsets, ends)
			}
		}
		if looked := n.Metric(s.T, "millrace_kafka_fetch_partitions_total"); looked > steps*partitions/4 {
			s.T.Errorf("%d steps looked at %v partitions", steps, looked)
		}

		produce(0)
		first, second := session.Send(5000), session.Send(5000)
		first()
		second()
		session.Request(100)
		receive, began := session.Send(5000), time.Now()
		producer.Request(bt.DeleteTopicsRequest(topic.Name), 5)
		if parts := receive(); len(parts) == 0 || parts[0].ErrorCode == bt.ErrNone || time.Since(began) > time.Second {
			s.T.Errorf("%v after the deletion: %+v", time.Since(began), parts)
		}
	})
}

func inSession(req *kmsg.FetchRequest, id, epoch int32) *kmsg.FetchRequest {
	req.SessionID, req.SessionEpoch = id, epoch
	return req
}

// listed describes the partitions of a response as topic/partition/code/batches, where topics holds the names by their number.
func listed(resp *kmsg.FetchResponse, topics ...bt.Topic) (all []string) {
	for _, topic := range resp.Topics {
		at := slices.IndexFunc(topics, func(t bt.Topic) bool { return t.Name == topic.Topic || t.ID == topic.TopicID })
		for _, p := range topic.Partitions {
			batches, _ := bt.DecodeBatches(p.RecordBatches)
			all = append(all, fmt.Sprint(at, "/", p.Partition, "/", p.ErrorCode, "/", len(batches)))
		}
	}
	return all
}

func TestSessionListsWhatHasChangedAndEndsWhenItIsTold(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.Thresholds.WideRequest = 5
		e.begin()
		for _, c := range []struct{ version, partitions int32 }{{7, 2}, {12, 2}, {16, 2}, {12, 3}} {
			a, b, id, epoch := e.newTopic(3), e.newTopic(3), int32(0), int32(0)
			request := func(topic bt.Topic, from ...bt.FetchFrom) *kmsg.FetchRequest {
				epoch++
				return inSession(bt.FetchRequest(int16(c.version), 0, topic, from...), id, epoch-1)
			}
			open := func() int {
				epoch = 0
				req := request(a, fromAll(c.partitions, 0)...)
				req.Topics = append(req.Topics, bt.FetchTopic(b, fromAll(c.partitions, 0)...))
				resp := fetch(e.conn, req)
				id = resp.SessionID
				return len(listed(resp, a, b))
			}
			next := func(topic bt.Topic, from ...bt.FetchFrom) []string {
				return listed(fetch(e.conn, request(topic, from...)), a, b)
			}
			sessions := func() float64 { return e.sumOf(e.node, "kafka_fetch_sessions ", "") }
			e.sees("the partitions of two full responses, and the sessions", fmt.Sprint(2*c.partitions, 2*c.partitions, 1), open(), open(), sessions())
			e.sees("the topics without news", "0", len(fetch(e.conn, request(a)).Topics))
			e.fill(a, 1, 1, 10)
			e.fill(b, 0, 2, 10)
			e.fill(b, 1, 1, 10)
			e.sees("new records", "[0/1/0/1 1/0/0/2 1/1/0/1]", next(a))
			e.sees("the same after two have moved on", "[0/1/0/1]", next(b, bt.FetchFrom{Offset: 2}, bt.FetchFrom{Partition: 1, Offset: 1}))
			e.conn.Request(bt.DeleteRecordsRequest(b, 0, 1), 2)
			e.sees("a new log start, and then nothing", "[1/0/0/0] []", next(a, bt.FetchFrom{Partition: 1, Offset: 1}), next(a))
			e.sees("an error, twice", fmt.Sprintf("[0/0/%[1]d/0] [0/0/%[1]d/0]", bt.ErrOffsetOutOfRange), next(a, bt.FetchFrom{Offset: 9}), next(a))

			epoch++
			wrong := fetch(e.conn, request(a))
			e.sees("the code, the id and the topics for a wrong epoch", fmt.Sprint(bt.ErrInvalidFetchEpoch, 0, 0),
				wrong.ErrorCode, wrong.SessionID, len(wrong.Topics))
			epoch = -1
			e.sees("the last request, and the sessions", "[0/0/0/0] 0", next(a, bt.FetchFrom{}), sessions())
			open()
			forget := request(a)
			for _, topic := range []bt.Topic{a, b} {
				forget.ForgottenTopics = append(forget.ForgottenTopics,
					kmsg.FetchRequestForgottenTopic{Topic: topic.Name, TopicID: topic.ID, Partitions: []int32{0, 1, 2}})
			}
			e.sees("the id and the sessions once all is forgotten", "0 0", fetch(e.conn, forget).SessionID, sessions())
			id, epoch = 0, 0
			e.sees("those for a request without partitions", "0 0", fetch(e.conn, request(a)).SessionID, sessions())
		}
	})
}

func TestFetchThatLeavesOutAPartitionWaitsOnlyBriefly(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(3)
		id := fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic, fromAll(3, 0)...), 0, 0)).SessionID
		for i, step := range []struct {
			forgotten []int32
			minBytes  int32
			wait      time.Duration
		}{{[]int32{0}, 1, 5 * time.Millisecond}, {nil, 1, 500 * time.Millisecond}, {[]int32{1}, 1000, 500 * time.Millisecond}} {
			req := inSession(bt.FetchRequest(12, 500, topic), id, int32(i+1))
			req.MinBytes, req.ForgottenTopics = step.minBytes, []kmsg.FetchRequestForgottenTopic{{Topic: topic.Name, Partitions: step.forgotten}}
			e.takes(fmt.Sprint("a fetch without ", step.forgotten), step.wait, atOnce, func() { fetch(e.conn, req) })
		}
	})
}

// There are so many partitions that their count takes two bytes in a full response, and one in an incremental one.
func TestSessionServesItsPartitionsInTurn(t *testing.T) {
	const partitions = 130
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(partitions)
		id := fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...), 0, 0)).SessionID
		produce(e.conn, toAll(topic, 3, -1, numbered(0, 8000)))
		var served []int32
		for epoch := range int32(5) {
			req := inSession(bt.FetchRequest(12, 0, topic), id, epoch+1)
			req.MaxBytes = 1
			for _, part := range fetch(e.conn, req).Topics[0].Partitions {
				if e.numberedIn(part, 0) > 0 {
					served = append(served, part.Partition)
				}
			}
		}
		e.sees("the partitions that fit", "[0 1 2 0 1]", served)
	})
}

// A parked partition has no new records, but its answer may change for other reasons.
func TestParkedPartitionIsAnsweredWhenItsTermsChange(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(4)
		session := e.dial(e.node).NewFetchSession(topic, 4, 12)
		park := func() (poll func() []kmsg.FetchResponseTopicPartition) {
			session.Request(0)
			e.fill(topic, 0, 1, 10)
			session.Request(5000)
			receive := session.Send(60_000)
			time.Sleep(atOnce) // It begins to wait.
			return receive
		}
		poll := park()
		e.counted("a record beside parked partitions", e.node, counts{"kafka_fetch_partitions_total": 2}, func() { e.fill(topic, 1, 1, 10); poll() })
		poll = park()
		heal := isolate(e.node, e.Others(e.node)...)
		e.takes("the end of the lease", time.Second, 4*time.Second, func() { e.sees("the partitions with an error", "4", len(poll())) })
		heal()
		e.awaitInSync()
	})
}

// A client that gives up on a connection goes on with its session on another.
func TestPollBesideParkedPartitionsEndsWhenItsSessionMovesOn(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(4)
		session := e.dial(e.node).NewFetchSession(topic, 4, 12)
		e.fill(topic, 0, 1, 10)
		session.Request(5000)
		abandoned := session.Send(60_000)
		time.Sleep(atOnce) // It begins to wait.
		session.Conn = e.dial(e.node)
		session.Request(0)
		e.takes("the first poll", 0, time.Second, func() { e.sees("its partitions", "0", len(abandoned())) })
	})
}

func TestParkedPartitionsOfAFormerLeaderAreNotServedByItAsAFollower(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		e.begin()
		topic := e.newTopic(3)
		session := e.dial(e.node).NewFetchSession(topic, 3, 12)
		e.fill(topic, 0, 1, 10)
		session.Request(5000)
		poll := session.Send(5000)
		reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		reassign.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic.Name,
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: 2, Replicas: []int32{2, 1, 3}}}}}
		e.conn.Request(reassign, 1)
		e.conn.Request(kmsg.NewPtrElectLeadersRequest(), 2)
		e.takes("the poll", 0, 20*time.Millisecond, func() {
			parts := poll()
			e.sees("its partition and code", fmt.Sprint(2, bt.ErrNotLeader), parts[0].Partition, parts[0].ErrorCode)
		})
	})
}

func TestSessionParksNoPartitionWhoseRecordsDidNotFit(t *testing.T) {
	const partitions = 4
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(partitions)
		id := fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic, fromAll(partitions, 0)...), 0, 0)).SessionID
		produce(e.conn, toAll(topic, partitions, -1, numbered(0, 100)))
		for p := range int32(partitions) {
			e.mapSegments(topic, p)
		}
		time.Sleep(time.Minute) // The loop's timer runs out, so that only the parking sets it again.
		defer e.wantAtRest()
		var moved []bt.FetchFrom
		for epoch := range int32(partitions) {
			req := inSession(bt.FetchRequest(12, 5000, topic, moved...), id, epoch+1)
			req.MaxBytes = 1
			e.takes("the next partition", 0, atOnce, func() { fetch(e.conn, req) })
			moved = []bt.FetchFrom{{Partition: epoch, Offset: 1}}
		}
	})
}

// The log has not changed for a client that has read beyond the end of an epoch, and it must be told all the same.
func TestSessionListsAPartitionThatHasDiverged(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		id := fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 1}), 0, 0)).SessionID
		req := inSession(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: 2}), id, 1)
		req.Topics[0].Partitions[0].LastFetchedEpoch = 0
		e.sees("the partitions", "[0/0/0/0]", listed(fetch(e.conn, req), topic))
	})
}
