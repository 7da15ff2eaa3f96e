//go:build sim

package scenario

import (
	"math/rand/v2"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// fixFiles exempts a script from -rewrite, because it names a file, or counts what a rewrite adds to: operations, space or allocations.
func (s *simulation) fixFiles() {
	for _, n := range s.Nodes {
		n.FixedFiles = true
	}
}

// A power cut may come at any step of a rewrite. The flag -rewrite does the rewrites beside all other scripts and the seeds.
func TestClientsDoNotNoticeRewrittenSegments(t *testing.T) {
	const rounds, records = 12, 7
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.node.Rewrites = true
		e.begin()
		topic := e.newTopic(1, smallSegments, fsyncEach)

		for round := 1; round <= rounds; round++ {
			e.fill(topic, 0, records, 300)
			for range 20 {
				time.Sleep(rand.N(100 * time.Millisecond))
				e.sees("the first offset's records", "true", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0) > 0)
			}

			left := rand.IntN(30)
			cut := make(chan struct{})
			e.node.BeforeDiskOperation = func(disktest.Kind, string) {
				if left--; left == -1 {
					close(cut)
					select {}
				}
			}
			select {
			case <-cut:
			case <-time.After(time.Minute):
			}
			e.node.BeforeDiskOperation = nil
			e.cutPower(e.node)

			e.begin()
			bt.Want(e.T, "records after a power cut", len(e.recordsAt(e.node, topic)), round*records)
		}
		bt.Want(e.T, "whether each round has rewritten segments", e.node.Rewritten >= rounds, true)
	})
}
