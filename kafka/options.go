package kafka

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"millrace/kafka/group"
	"millrace/meta/config"
	"millrace/node"
	"millrace/perf"
)

// Proposer replicates a command of the cluster's state and returns the machine's result once it is applied.
// It blocks and may be called from many goroutines.
type Proposer interface {
	Propose(ctx context.Context, machine uint8, command []byte) ([]byte, error)
	// ProposeIn is Propose for a command that is valid only in a term; in any other the error is meta.ErrNotLeader.
	ProposeIn(ctx context.Context, term uint64, machine uint8, command []byte) ([]byte, error)
	// Term returns the term of the last applied entry. It does not block.
	Term() uint64
	// Waiting returns why no command is taken for now, and those taken may wait, nil where they are. It does not block.
	Waiting() error
}

// Options wire a Server.
type Options struct {
	Node      *node.Node
	Proposer  Proposer
	Groups    *group.Store // registered with Proposer as the machine GroupCode
	GroupCode uint8
	Pool      *perf.Pool
	Lender    *perf.Lender // the program's one; default: a new one
	Logger    *slog.Logger
	LogLevels *atomic.Pointer[config.LogLevels] // what components log at least, for clients to see and to change
	Now       func() time.Time
	Loops     int // event loops of the netio server that this handles
}

// EnsureDefaults fills what is not set.
func (o *Options) EnsureDefaults() {
	if o.Lender == nil {
		o.Lender = new(perf.Lender)
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.LogLevels == nil {
		o.LogLevels = &atomic.Pointer[config.LogLevels]{}
		o.LogLevels.Store(&config.LogLevels{})
	}
}

// Validate reports every missing part at once.
func (o *Options) Validate() error {
	var errs []error
	missing := func(what string, is bool) {
		if is {
			errs = append(errs, errors.New("kafka: no "+what))
		}
	}
	missing("event loop", o.Loops < 1)
	missing("node", o.Node == nil)
	missing("proposer", o.Proposer == nil)
	missing("group state", o.Groups == nil)
	missing("buffer pool", o.Pool == nil)
	return errors.Join(errs...)
}
