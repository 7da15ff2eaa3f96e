//go:build sim

package scenario

import (
	"strings"
	"testing"

	"millrace/engine/inspect"
	bt "millrace/test/brokertest"
)

// The seeds repair only copies of disks. Here a broker serves the result.
func TestFetchesSkipSegmentsThatARepairGaveUp(t *testing.T) {
	const segments = 6
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		topic, conn := n.NewTopic(s.T, 1, map[string]string{"segment.bytes": "1048576"}), bt.Dial(s.T, n.Addr)
		for range segments {
			conn.MustProduce(topic, 0, bt.BatchOf(strings.Repeat("v", 600_000)))
		}
		n.Stop(s.T)
		paths := segmentsOf(n)
		for _, lost := range []int{1, 2, 4} {
			s.Check(n.Disk().Remove(paths[lost]))
		}
		s.Check(bt.RunOn(n.Host(), func() error { return inspect.Repair(n.DataDir, n.Disk(), true, func(string) {}) }))
		n.Restart(s.T)
		conn = bt.Dial(s.T, n.Addr)
		for offset, want := range [segments]int64{0, 3, 3, 3, 5, 5} {
			records, _, err := bt.Delivered(conn.Fetch(topic, 0, int64(offset)), int64(offset))
			if err != nil || len(records) == 0 || records[0].Offset != want {
				s.T.Errorf("a Fetch at offset %d has %d records, which should begin at offset %d (%v)", offset, len(records), want, err)
			}
		}
	})
}
