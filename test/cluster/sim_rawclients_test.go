//go:build sim

package cluster

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// The clients in this file do what the protocol allows and franz-go avoids.

// startOvertakingProducer has three idempotent batches in flight that arrive in any order, as they may after a reconnect.
func (w *workload) startOvertakingProducer() {
	client := w.client()
	var producer *kmsg.InitProducerIDResponse
	w.await("a producer id is granted", func() bool {
		producer, _ = kmsg.NewPtrInitProducerIDRequest().RequestWith(w.whileOpen, client)
		return producer != nil && producer.ErrorCode == 0
	})
	nodes, leader := client.SeedBrokers(), 0
	deliver := func(id recordID) {
		batch := bt.NewBatch(bt.Record{Value: id.value(), Timestamp: bt.Now()})
		part := bt.Part{Records: batch.Idempotent(producer.ProducerID, producer.ProducerEpoch, int32(id.Number)).Encode()}
		for ; w.whileOpen.Err() == nil; time.Sleep(100 * time.Millisecond) {
			time.Sleep(rand.N(5 * time.Millisecond))
			asked := leader
			resp, err := bt.ProduceRequest(13, -1, w.topic, part).RequestWith(w.whileOpen, nodes[asked])
			if err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				w.ack(logSlot{0, resp.Topics[0].Partitions[0].BaseOffset}, id)
				return
			}
			if err != nil || resp.Topics[0].Partitions[0].ErrorCode != bt.ErrOutOfOrderSequence {
				leader = (asked + 1) % len(nodes)
			}
		}
	}
	next, inFlight := recordID{Producer: 100}, 1 // A broker accepts any sequence as a producer's first.
	repeatUntilDone(w.whileProducing, &w.producing, time.Second, func() {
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

// startPatientObserver asks each node for the committed offset without a handshake, and waits long. Its requests are the first
// that a node sees when it wakes from a pause.
func (w *workload) startPatientObserver() {
	for _, n := range w.l.Nodes {
		repeatUntilDone(w.whileOpen, &w.reading, time.Second/2, func() {
			w.reading.Go(func() {
				c, err := w.dial(n.Addr)
				if err != nil {
					return
				}
				defer c.Close()
				before, req := w.mark(), w.offsetFetchRequest()
				resp, _ := (&bt.Conn{NetConn: c}).Try(req, 8).(*kmsg.OffsetFetchResponse)
				w.checkFetchedCommit(n, before, resp)
			})
		})
	}
}

// startExpelledMembers lets one member after another push its predecessor out of a classic group. The predecessor then commits
// offsets in a transaction, under a transactional id that nobody has fenced.
func (w *workload) startExpelledMembers() {
	client, group := w.client(kgo.RequestRetries(2)), bt.FreshName("expelled")
	var zombie *bt.Member
	repeatUntilDone(w.whileProducing, &w.producing, 2*time.Second, func() {
		successor := w.joinAlone(client, group)
		if successor == nil {
			return
		}
		init := &kmsg.InitProducerIDRequest{TransactionalID: &group, TransactionTimeoutMillis: 2000, ProducerID: -1, ProducerEpoch: -1}
		if producer, err := init.RequestWith(w.whileOpen, client); err == nil && producer.ErrorCode == 0 && zombie != nil {
			x := bt.Transactor{Topic: w.topic, ID: group, ProducerID: producer.ProducerID, Epoch: producer.ProducerEpoch}
			req := x.StageRequest(group, 1)
			req.MemberID, req.Generation = zombie.ID, zombie.Generation
			if resp, err := req.RequestWith(w.whileOpen, client); err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0 {
				w.report("zombie", "generation %d has committed offsets in generation %d", zombie.Generation, successor.Generation)
			}
			w.count("commits of expelled members", 1)
		}
		zombie = successor
	})
}

// joinAlone returns a member that has completed a rebalance, or nil.
func (w *workload) joinAlone(client *kgo.Client, group string) *bt.Member {
	m := &bt.Member{Group: group, Session: 10_000, Rebalance: 300, Kind: "raw", Protocols: []string{"raw"}}
	for range 2 { // The first answer grants a member id.
		joined, err := m.JoinRequest().RequestWith(w.whileOpen, client)
		if err != nil {
			return nil
		}
		m.ID, m.Generation = joined.MemberID, joined.Generation
	}
	req := m.SyncRequest(nil)
	req.ProtocolType, req.Protocol = &m.Kind, &m.Protocols[0]
	if synced, err := req.RequestWith(w.whileOpen, client); err != nil || synced.ErrorCode != 0 {
		return nil
	}
	return m
}
