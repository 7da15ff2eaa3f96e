package kafka

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"millrace/kafka/coordinator"
	"millrace/kafka/group"
	"millrace/meta/config"
	"millrace/node"
	"millrace/node/partition"
	"millrace/perf"
)

// Options holds the dependencies of a Server.
type Options struct {
	Node       *node.Node
	Proposer   coordinator.Proposer
	Groups     *group.Store // registered with Proposer as the machine GroupCode
	GroupCode  uint8
	Partitions *partition.Service
	Pool       *perf.Pool
	Logger     *slog.Logger
	LogLevels  *atomic.Pointer[config.LogLevels] // The components' log levels, which clients can read and change.
	Now        func() time.Time
	Loops      int // The number of event loops of the netio server.
}

// EnsureDefaults sets the optional fields that are unset.
func (o *Options) EnsureDefaults() {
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
	missing("partition service", o.Partitions == nil)
	missing("buffer pool", o.Pool == nil)
	return errors.Join(errs...)
}
