package coordinator

import (
	"sync/atomic"
	"time"

	"millrace/internal/logs"
	"millrace/kafka/group"
)

// GroupBudget is the use of millrace.groups.bytes.max on this node. It is safe for concurrent use and never blocks.
type GroupBudget struct {
	Evictions, Refusals atomic.Int64

	store  *group.Store
	loaded atomic.Int64 // The coordinator's own memory; 0 while this node is not the coordinator.
	lines  logs.Limiter
}

// GroupBudget returns the figures of the groups' memory budget.
func (s *Service) GroupBudget() *GroupBudget { return &s.groupBudget }

// Used returns the memory of groups, in bytes. It leaves out the history of their progress, which gives way to them.
func (b *GroupBudget) Used() int64 { return b.store.Bytes() + b.loaded.Load() }

const budgetIsFull = "groups: the memory budget is full; committed offsets are kept; " + group.WayOut

// logIfFull tells of stored groups that exceed the budget, as they may after an upgrade or under a lower limit.
func (s *Service) logIfFull() {
	if used, limit := s.groupBudget.Used(), s.node.Config.Memory.Groups; used > limit {
		s.o.Logger.Warn(budgetIsFull, "used_bytes", used, "limit_bytes", limit)
	}
}

func (s *Service) logOverBudget(id string, client group.Client, what string) {
	b := &s.groupBudget
	b.Refusals.Add(1)
	if suppressed, ok := b.lines.Allow(time.Now(), time.Minute); ok {
		clip := func(text string) string { return text[:min(len(text), 256)] }
		s.o.Logger.Warn(budgetIsFull, "refused", what, "group", clip(id),
			"client_id", clip(client.ID), "host", client.Host, "used_bytes", b.Used(), "limit_bytes", s.node.Config.Memory.Groups,
			"suppressed", suppressed)
	}
}
