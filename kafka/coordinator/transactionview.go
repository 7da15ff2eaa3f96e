package coordinator

import (
	"millrace/kafka/group"
	"millrace/kafka/txn"
)

const transactionsQuery = "unfinished transactions"

// TransactionMetrics is GroupMetrics for transactions.
func (s *Service) TransactionMetrics() (m txn.Metrics, ok bool) {
	return askGroups(s, func(c *group.Coordinator) txn.Metrics { return c.Transactions().Metrics() })
}

// UnfinishedTransactions lists the cluster's transactions that are open or ending. If the coordinator does not answer, current is
// false and the list is what this node has stored.
func (s *Service) UnfinishedTransactions() (list []txn.Unfinished, current bool) {
	found, current := show(s, transactionsQuery, unfinishedOf, "")
	for _, t := range found {
		t.Unfinished.ID = string(t.ID)
		list = append(list, t.Unfinished)
	}
	return list, current
}

// unfinished carries a txn.Unfinished between nodes. Its ID is bytes, because JSON would alter invalid UTF-8.
type unfinished struct {
	txn.Unfinished
	ID []byte
}

func unfinishedOf(c *group.Coordinator, _ string) (list []unfinished) {
	for _, t := range c.Transactions().Unfinished() {
		list = append(list, unfinished{t, []byte(t.ID)})
	}
	return list
}
