package group

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/group/consumer"
)

// lossy is a group of the consumer protocol on a network that loses requests and replies, with commands that are slow or
// fail. Members come and go, read records, and commit before they give a partition up. No session expires.
type lossy struct {
	rnd      *rand.Rand
	store    *Store
	c        *Coordinator
	topic    oneTopic
	assignor string
	members  []*lossyMember
	ids      int
	loss     int             // percent of requests, and of replies
	read     map[int32]int64 // by partition, the offset below which records have been read
	faults   map[string]bool

	late    bool // a heartbeat that its sender gave up on may still arrive
	delayed []func()
}

type lossyMember struct {
	id        string
	epoch     int32
	assigned  []int32
	positions map[int32]int64 // of the partitions that it owns, including those it has yet to give up
	resend    bool            // the last heartbeat failed, so the next is a full one
	leaving   bool
	waiting   bool
}

const (
	faultTwoOwners = "two owners"
	faultFenced    = "member fenced"
	faultReadTwice = "record read twice"
)

func (w *lossy) lost() bool { return w.rnd.IntN(100) < w.loss }

// partitions returns what the member owns, and the part of it that it must give up.
func (w *lossy) partitions(m *lossyMember) (owned, revoked []int32) {
	for p := range w.topic.partitions {
		if _, ok := m.positions[p]; ok {
			owned = append(owned, p)
			if m.leaving || !slices.Contains(m.assigned, p) {
				revoked = append(revoked, p)
			}
		}
	}
	return owned, revoked
}

func (w *lossy) heartbeat(m *lossyMember) {
	owned, _ := w.partitions(m)
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: "g", MemberID: m.id, MemberEpoch: m.epoch, RebalanceTimeoutMillis: -1}
	if m.leaving && len(owned) == 0 {
		req.MemberEpoch = -1
	} else if m.resend || w.rnd.IntN(2) == 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames, req.ServerAssignor = 60_000, []string{"t"}, &w.assignor
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(owned) > 0 {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: historyTopic, Partitions: owned})
		}
	}
	m.resend = true
	send := func(reply Reply) { w.c.ConsumerHeartbeat(Now{}, req, Client{}, reply) }
	ignore := func(kmsg.Response) {}
	switch {
	case w.lost():
		w.delayed = append(w.delayed, func() { send(ignore) })
	case w.lost():
		send(ignore)
	default:
		m.waiting = true
		send(func(r kmsg.Response) { w.answered(m, req.MemberEpoch == -1, r.(*kmsg.ConsumerGroupHeartbeatResponse)) })
	}
}

func (w *lossy) answered(m *lossyMember, left bool, r *kmsg.ConsumerGroupHeartbeatResponse) {
	m.waiting = false
	switch {
	case r.ErrorCode == kerr.NotCoordinator.Code:
	case left:
		w.members = slices.DeleteFunc(w.members, func(o *lossyMember) bool { return o == m })
	case r.ErrorCode != 0:
		w.faults[faultFenced] = true
		m.epoch, m.assigned = 0, nil
		clear(m.positions) // without a commit
	default:
		m.epoch, m.resend = r.MemberEpoch, false
		if r.Assignment != nil {
			m.assigned = nil
			for _, t := range r.Assignment.Topics {
				m.assigned = t.Partitions
			}
			w.acquire(m)
		}
	}
}

func (w *lossy) acquire(m *lossyMember) {
	for _, p := range m.assigned {
		for _, other := range w.members {
			if _, ok := other.positions[p]; ok && other != m {
				w.faults[faultTwoOwners] = true
			}
		}
		if _, ok := m.positions[p]; !ok {
			committed, _ := w.store.Offset("g", historyTopic, p)
			m.positions[p] = committed.Offset
		}
	}
}

// work reads a record of each partition, and tries to commit and give up those that are revoked.
func (w *lossy) work(m *lossyMember) {
	owned, revoked := w.partitions(m)
	for _, p := range owned {
		if m.positions[p] < w.read[p] {
			w.faults[faultReadTwice] = true
		}
		m.positions[p]++
		w.read[p] = m.positions[p]
	}
	if len(revoked) == 0 || w.lost() {
		return
	}
	req := &Commit{Group: "g", MemberID: m.id, Generation: m.epoch, Version: 9, Retention: -1}
	for _, p := range revoked {
		req.Offsets = append(req.Offsets, CommitOffset{Topic: historyTopic, Name: "t", Partition: p, Offset: m.positions[p]})
	}
	m.waiting = true
	w.c.Commit(Now{}, req, func(codes []int16) {
		m.waiting = false
		if codes[0] == 0 && !w.lost() {
			for _, p := range revoked {
				delete(m.positions, p)
			}
		}
	})
}

func (w *lossy) replicate() {
	command, upTo := w.c.Take(nil)
	if command == nil {
		return
	}
	failed := w.lost()
	failed = failed && w.lost() // rarer than a lost message
	if !failed || w.rnd.IntN(2) == 0 {
		if refused, err := w.store.Apply(command); err != nil || len(refused) > 0 {
			w.faults[fmt.Sprintf("apply: %q, %v", refused, err)] = true
		}
	}
	if failed {
		w.c.Lost(Now{})
	} else {
		w.c.Applied(Now{}, upTo, nil)
	}
}

func (w *lossy) step() {
	n := w.rnd.IntN(100)
	if len(w.members) == 0 || n < 4 && len(w.members) < 5 {
		w.ids++
		id := fmt.Sprint(w.rnd.IntN(10), "-", w.ids) // the range assignor sorts by id
		w.members = append(w.members, &lossyMember{id: id, positions: map[int32]int64{}, resend: true})
		return
	}
	switch m := w.members[w.rnd.IntN(len(w.members))]; {
	case n < 25:
		w.replicate()
	case n < 35 && w.late && len(w.delayed) > 0:
		w.delayed[0]()
		w.delayed = w.delayed[1:]
	case m.waiting:
	case n < 55:
		w.work(m)
	case n < 58:
		m.leaving = true
	default:
		w.heartbeat(m)
	}
}

// lossyHistory runs one history and returns what went wrong.
func lossyHistory(seed uint64, late bool) map[string]bool {
	w := &lossy{rnd: rand.New(rand.NewPCG(seed, 3)), store: NewStore(), assignor: []string{"range", "uniform"}[seed%2],
		loss: 25, late: late, read: map[int32]int64{}, faults: map[string]bool{}}
	w.topic.partitions = 1 + w.rnd.Int32N(8)
	config := consumer.DefaultConfig()
	config.AssignmentInterval = 0
	w.c = New(Options{OffsetsCheck: time.Hour, Topics: &w.topic, ConsumerConfig: func(string) consumer.Config { return config }},
		w.store, Now{})
	for range 400 {
		w.step()
	}
	return w.faults
}

func TestLostHeartbeatsRepeatNoRecord(t *testing.T) {
	for seed := range uint64(300) {
		if faults := lossyHistory(seed, false); len(faults) > 0 {
			t.Fatalf("seed %d: %v: make test PKG=./kafka/group RUN=%s", seed, faults, t.Name())
		}
	}
}

// Heartbeats have no sequence number, so one that arrives after its retry can release a partition that the retry brought.
// This limit of the protocol (see docs/reference/groups.md) also shows that the simulation can detect two owners.
func TestOvertakenHeartbeatCanGiveTwoOwners(t *testing.T) {
	for seed := range uint64(500) {
		if lossyHistory(seed, true)[faultTwoOwners] {
			return
		}
	}
	t.Error("no history has two owners")
}
