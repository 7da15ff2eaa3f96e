package checker

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The clients in this file do what the protocol allows and franz-go avoids.

// StartOvertakingProducer has three idempotent batches in flight that arrive in any order, as they may after a reconnect.
func (w *Workload) StartOvertakingProducer() {
	client := w.Client()
	var producer *kmsg.InitProducerIDResponse
	w.Await("a producer id is granted", func() bool {
		producer, _ = kmsg.NewPtrInitProducerIDRequest().RequestWith(w.WhileOpen, client)
		return producer != nil && producer.ErrorCode == 0
	})
	nodes, leader := client.SeedBrokers(), 0
	deliver := func(id RecordID) {
		batch := bt.NewBatch(bt.Record{Value: id.Value(), Timestamp: bt.Now()})
		part := bt.Part{Records: batch.Idempotent(producer.ProducerID, producer.ProducerEpoch, int32(id.Number)).Encode()}
		for ; w.WhileOpen.Err() == nil; time.Sleep(100 * time.Millisecond) {
			time.Sleep(rand.N(5 * time.Millisecond))
			asked := leader
			resp, err := bt.ProduceRequest(13, -1, w.Topic, part).RequestWith(w.WhileOpen, nodes[asked])
			if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				w.Ack(LogSlot{0, resp.Topics[0].Partitions[0].BaseOffset}, id)
				return
			}
			if err != nil || resp.Topics[0].Partitions[0].ErrorCode != bt.ErrOutOfOrderSequence {
				leader = (asked + 1) % len(nodes)
			}
		}
	}
	next, inFlight := RecordID{Producer: 100}, 1 // A broker accepts any sequence as a producer's first.
	lab.RepeatUntilDone(w.WhileProducing, &w.Producing, time.Second, func() {
		var batches sync.WaitGroup
		for range inFlight {
			id := next
			next.Number++
			batches.Go(func() { deliver(id) })
		}
		batches.Wait()
		inFlight = 3
	})
}

// StartPatientObserver asks each node for the committed offset without a handshake, and waits long. Its requests are the first
// that a node sees when it wakes from a pause.
func (w *Workload) StartPatientObserver() {
	for _, n := range w.Lab.Nodes {
		lab.RepeatUntilDone(w.WhileOpen, &w.Reading, time.Second/2, func() {
			w.Reading.Go(func() {
				c, err := w.dial(n.Addr)
				if err != nil {
					return
				}
				defer c.Close()
				before, req := w.Mark(), w.offsetFetchRequest()
				resp, _ := (&bt.Conn{NetConn: c}).Try(req, 8).(*kmsg.OffsetFetchResponse)
				w.checkFetchedCommit(n, before, resp)
			})
		})
	}
}

// StartExpelledMembers lets one member after another push its predecessor out of a classic group. The predecessor then commits
// offsets in a transaction, under a transactional id that nobody has fenced.
func (w *Workload) StartExpelledMembers() {
	client, group := w.Client(kgo.RequestRetries(2)), bt.FreshName("expelled")
	var zombie *bt.Member
	lab.RepeatUntilDone(w.WhileProducing, &w.Producing, 2*time.Second, func() {
		successor := w.joinAlone(client, group)
		if successor == nil {
			return
		}
		init := &kmsg.InitProducerIDRequest{TransactionalID: &group, TransactionTimeoutMillis: 2000, ProducerID: -1, ProducerEpoch: -1}
		if producer, err := init.RequestWith(w.WhileOpen, client); err == nil && producer.ErrorCode == 0 && zombie != nil {
			x := bt.Transactor{Topic: w.Topic, ID: group, ProducerID: producer.ProducerID, Epoch: producer.ProducerEpoch}
			req := x.StageRequest(group, 1)
			req.MemberID, req.Generation = zombie.ID, zombie.Generation
			if resp, err := req.RequestWith(w.WhileOpen, client); err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				w.Report("zombie", "generation %d has committed offsets in generation %d", zombie.Generation, successor.Generation)
			}
			w.Count("commits of expelled members", 1)
		}
		zombie = successor
	})
}

// joinAlone returns a member that has completed a rebalance, or nil.
func (w *Workload) joinAlone(client *kgo.Client, group string) *bt.Member {
	m := &bt.Member{Group: group, Session: 10_000, Rebalance: 300, Kind: "raw", Protocols: []string{"raw"}}
	for range 2 { // The first answer grants a member id.
		joined, err := m.JoinRequest().RequestWith(w.WhileOpen, client)
		if err != nil {
			return nil
		}
		m.ID, m.Generation = joined.MemberID, joined.Generation
	}
	req := m.SyncRequest(nil)
	req.ProtocolType, req.Protocol = &m.Kind, &m.Protocols[0]
	if synced, err := req.RequestWith(w.WhileOpen, client); err != nil || synced.ErrorCode != 0 {
		return nil
	}
	return m
}
