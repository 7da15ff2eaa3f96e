// Package groupapi answers the Kafka APIs of consumer groups and committed offsets, one file for each API key. It runs
// the pure coordinator of kafka/group, and with it that of kafka/txn, on one goroutine and replicates its decisions through Raft.
package groupapi

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/call"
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
	CreateTopics func(*call.Request) *kmsg.CreateTopicsResponse // for the internal topics of streams groups
	// CheckDiscard returns why a share group's state in some partitions must not be replaced by these start offsets. It blocks.
	CheckDiscard func(ctx context.Context, group string, starts map[model.ShardID]int64) error
	Logger       *slog.Logger
	Now          func() time.Time
}
