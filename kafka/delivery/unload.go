package delivery

import (
	"time"

	"millrace/internal/sleep"
	"millrace/node/queue"
)

// Share groups never expire, and every append and review visits each loaded share-partition. So those of a group that has had
// no session and no query for idleMin are unloaded. The next use loads them again, as after a clean restart.
const (
	idleMin        = 5 * time.Minute
	unloadInterval = time.Minute
)

func (s *Service) unloadForever() {
	for sleep.For(s.ctx, unloadInterval) {
		for _, p := range s.all() {
			if _, due := p.checkpoint(); !due {
				p.dropIf(p.idleLocked)
			}
		}
	}
}

// idleLocked reports whether p is unused and all its state is stored. Service.mu, Group.mu and p.mu must be held.
func (p *Partition) idleLocked() bool {
	g, w := p.group, p.window
	if g.holders > len(g.partitions) || p.service.now()-g.released < idleMin || w == nil {
		return false
	}
	// Locks and backoffs have a deadline. A review would load a share-partition with a dead-letter topic again.
	return p.durable >= int64(p.changed) && w.Deadline() == queue.Never && !w.Rules.DeadLetters && !p.writesLetters
}
