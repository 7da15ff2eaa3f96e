// Package coordinator is the runtime of the group coordinator and the transaction coordinator. While this node is the Raft
// leader, it runs the pure rules of kafka/group and kafka/txn on one goroutine and replicates their decisions through Raft.
// The handlers in kafka/groupapi and kafka/txnapi submit work with Service.Run; the admin page and the metrics read views.
package coordinator

import (
	"context"
	"log/slog"
	"time"

	"millrace/kafka/group"
	"millrace/kafka/txn"
	"millrace/node"
)

// Proposer replicates a command of the cluster's state and returns the machine's result once it is applied.
// It blocks and may be called from many goroutines.
type Proposer interface {
	// ProposeIn proposes a command that is valid only in a term; in any other the error is meta.ErrNotLeader.
	ProposeIn(ctx context.Context, term uint64, machine uint8, command []byte) ([]byte, error)
	// Term returns the term of the last applied entry. It does not block.
	Term() uint64
	// Waiting returns why no command is taken for now, and those taken may wait, nil where they are. It does not block.
	Waiting() error
}

// Options wire a Service. All are required.
type Options struct {
	Node      *node.Node
	Proposer  Proposer
	Groups    *group.Store // registered with Proposer as the machine GroupCode
	GroupCode uint8
	// WriteMarkers ends a transaction in its partitions, and fails only when ctx ends. confirmed is Service.Confirmed.
	WriteMarkers func(ctx context.Context, m txn.Markers, term uint64, confirmed func() bool) error
	Logger       *slog.Logger
	Now          func() time.Time
}
