package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench/wire"
)

// This file has workload X1, whose producers commit transactions over raw connections until the measurement's gate closes. In its
// Settings, Connections are the producers, PerRequest the partitions of a transaction, and Batch the records that it writes to each.

// RoleTransactions marks the parts of X1. Each of their requests is a whole transaction.
const RoleTransactions = "transactions"

const (
	// Produce and EndTxn are the first versions of KIP-890, which Apache Kafka has from 4.0 on.
	versionTransactionalProduce = 12
	versionEndTxn               = 5
	versionInitProducerID       = 4
	versionFetch                = 11

	transactionTimeoutMs = 60_000
	// transactionBackoff is the delay after a retriable error. Real clients wait 100 ms or more, which would dominate the
	// result.
	transactionBackoff = 5 * time.Millisecond

	coordinatorOfGroup       = 0
	coordinatorOfTransaction = 1
)

func transactionWorkloads() []Workload {
	load := func(producers, partitions int) Settings {
		return with(small(), func(s *Settings) {
			s.Role = RoleTransactions
			s.Partitions = 10
			s.Bytes = 0
			s.Duration = 40 * time.Second
			s.Connections = producers
			s.PerRequest = partitions
			s.Batch = 10 / partitions
		})
	}
	name := func(s Settings) string {
		return plural(s.Connections, "producer") + ", " + plural(s.PerRequest, "partition")
	}
	return []Workload{
		{ID: "X1", Summary: "transactions of 10 records of 100 B, one after the other: 1 and 100 producers, " +
			"1 and 10 partitions each", name: name,
			accepts: []string{"connections", "size", "duration", "warmup"}, run: runTransactions,
			parts: []Settings{load(1, 1), load(100, 1), load(100, 10)}},
	}
}

// runTransactions runs X1. It checks that each partition's end offset accounts for the committed records and their markers.
func runTransactions(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	r.phase = "preparing"
	t, err := r.createTopic(ctx, s.Partitions, nil)
	if err != nil {
		return nil, err
	}
	batch, err := s.content(r.options.Sample)
	if err != nil {
		return nil, err
	}

	connected, disconnect := context.WithCancel(ctx)
	defer disconnect()
	producers := make([]*transactionalProducer, s.Connections)
	for i := range producers {
		producers[i] = &transactionalProducer{id: fmt.Sprintf("%s-%d", t.name, i), content: batch, batch: slices.Clone(batch.batch), clock: r.clock}
		if err := producers[i].connect(connected, r, t, i, s.PerRequest); err != nil {
			return nil, err
		}
	}

	m := r.newMeasurement(s)
	for _, p := range producers {
		p.gate = m.gate
		p.latency = newRecorder()
	}
	m.producers = workers(producers)
	f, err := m.run(ctx)
	if err != nil {
		return nil, err
	}
	f.describe(r.part, s)

	err = r.awaitCommitted(ctx, t, producers)
	if err == nil {
		f.Verified, err = r.readCommitted(connected, t, batch)
	}
	return []*Figures{f}, err
}

// readCommitted fetches the first megabyte of each partition with read_committed, and fails if it has an aborted transaction or other
// values than those of want. It returns the number of records that it checked.
func (r *runner) readCommitted(ctx context.Context, t *topic, want *content) (records int64, err error) {
	for partition, leader := range t.leaders {
		conn, err := r.options.Dialer.Dial(ctx, leader)
		if err != nil {
			return 0, err
		}

		wanted := kmsg.FetchRequestTopicPartition{Partition: int32(partition), CurrentLeaderEpoch: -1, PartitionMaxBytes: mb}
		res, err := wire.Call[*kmsg.FetchResponse](conn, &kmsg.FetchRequest{
			Version: versionFetch, ReplicaID: -1, MaxBytes: mb, IsolationLevel: 1, SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: t.name, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}},
		})
		if err != nil || len(res.Topics) != 1 || len(res.Topics[0].Partitions) != 1 {
			return 0, fmt.Errorf("read partition %d back: %w",
				partition, cmp.Or(err, errors.New("the response does not have exactly that partition")))
		}
		got := res.Topics[0].Partitions[0]
		if got.ErrorCode != 0 || len(got.AbortedTransactions) > 0 {
			return 0, fmt.Errorf("read partition %d back: error %d, %d aborted transactions",
				partition, got.ErrorCode, len(got.AbortedTransactions))
		}

		next := 0
		for rest, size := got.RecordBatches, 1; size > 0; rest = rest[size:] {
			var h wire.Header
			var body []byte
			h, body, size, err = wire.ParseBatch(rest)
			if err != nil {
				return 0, err
			}

			// A broker may split a batch, but the records of each stay together. Control batches hold the commit markers.
			for list := wire.NewRecords(body); size > 0 && !h.Control && list.Rest() > 0; records++ {
				if _, value, err := list.Next(); err != nil || !bytes.Equal(value, want.values[next%len(want.values)]) {
					return 0, fmt.Errorf("partition %d does not have the produced records in the batch at offset %d",
						partition, h.BaseOffset)
				}
				next++
			}
		}
	}
	return records, nil
}

// awaitCommitted waits until each partition's end offset equals its committed records plus one marker for each transaction, and fails
// after stallMax. It has to wait because a broker may write the last markers after it has answered.
func (r *runner) awaitCommitted(ctx context.Context, t *topic, producers []*transactionalProducer) error {
	want := make([]int64, t.partitions)
	for _, p := range producers {
		for _, to := range p.leaders {
			for _, partition := range to.request.Topics[0].Partitions {
				// p.requests counts the producer's transactions, those of the warm-up included.
				want[partition.Partition] += p.requests.Load() * int64(len(p.content.values)+1)
			}
		}
	}

	for deadline := time.Now().Add(stallMax); ; time.Sleep(pollEvery) {
		ends, err := r.endOffsets(ctx, t)
		if err != nil || slices.Equal(ends, want) {
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("topic %s ends at %v; the committed records and their markers end at %v", t.name, ends, want)
		}
	}
}

// transactionalProducer is a producer that commits one transaction after the other.
type transactionalProducer struct {
	tally
	id      string
	content *content
	batch   []byte // a copy of the content's, stamped for each transaction
	clock   clock
	gate    *gate

	coordinator *wire.Conn
	leaders     []*produceTo
	producerID  int64
	epoch       int16
}

// produceTo is the part of a transaction that goes to one broker.
type produceTo struct {
	conn    *wire.Conn
	request *kmsg.ProduceRequest
}

// connect gives the n-th producer the given number of consecutive partitions from partition n on, connections to their leaders and to
// its coordinator, and its producer ID.
func (p *transactionalProducer) connect(ctx context.Context, r *runner, t *topic, n, partitions int) (err error) {
	byAddress := map[string]*produceTo{}
	for i := range partitions {
		partition := (n + i) % t.partitions
		to := byAddress[t.leaders[partition]]
		if to == nil {
			to = &produceTo{request: &kmsg.ProduceRequest{Version: versionTransactionalProduce, TransactionID: &p.id, Acks: -1,
				TimeoutMillis: int32(stallMax.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{Topic: t.name}}}}
			to.conn, err = r.options.Dialer.Dial(ctx, t.leaders[partition])
			if err != nil {
				return err
			}
			byAddress[t.leaders[partition]] = to
			p.leaders = append(p.leaders, to)
		}
		list := &to.request.Topics[0].Partitions
		*list = append(*list, kmsg.ProduceRequestTopicPartition{Partition: int32(partition), Records: p.batch})
	}

	address, err := r.awaitCoordinator(ctx, coordinatorOfTransaction, p.id, func(address string) error { return p.initialize(ctx, r, address) })
	if err == nil {
		p.coordinator, err = r.options.Dialer.Dial(ctx, address)
	}
	return err
}

// initialize obtains the producer's ID and epoch from the coordinator at address.
func (p *transactionalProducer) initialize(ctx context.Context, r *runner, address string) error {
	conn, err := r.options.Dialer.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()

	res, err := wire.Call[*kmsg.InitProducerIDResponse](conn,
		&kmsg.InitProducerIDRequest{Version: versionInitProducerID, TransactionalID: &p.id,
			TransactionTimeoutMillis: transactionTimeoutMs, ProducerID: -1, ProducerEpoch: -1})
	if err != nil {
		return err
	}
	p.producerID, p.epoch = res.ProducerID, res.ProducerEpoch
	return kerr.ErrorForCode(res.ErrorCode)
}

// run commits until the gate closes.
func (p *transactionalProducer) run(ctx context.Context) error {
	var batches int64
	for _, to := range p.leaders {
		batches += int64(len(to.request.Topics[0].Partitions))
	}
	each := counts{requests: 1, batches: batches, records: batches * int64(len(p.content.values)),
		payloadBytes: batches * int64(p.content.plain)}

	for p.gate.take(each.payloadBytes) {
		at := p.clock.now()
		err := p.produce(ctx)
		if err == nil {
			err = p.commit(ctx)
		}
		if err != nil {
			return fmt.Errorf("transaction of %s, which needs a broker with KIP-890: %w", p.id, err)
		}

		now := p.clock.now()
		p.add(each, now)
		if p.gate.measures(at) {
			p.latency.record(now-at, 1)
		}
	}
	return nil
}

// produce sends the transaction's batches to all leaders before it reads their responses. With KIP-890 that also adds the partitions
// to the transaction. On a retry, partitions that already stored their batch treat it as a duplicate.
func (p *transactionalProducer) produce(ctx context.Context) error {
	// All requests refer to p.batch. Its sequence is always 0, because each transaction has a new epoch.
	wire.StampTransactional(p.batch, p.producerID, p.epoch)

	for _, to := range p.leaders {
		if err := to.conn.Send(to.request); err != nil {
			return err
		}
	}
	for _, to := range p.leaders {
		err := to.receive()
		for ; backedOff(ctx, err); err = to.receive() {
			if err := to.conn.Send(to.request); err != nil {
				return err
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receive reads a produce response, and returns the first error of its partitions.
func (to *produceTo) receive() error {
	res, err := wire.Receive[*kmsg.ProduceResponse](to.conn, to.request)
	for _, topic := range res.Topics {
		for _, partition := range topic.Partitions {
			if err == nil {
				err = kerr.ErrorForCode(partition.ErrorCode)
			}
		}
	}
	return err
}

// commit ends the transaction, and takes the new epoch that KIP-890 gives the producer each time.
func (p *transactionalProducer) commit(ctx context.Context) error {
	for {
		res, err := wire.Call[*kmsg.EndTxnResponse](p.coordinator,
			&kmsg.EndTxnRequest{Version: versionEndTxn, TransactionalID: p.id, ProducerID: p.producerID,
				ProducerEpoch: p.epoch, Commit: true})
		if err != nil {
			return err
		}
		err = kerr.ErrorForCode(res.ErrorCode)
		if !backedOff(ctx, err) {
			p.producerID, p.epoch = res.ProducerID, res.ProducerEpoch
			return err
		}
	}
}

// backedOff reports whether a request should be retried after err, and if so sleeps first. That is of no use if the request
// belongs on another node.
func backedOff(ctx context.Context, err error) bool {
	retriable := err == kerr.ConcurrentTransactions || kerr.IsRetriable(err)
	wrongNode := errors.Is(err, kerr.NotLeaderForPartition) || errors.Is(err, kerr.NotCoordinator)
	if !retriable || wrongNode {
		return false
	}

	time.Sleep(transactionBackoff)
	return ctx.Err() == nil
}
