//go:build sim

package scenario

import (
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/objstore"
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
		bt.Require(s.T, "the local start before the outage", localStart(), 10)

		s.bucket.SetFault(objstoretest.Down())
		bt.Dial(s.T, n.Addr).MustProduce(topic, 0, bt.Numbered(10, 10))
		time.Sleep(time.Hour)
		bt.Require(s.T, "the local start during the outage", localStart(), 10)
		bt.Require(s.T, "the failing partitions during the outage", n.Metric(s.T, "millrace_tier_failing_partitions"), 1)

		s.bucket.SetFault()
		time.Sleep(15 * time.Minute)
		bt.Require(s.T, "the local start after the outage", localStart(), 20)
		bt.Require(s.T, "the failing partitions after the outage", n.Metric(s.T, "millrace_tier_failing_partitions"), 0)
		conn, next := bt.Dial(s.T, n.Addr), int64(0)
		s.Await("all records come back", func() bool {
			_, next, _ = bt.Delivered(conn.Fetch(topic, 0, next), next)
			return next == 20
		})
	})
}

func TestO69OldCopiesFollowADownloadWithoutDeletedKeys(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		configs := map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1000", "delete.retention.ms": "1000"}
		p := rottenPartition{lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, checker.Tiered(configs), []int32{1, 2, 3})}, s}
		p.put(s.Nodes[0], keyed("deleted", []byte("v")))
		s.takeBackups()
		p.put(s.Nodes[0], keyed("deleted", nil))
		for range 30 { // Meanwhile the tombstone is purged, and the backup is replaced.
			p.put(s.Nodes[0], keyed("kept", []byte("v")))
		}
		s.uploadAndEnd()
		s.recoverFromOldCopies()
		s.Start(s.T)
		s.awaitInSync()
		for _, n := range s.Nodes {
			s.Await("the replica serves records", func() bool { return p.firstKey(n) != "" })
			bt.Want(s.T, "the first key", p.firstKey(n), "kept")
		}
	})
}

func TestLookupByTimeInTheObjectStoreOutlastsDeleteRecords(t *testing.T) {
	const maxTimestamp = -3
	exactly(t, 1, func(e *exact) {
		e.addBucket()
		e.begin()
		for _, timestamp := range []int64{1, maxTimestamp} {
			topic, now := e.newTopic(1, "remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=1000"), bt.Now()
			for _, age := range []int64{0, 30, 10, 20} {
				e.conn.MustProduce(topic, 0, bt.NewBatch(bt.Values(now-age, "v")...))
			}
			e.Await("the records are evicted", func() bool { return e.conn.ListOffsetV(11, topic, 0, checker.EarliestLocal).Offset == 4 })
			e.bucket.SetFault(objstoretest.Delay(100 * time.Millisecond))
			found := send[*kmsg.ListOffsetsResponse](e.dial(e.node), inVersion(9, bt.ListOffsetsRequest(topic, 0, timestamp)))
			time.Sleep(10 * time.Millisecond) // The lookup waits for the store.
			e.conn.Request(bt.DeleteRecordsRequest(topic, 0, 2), 2)
			part := found().Topics[0].Partitions[0]
			e.sees("the code and the offset", "0 2", part.ErrorCode, part.Offset)
			e.bucket.SetFault()
		}
	})
}

func TestUploadThatAGatewayAnswersIsNotCountedAsTiered(t *testing.T) {
	const latestTiered = -5
	simulate(t, nodes(1), func(s *simulation) {
		s.addBucket()
		s.StartAlone()
		n := s.Nodes[0]
		topic := n.NewTopic(s.T, 1, checker.Tiered(nil))
		conn := bt.Dial(s.T, n.Addr)
		tiered := func() int64 { return conn.ListOffsetV(11, topic, 0, latestTiered).Offset }
		conn.MustProduce(topic, 0, bt.Numbered(0, 10))
		s.Await("the first records are uploaded", func() bool { return tiered() == 9 })

		s.bucket.SetFault(objstoretest.Only(objstoretest.Answer(http.StatusOK, "<html>maintenance</html>"), objstore.OpPut))
		conn.MustProduce(topic, 0, bt.Numbered(10, 10))
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			bt.Require(s.T, "the latest tiered offset while no upload reaches the store", tiered(), 9)
		}

		s.bucket.SetFault()
		s.Await("uploads resume", func() bool { return tiered() == 19 })
	})
}
