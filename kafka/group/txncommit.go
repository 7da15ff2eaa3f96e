package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/txn"
)

// Transactions returns the transaction coordinator. It is another one after Lost.
func (c *Coordinator) Transactions() *txn.Coordinator { return c.transactions }

// transactionLog puts the transaction coordinator's changes between those of the groups.
type transactionLog struct {
	c       *Coordinator
	changed uint64 // number of its last change
}

// Emit implements txn.Log.
func (l *transactionLog) Emit(change *txn.Change) {
	l.c.emitted++
	l.changed, l.c.changes = l.c.emitted, append(l.c.changes, Change{kind: kindTransaction, Transaction: change})
}

// Settle implements txn.Log.
func (l *transactionLog) Settle(applied, lost func()) {
	if l.changed <= l.c.applied {
		applied()
		return
	}
	l.c.waiting = append(l.c.waiting, effect{ofTransaction: true, after: l.c.emitted, run: applied, lost: lost})
}

// CommitInTransaction stages offsets, which the end of a transaction commits or drops. q enrols the group, or verifies that it is
// enrolled. done gets the transaction's result, and if that has no error the code of each offset.
func (c *Coordinator) CommitInTransaction(now Now, q txn.Enrolment, req *Commit, done func(txn.Result, []int16)) {
	c.now, req.transactionalID = now, q.ID
	var codes []int16
	logged := false
	c.transactions.Enrol(now, q, func() {
		codes = slices.Repeat([]int16{kerr.NotCoordinator.Code}, len(req.Offsets))
		defer c.contain(req.Group, nil)
		before := c.emitted
		codes, _ = c.putOffsets(req)
		logged, c.transactionLog.changed = c.emitted != before, c.emitted
	}, func(r txn.Result) {
		r.Logged = r.Logged || logged
		done(r, codes)
	})
}

// transactionalCommitter judges the sender of staged offsets in a classic group. A rebalance refuses nobody, and a sender need not
// name a member (KIP-447).
func (g *classic) transactionalCommitter(req *Commit) error {
	if req.MemberID != "" || req.InstanceID != nil {
		if _, err := g.validate(req.MemberID, req.InstanceID); err != nil {
			return err
		}
	}
	if req.Generation >= 0 && req.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	return nil
}
