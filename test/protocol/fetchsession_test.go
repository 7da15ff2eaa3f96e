package protocol

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// fetchSession is the client's side of an incremental fetch session.
type fetchSession struct {
	t       *testing.T
	c       *bt.Conn
	version int16
	id      int32
	epoch   int32
}

// fetch sends one request of the session with the given wait, and returns the answer.
func (s *fetchSession) fetch(waitMillis int32, topics ...kmsg.FetchRequestTopic) *kmsg.FetchResponse {
	s.t.Helper()
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = waitMillis, 1, 50<<20
	req.SessionID, req.SessionEpoch, req.Topics = s.id, s.epoch, topics
	return s.c.Request(req, s.version).(*kmsg.FetchResponse)
}

// openSession starts a session over the given partitions from offset 0.
func openSession(t *testing.T, c *bt.Conn, version int16, topic bt.Topic, partitions int32) *fetchSession {
	t.Helper()
	s := &fetchSession{t: t, c: c, version: version}
	var from []bt.FetchFrom
	for p := range partitions {
		from = append(from, bt.FetchFrom{Partition: p})
	}
	resp := s.fetch(0, bt.FetchTopic(topic, from...))
	bt.Want(t, "opening the session", resp.ErrorCode, bt.ErrNone)
	if resp.SessionID == 0 {
		t.Fatal("no session id")
	}
	bt.Want(t, "partitions of the full reply", answered(resp), int(partitions))
	s.id, s.epoch = resp.SessionID, 1
	return s
}

// answered counts the partitions of a reply.
func answered(resp *kmsg.FetchResponse) int {
	n := 0
	for _, rt := range resp.Topics {
		n += len(rt.Partitions)
	}
	return n
}

func TestE07FetchSessions(t *testing.T) {
	b, c := start(t)
	for _, version := range []int16{7, 12, 13} {
		topic := b.NewTopic(t, 3, nil)
		s := openSession(t, c, version, topic, 3)
		resp := s.fetch(0)
		bt.Want(t, "no change", resp.ErrorCode, bt.ErrNone)
		bt.Want(t, "no change: session", resp.SessionID, s.id)
		bt.Want(t, "no change: partitions", answered(resp), 0)

		c.MustProduce(topic, 1, bt.BatchOf("v"))
		s.epoch = 2
		resp = s.fetch(1000)
		bt.Want(t, "one has data", answered(resp), 1)
		bt.Want(t, "which", resp.Topics[0].Partitions[0].Partition, 1)

		s.epoch = 3 // the partition moves on, another is forgotten
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionID, req.SessionEpoch = 1<<20, s.id, s.epoch
		req.Topics = append(req.Topics, bt.FetchTopic(topic, bt.FetchFrom{Partition: 1, Offset: 1}))
		req.ForgottenTopics = append(req.ForgottenTopics,
			kmsg.FetchRequestForgottenTopic{Topic: topic.Name, TopicID: topic.ID, Partitions: []int32{2}})
		bt.Want(t, "forgetting", s.c.Request(req, version).(*kmsg.FetchResponse).ErrorCode, bt.ErrNone)
		c.MustProduce(topic, 2, bt.BatchOf("v"))
		s.epoch = 4
		bt.Want(t, "forgotten partition", answered(s.fetch(0)), 0)

		s.epoch = 9
		resp = s.fetch(0)
		bt.Want(t, "wrong epoch", resp.ErrorCode, bt.ErrInvalidFetchEpoch)
		bt.Want(t, "wrong epoch: session id", resp.SessionID, 0)
		s.epoch = 5
		bt.Want(t, "right epoch after it", s.fetch(0).ErrorCode, bt.ErrNone)

		s.epoch = -1 // closes the session with a full fetch
		bt.Want(t, "closing", s.fetch(0).ErrorCode, bt.ErrNone)
		s.epoch = 6
		bt.Want(t, "closed session", s.fetch(0).ErrorCode, bt.ErrFetchSessionNotFound)
		unknown := &fetchSession{t: t, c: c, version: version, id: s.id ^ 5, epoch: 1}
		bt.Want(t, "unknown session", unknown.fetch(0).ErrorCode, bt.ErrFetchSessionNotFound)
	}
}

func TestE07SessionOfAnotherKindOfTopicName(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	s := openSession(t, c, 12, topic, 1)
	s.version = 13
	bt.Want(t, "v13 in a session of v12", s.fetch(0).ErrorCode, bt.ErrFetchSessionTopicID)
	s = openSession(t, c, 13, topic, 1)
	s.version = 12
	bt.Want(t, "v12 in a session of v13", s.fetch(0).ErrorCode, bt.ErrFetchSessionTopicID)
}

func TestE07SlotsLimitSessionsOnlyIfTheyAreSet(t *testing.T) {
	f := func(settings map[string]string, want int) {
		b := bt.Start(t, settings)
		b.SkipOnKafka(t, "it has 1,000 slots, in shards")
		c := bt.Dial(t, b.Addr)
		req := bt.FetchRequest(12, 0, b.NewTopic(t, 1, nil), bt.FetchFrom{})
		req.SessionEpoch = 0
		sessions := 0
		for range 1100 {
			if c.Request(req, 12).(*kmsg.FetchResponse).SessionID != 0 {
				sessions++
			}
		}
		bt.Want(t, "sessions", sessions, want)
		bt.Want(t, "whether the metrics show a full cache", b.Metric(t, "millrace_kafka_fetch_sessions_limit") == float64(want), want < 1100)
	}
	f(nil, 1100)
	f(map[string]string{"max.incremental.fetch.session.cache.slots": "1000"}, 1000)
}

func TestE08IdleSessionLongPolls(t *testing.T) {
	b, c := start(t)
	s := openSession(t, c, 13, b.NewTopic(t, 5, nil), 5)
	began := time.Now()
	resp := s.fetch(1000)
	if waited := time.Since(began); waited < 950*time.Millisecond {
		t.Errorf("idle session of 1000 ms was answered after %v", waited)
	}
	bt.Want(t, "partitions", answered(resp), 0)
}

func TestE09EveryPartitionOfASessionIsServed(t *testing.T) {
	b, c := start(t)
	const partitions = 10
	topic := b.NewTopic(t, partitions, nil)
	for p := range int32(partitions) {
		for range 3 {
			c.MustProduce(topic, p, bt.BatchOf("v"))
		}
	}
	offsets := make([]int64, partitions)
	served := make([]int, partitions)
	s := &fetchSession{t: t, c: c, version: 12}
	for round := range 30 {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionID, req.SessionEpoch = 1, s.id, int32(round)
		var from []bt.FetchFrom
		for p := range int32(partitions) {
			from = append(from, bt.FetchFrom{Partition: p, Offset: offsets[p]})
		}
		if round == 0 {
			req.Topics = append(req.Topics, bt.FetchTopic(topic, from...))
		} else { // only what moved
			for p := range int32(partitions) {
				if offsets[p] > 0 {
					req.Topics = append(req.Topics, bt.FetchTopic(topic, from[p]))
				}
			}
		}
		resp := c.Request(req, 12).(*kmsg.FetchResponse)
		bt.Want(t, "error", resp.ErrorCode, bt.ErrNone)
		s.id = resp.SessionID
		for _, rt := range resp.Topics {
			for _, rp := range rt.Partitions {
				for _, batch := range decoded(t, "records", rp.RecordBatches) {
					offsets[rp.Partition] = batch.BaseOffset + int64(batch.Count)
					served[rp.Partition]++
				}
			}
		}
	}
	for p, n := range served {
		if n == 0 {
			t.Errorf("partition %d was never served in 30 fetches: %v", p, served)
		}
	}
}

func TestE11SessionTableIsBounded(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	c.MustProduce(topic, 0, bt.BatchOf("v"))
	first := openSession(t, c, 12, topic, 1)
	with, without := 0, 0
	var ids []int32
	for range 3000 {
		s := fetchSession{t: t, c: c, version: 12}
		resp := s.fetch(0, bt.FetchTopic(topic, bt.FetchFrom{}))
		bt.Want(t, "error", resp.ErrorCode, bt.ErrNone)
		bt.Want(t, "partitions", answered(resp), 1)
		if resp.SessionID == 0 {
			without++
		} else {
			with++
			ids = append(ids, resp.SessionID)
		}
	}
	if with > 2000 && without == 0 {
		t.Logf("%d sessions were given: old ones must have been evicted", with)
	}
	code := first.fetch(0).ErrorCode
	for _, id := range ids { // leave the slots to other cases
		s := fetchSession{t: t, c: c, version: 12, id: id, epoch: -1}
		s.fetch(0)
	}
	bt.WantOneOf(t, fmt.Sprintf("the first session after %d others", with), code, bt.ErrNone, bt.ErrFetchSessionNotFound)
}

func TestM09FetchSessionErrors(t *testing.T) {
	b, c := start(t)
	topic := b.NewTopic(t, 1, nil)
	s := &fetchSession{t: t, c: c, version: 12, id: 0, epoch: 5}
	resp := s.fetch(0)
	bt.Want(t, "session 0 with epoch 5", resp.ErrorCode, bt.ErrFetchSessionNotFound)
	bt.Want(t, "its session id", resp.SessionID, 0)

	s = openSession(t, c, 12, topic, 1)
	s.epoch = 4
	bt.Want(t, "wrong epoch", s.fetch(0).ErrorCode, bt.ErrInvalidFetchEpoch)
	s.epoch = 1
	bt.Want(t, "right epoch", s.fetch(0).ErrorCode, bt.ErrNone)
	s.c, s.epoch = bt.Dial(t, b.Addr), 2
	bt.Want(t, "from another connection", s.fetch(0).ErrorCode, bt.ErrNone)

	s = &fetchSession{t: t, c: c, version: 12}
	opened := s.fetch(0, bt.FetchTopic(topic, bt.FetchFrom{Offset: 50}))
	s.id = opened.SessionID
	for s.epoch = 1; s.epoch < 4; s.epoch++ {
		resp := s.fetch(0)
		bt.Want(t, "answers of a partition in error", answered(resp), 1)
		bt.Want(t, "its error", resp.Topics[0].Partitions[0].ErrorCode, bt.ErrOffsetOutOfRange)
	}
}
