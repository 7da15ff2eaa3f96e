//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"time"

	bt "millrace/test/brokertest"
)

func (s *simulation) drawSettings() {
	s.Slowdown = bt.Pick[time.Duration](1, 2, 4, 4, 6, 6, 6, 6, 8, 8, 8, 8, 8, 8, 8, 8) // Light traffic leaves the CPU to more faults.
	s.durable = rand.IntN(2) == 0 || s.Unreplicated && rand.IntN(2) == 0
	if s.durable {
		s.Set("log.flush.interval.messages", "1")
	}
	if rand.IntN(8) == 0 && len(s.Nodes) > 1 { // The nodes then use TLS, whose handshakes take much CPU.
		s.Set("millrace.cluster.secret", "the-secret-of-the-simulated-cluster")
		s.useNames()
	}
	s.Set(scrubPeriod, bt.Pick("4000", "10000", "20000"))
	s.Set("min.insync.replicas", fmt.Sprint(min(2, len(s.Nodes))))
	s.Set("group.initial.rebalance.delay.ms", "0")
	for _, n := range s.Nodes {
		n.Settings["millrace.cache.bytes"] = bt.Pick("0", "1048576", "1048576")
	}
}
