//go:build sim

package cluster

import (
	"testing"
	"time"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// The intervals of uploads, retention and retries are the defaults.
func TestO14HourOfOutageEvictsNothingAndUploadsResume(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.runFor(2 * time.Hour)
		s.bucket = objstoretest.NewS3(s.t)
		for name, value := range s.bucket.SettingsMap() {
			s.set(name, value)
		}
		s.startAlone()
		n := s.Nodes[0]
		topic := n.NewTopic(s.t, 1, map[string]string{"remote.storage.enable": "true", "local.retention.ms": "60000"})
		localStart := func() int64 { return bt.Dial(s.t, n.Addr).ListOffsetV(11, topic, 0, earliestLocal).Offset }
		bt.Dial(s.t, n.Addr).MustProduce(topic, 0, bt.Numbered(0, 10))
		time.Sleep(15 * time.Minute)
		sees(s.t, "the local start before the outage", "10", localStart())

		s.bucket.SetFault(objstoretest.Down())
		bt.Dial(s.t, n.Addr).MustProduce(topic, 0, bt.Numbered(10, 10))
		time.Sleep(time.Hour)
		sees(s.t, "the local start and the failing partitions", "10 1", localStart(), n.Metric(s.t, "millrace_tier_failing_partitions"))

		s.bucket.SetFault()
		time.Sleep(15 * time.Minute)
		sees(s.t, "the same after it", "20 0", localStart(), n.Metric(s.t, "millrace_tier_failing_partitions"))
		conn, next := bt.Dial(s.t, n.Addr), int64(0)
		s.await("all records come back", func() bool {
			_, next, _ = bt.Delivered(conn.Fetch(topic, 0, next), next)
			return next == 20
		})
	})
}
