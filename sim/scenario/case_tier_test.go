//go:build sim

package scenario

import (
	"testing"
	"time"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// The intervals of uploads, retention and retries are the defaults.
func TestO14HourOfOutageEvictsNothingAndUploadsResume(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.runFor(2 * time.Hour)
		s.bucket = objstoretest.NewS3(s.T)
		for name, value := range s.bucket.SettingsMap() {
			s.Set(name, value)
		}
		s.StartAlone()
		n := s.Nodes[0]
		topic := n.NewTopic(s.T, 1, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "60000"})
		localStart := func() int64 { return bt.Dial(s.T, n.Addr).ListOffsetV(11, topic, 0, checker.EarliestLocal).Offset }
		bt.Dial(s.T, n.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
		time.Sleep(15 * time.Minute)
		lab.Sees(s.T, "the local start before the outage", "10", localStart())

		s.bucket.SetFault(objstoretest.Down())
		bt.Dial(s.T, n.Addr).MustProduce(topic, 0, bt.Numbered(10, 10))
		time.Sleep(time.Hour)
		lab.Sees(s.T, "the local start and the failing partitions", "10 1", localStart(), n.Metric(s.T, "millrace_tier_failing_partitions"))

		s.bucket.SetFault()
		time.Sleep(15 * time.Minute)
		lab.Sees(s.T, "the same after it", "20 0", localStart(), n.Metric(s.T, "millrace_tier_failing_partitions"))
		conn, next := bt.Dial(s.T, n.Addr), int64(0)
		s.Await("all records come back", func() bool {
			_, next, _ = bt.Delivered(conn.Fetch(topic, 0, next), next)
			return next == 20
		})
	})
}
