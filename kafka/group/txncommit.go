package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/txn"
)

// Transactions returns the transaction coordinator. Lost replaces it with a new one.
func (c *Coordinator) Transactions() *txn.Coordinator { return c.transactions }

// transactionLog interleaves the transaction coordinator's changes with those of the groups.
type transactionLog struct {
	c       *Coordinator
	changed uint64 // Sequence number of its last change.
}

// Emit implements txn.Log.
func (l *transactionLog) Emit(change *txn.Change) uint64 {
	l.c.emitted++
	l.changed, l.c.changes = l.c.emitted, append(l.c.changes, Change{kind: kindTransaction, Transaction: change})
	return l.changed
}

// Applied implements txn.Log.
func (l *transactionLog) Applied(upTo uint64) bool { return upTo <= l.c.applied }

// WhenApplied implements txn.Log.
func (l *transactionLog) WhenApplied(applied, lost func()) {
	if l.changed <= l.c.applied {
		applied()
		return
	}
	l.c.waiting = append(l.c.waiting, effect{ofNoGroup: true, after: l.c.emitted, run: applied, lost: lost})
}

// CommitInTransaction stages offsets, to be committed or dropped when the transaction ends. q adds the group to the
// transaction, or verifies that it was added. done receives the transaction's result and, if that is not an error, the code of
// each offset.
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

// transactionalCommitter validates the sender of staged offsets in a classic group. Such commits are accepted during a
// rebalance, and the sender need not name a member (KIP-447).
func (g *classic) transactionalCommitter(req *Commit) error {
	if req.MemberID != "" || req.InstanceID != nil { //rule: a zombie cannot commit offsets; off: { return nil }
		if _, err := g.validate(req.MemberID, req.InstanceID); err != nil {
			return err
		}
	}
	if req.Generation >= 0 && req.Generation != g.generation {
		return kerr.IllegalGeneration
	}
	return nil
}
