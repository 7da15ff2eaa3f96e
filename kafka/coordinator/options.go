// Package coordinator is the runtime of the group coordinator and the transaction coordinator. While this node is the Raft
// leader, it runs the pure rules of kafka/group and kafka/txn on one goroutine and replicates their decisions through Raft.
// The handlers in kafka/groupapi and kafka/txnapi submit work with Service.Run; the admin page and the metrics read views.
package coordinator

import (
	"context"
	"log/slog"
	"time"

	"millrace/kafka/group"
	"millrace/kafka/group/progress"
	"millrace/kafka/txn"
	"millrace/node"
)

// Proposer replicates commands through Raft. It is safe for concurrent use.
type Proposer interface {
	// ProposeIn replicates a command and blocks until the state machine has applied it. It fails with meta.ErrNotLeader unless
	// this node leads in the given term.
	ProposeIn(ctx context.Context, term uint64, machine uint8, command []byte) ([]byte, error)
	// Term returns the term of the last applied entry. It does not block.
	Term() uint64
	// Waiting returns why the Raft log accepts no commands for now, such as a full disk, or nil. It does not block.
	Waiting() error
}

// Options configure a Service. All fields are required.
type Options struct {
	Node      *node.Node
	Proposer  Proposer
	Groups    *group.Store // The state machine that Proposer knows by the ID GroupCode.
	GroupCode uint8
	// WriteMarkers writes a transaction's commit or abort markers to its partitions. It retries until ctx is cancelled. Its
	// argument confirmed is Service.Confirmed.
	WriteMarkers func(ctx context.Context, m txn.Markers, term uint64, confirmed func() bool) error
	// Queues returns the start offsets of share groups by group, in the order of progress.CompareIDs, and whether it has had to leave
	// some out. It blocks.
	Queues func(ctx context.Context, groups []string) (_ map[string][]progress.Commit, partial bool)
	// Rejoins returns, by group, the running consumer that has joined anew most often.
	Rejoins func() map[string]*progress.Rejoin
	Logger  *slog.Logger
	Now     func() time.Time
}
