package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/kafka/txn"
)

// openTransaction is an open transaction as one partition reports it.
type openTransaction struct {
	topicPartition
	StartOffset   int64 `json:"start_offset"`
	ProducerID    int64 `json:"producer_id"`
	ProducerEpoch int16 `json:"producer_epoch"`
	LastTimestamp int64 `json:"last_timestamp"` // The producer's timestamp of its last record.
	// Hanging reports that the coordinator does not have the transaction open.
	Hanging bool `json:"hanging"`
	// Transaction is the transactional id of its producer; null if the coordinator knows none.
	Transaction *transactionView `json:"transaction"`

	leader, coordinatorEpoch int32
}

// live reports whether the coordinator will end the transaction.
func (o *openTransaction) live() bool {
	t := o.Transaction
	if t == nil {
		return false
	}
	return !txn.Coverage{Phase: txn.ParsePhase(t.State), Listed: o.partOf(t), SameEpoch: t.ProducerEpoch == o.ProducerEpoch}.Hangs()
}

func (o *openTransaction) partOf(t *transactionView) bool {
	_, found := slices.BinarySearchFunc(t.Partitions, o.topicPartition, comparePartitions)
	return found
}

// transactionScan lists the open transactions of some partitions.
type transactionScan struct {
	open []openTransaction // Sorted by partition and start offset.
	// unread holds the errors of the partitions that could not be queried.
	unread map[topicPartition]error
}

// fault returns one error that summarises all unread partitions, or nil.
func (s transactionScan) fault() error {
	var list []topicPartition
	for tp := range s.unread {
		list = append(list, tp)
	}
	sortPartitions(list)
	if len(list) == 0 {
		return nil
	}
	first := remote.Explain(list[0].Topic, fmt.Errorf("partition %d: %w", list[0].Partition, s.unread[list[0]]))
	return fmt.Errorf("%s could not be checked: %w", base.Count(int64(len(list)), "partition"), first)
}

// scanProducers asks the leaders once for their open transactions.
func scanProducers(ctx context.Context, s *remote.Session, set kadm.TopicsSet) (transactionScan, error) {
	scan := transactionScan{unread: map[topicPartition]error{}}
	if len(set) == 0 {
		return scan, nil
	}
	details, err := s.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx), set.Topics()...) // WithAuthorizedOps bypasses the client's cache.
	if err != nil {
		return scan, err
	}
	requests := map[int32]*kmsg.DescribeProducersRequest{}
	for _, tp := range partitionsOf(set) {
		p, ok := details[tp.Topic].Partitions[tp.Partition]
		scan.unread[tp] = kerr.LeaderNotAvailable
		if !ok {
			scan.unread[tp] = kerr.UnknownTopicOrPartition
		} else if p.Leader >= 0 {
			req := cmp.Or(requests[p.Leader], kmsg.NewPtrDescribeProducersRequest())
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
				req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: tp.Topic})
			}
			last := &req.Topics[len(req.Topics)-1]
			last.Partitions, requests[p.Leader] = append(last.Partitions, tp.Partition), req
		}
	}
	remote.RequestEach(ctx, s, requests, func(leader int32, resp kmsg.Response, err error) {
		if err == nil {
			scan.add(leader, resp.(*kmsg.DescribeProducersResponse))
		}
	})
	slices.SortFunc(scan.open, func(a, b openTransaction) int {
		return cmp.Or(comparePartitions(a.topicPartition, b.topicPartition), cmp.Compare(a.StartOffset, b.StartOffset))
	})
	return scan, ctx.Err()
}

func (s *transactionScan) add(leader int32, resp *kmsg.DescribeProducersResponse) {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := topicPartition{t.Topic, p.Partition}
			s.unread[tp] = kerr.ErrorForCode(p.ErrorCode)
			if p.ErrorCode == 0 {
				delete(s.unread, tp)
			}
			for _, a := range p.ActiveProducers {
				if a.CurrentTxnStartOffset >= 0 {
					s.open = append(s.open, openTransaction{
						topicPartition: tp, StartOffset: a.CurrentTxnStartOffset, LastTimestamp: a.LastTimestamp,
						ProducerID: a.ProducerID, ProducerEpoch: int16(a.ProducerEpoch),
						leader: leader, coordinatorEpoch: a.CoordinatorEpoch,
					})
				}
			}
		}
	}
}

// openTransactions returns the open transactions of the partitions, with the coordinator's view of each.
//
// A coordinator knows a transaction from before its first record until all its markers are written. So a transaction is
// hanging, however recent, if a partition has it open both before and after the coordinator reports that it does not.
func openTransactions(ctx context.Context, s *remote.Session, set kadm.TopicsSet) (transactionScan, error) {
	scan, err := scanProducers(ctx, s, set)
	if err != nil || len(scan.open) == 0 {
		return scan, err
	}
	if attribute(ctx, s, scan.open) == nil && !slices.ContainsFunc(scan.open, func(o openTransaction) bool { return !o.live() }) {
		return scan, nil
	}
	if err := attributeSurely(ctx, s, scan.open); err != nil {
		return scan, err
	}
	suspects := kadm.TopicsSet{}
	for _, o := range scan.open {
		if !o.live() {
			suspects.Add(o.Topic, o.Partition)
		}
	}
	again, err := scanProducers(ctx, s, suspects)
	for tp, err := range again.unread {
		scan.unread[tp] = err
	}
	type place struct {
		topicPartition
		producer, start int64
	}
	still := map[place]bool{}
	for _, o := range again.open {
		still[place{o.topicPartition, o.ProducerID, o.StartOffset}] = true
	}
	scan.open = slices.DeleteFunc(scan.open, func(o openTransaction) bool {
		return !o.live() && !still[place{o.topicPartition, o.ProducerID, o.StartOffset}]
	})
	for i := range scan.open {
		scan.open[i].Hanging = !scan.open[i].live()
	}
	return scan, err
}

// attribute sets the Transaction field of each open transaction from the coordinator's list.
func attribute(ctx context.Context, s *remote.Session, open []openTransaction) error {
	// A transaction that ends in its producer's last epoch is listed under the next producer id, with epoch 0.
	const lastEpoch = 32766
	byProducer, byState := kmsg.NewPtrListTransactionsRequest(), kmsg.NewPtrListTransactionsRequest()
	byState.StateFilters = strings.Fields(endingStates)
	for _, o := range open {
		byProducer.ProducerIDFilters = append(byProducer.ProducerIDFilters, o.ProducerID)
	}
	list, err := listTransactions(ctx, s, byProducer)
	owners := map[int64]*transactionView{}
	for i := range list {
		owners[list[i].ProducerID] = &list[i]
	}
	for i := range open {
		o := &open[i]
		o.Transaction = owners[o.ProducerID]
		if o.Transaction == nil && o.ProducerEpoch == lastEpoch && err == nil {
			var ending []transactionView
			ending, err = listTransactions(ctx, s, byState)
			if at := slices.IndexFunc(ending, func(t transactionView) bool { return t.ProducerEpoch == 0 && o.partOf(&t) }); at >= 0 {
				o.Transaction = &ending[at]
			}
		}
	}
	return err
}

// errUndecided reports that a live transaction cannot be distinguished from a hanging one.
var errUndecided = errors.New("cannot tell live transactions from hanging ones")

// attributeSurely is like attribute, but makes sure that a transaction missing from the list is really unknown to the
// coordinator. A list silently omits ids that the user may not describe, and all ids while the coordinator moves. Describing an
// unused id before and after detects both cases.
func attributeSurely(ctx context.Context, s *remote.Session, open []openTransaction) error {
	coordinator := func() (int32, error) {
		t, err := describeTransaction(ctx, s, "millrace-cli-probe")
		switch {
		case err == nil, errors.Is(err, kerr.TransactionalIDNotFound):
			return t.Coordinator, nil
		case strings.Contains(err.Error(), kerr.TransactionalIDAuthorizationFailed.Message): // kadm does not always wrap the code
			return 0, errors.New("this user may not describe all transactional ids; `millrace acl allow` grants DESCRIBE on '*'")
		}
		return 0, errors.New("the transaction coordinator does not answer; try again")
	}
	before, err := coordinator()
	if err == nil {
		err = attribute(ctx, s, open)
	}
	after := before
	if err == nil {
		after, err = coordinator()
	}
	if err == nil && after != before {
		err = errors.New("the transaction coordinator has just moved; try again")
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUndecided, err)
	}
	return nil
}

// topicPartitions returns the partitions of the named topics, or of all topics. If numbers is not empty, it returns only those
// partitions.
func topicPartitions(ctx context.Context, adm *remote.Session, names []string, numbers []int32) (kadm.TopicsSet, error) {
	list, err := topics(ctx, adm, names...)
	set := kadm.TopicsSet{}
	for _, t := range list {
		if t.Err != nil {
			return nil, remote.Explain(t.Topic, t.Err)
		}
		for _, p := range numbers {
			if _, ok := t.Partitions[p]; !ok {
				return nil, remote.NoPartition(t.Topic, p, len(t.Partitions))
			}
		}
		set.Add(t.Topic, numbers...)
		if len(numbers) == 0 {
			set.Add(t.Topic, t.Partitions.Numbers()...)
		}
	}
	return set, err
}
