// Package adminapi answers the Kafka APIs that administer topics, configs, quotas and log directories. Each is one file,
// named by its API key, with one call.Handler.
package adminapi

import (
	"log/slog"
	"sync/atomic"

	"millrace/meta/config"
	"millrace/node"
)

// Service holds what the handlers work on.
type Service struct {
	node      *node.Node
	logLevels *atomic.Pointer[config.LogLevels]
	log       *slog.Logger
}

// New returns the handlers for a node. Clients read and replace logLevels as configs of the broker's loggers.
func New(n *node.Node, logLevels *atomic.Pointer[config.LogLevels], log *slog.Logger) *Service {
	return &Service{n, logLevels, log}
}
