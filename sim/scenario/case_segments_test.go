//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestSegmentRollsAtItsAgeAndNotBefore(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		w := lab.WireClient{T: s.T, Node: n, Topic: n.NewTopic(s.T, 1, map[string]string{"segment.ms": "20000"})}
		segmentsAfter := func(seconds time.Duration) int {
			time.Sleep(seconds * time.Second) // The segment ages on virtual time.
			w.Commit()
			return len(segmentsOf(n))
		}
		lab.Sees(s.T, "the segments over time", "1 1 2", segmentsAfter(30), segmentsAfter(18), segmentsAfter(3))
		n.Stop(s.T)
		n.Restart(s.T)
		lab.Sees(s.T, "the segments after a restart", "2 3", segmentsAfter(1), segmentsAfter(21))
	})
}

// In the seeds the scrubber is nearly always there first.
func TestReaderFindsABadSectorWithoutTheScrubber(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.scrub.period.ms", "0")
		s.Set("millrace.cache.bytes", "0")
		s.StartAll()
		leader, large := s.Nodes[0], strings.Repeat("v", 20_000)
		p := s.NewPartition(leader)
		p.Write(leader, large)
		p.Write(leader, "last")
		s.Check(leader.Disk().BreakSector(segmentsOf(leader)[0], 10_000))
		fetch := func(offset int64) (code int16, records int) {
			part := lab.FetchedPart(leader.Request(s.T, bt.FetchRequest(12, 0, p.Topic, bt.FetchFrom{Offset: offset}), 12))
			delivered, _, err := bt.Delivered(part, offset)
			s.Check(err)
			return part.ErrorCode, len(delivered)
		}
		code, records := fetch(0)
		lab.Sees(s.T, "the answer before the bad sector", "0 1", code, records)
		s.Await("the record on the bad sector is served", func() bool { _, records := fetch(1); return records > 0 })
		p.AwaitEverywhere("first " + large + " last")
		s.wantLogged(leader, "damaged records are mended")
	})
}
