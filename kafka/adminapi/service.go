// Package adminapi answers the Kafka APIs that administer topics, configs, quotas, log directories and the cluster.
// Each is one file, named by its API key, with one call.Handler.
package adminapi

import (
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/call"
	"millrace/kafka/group"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node"
)

// Service holds the state that the handlers share.
type Service struct {
	node      *node.Node
	groups    *group.Store
	logLevels *atomic.Pointer[config.LogLevels]
	log       *slog.Logger
	running   atomic.Int32 // The number of handlers running inside Bounded.

	diskSurvey, topicSurvey sharedSurvey
}

// New returns the handlers for a node. Clients read and replace logLevels as configs of the broker's loggers.
func New(n *node.Node, groups *group.Store, logLevels *atomic.Pointer[config.LogLevels], log *slog.Logger) *Service {
	return &Service{node: n, groups: groups, logLevels: logLevels, log: log}
}

// waitingMax is how many workers admin requests may occupy while there is no controller. The rest stay free for Metadata
// requests.
const waitingMax = 32

// Bounded makes a handler's changes time out at once while too many others wait for a quorum.
func (s *Service) Bounded(handle call.Handler) call.Handler {
	return func(r *call.Request) kmsg.Response {
		defer s.running.Add(-1)
		if s.running.Add(1) > waitingMax && s.node.ControllerID() == cluster.NoLeader {
			expired, cancel := context.WithTimeout(r.Ctx, 0)
			defer cancel()
			r.Ctx = expired
		}
		return handle(r)
	}
}
