//go:build sim

package scenario

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// startTiered returns a tiered partition on three nodes, whose objects are as large as their records.
func (s *simulation) startTiered(configs ...string) lab.Partition {
	s.runFor(10 * time.Minute)
	s.Set("millrace.tier.compression", "none")
	s.StartAll()
	s.openAdmin()
	return s.NewPartition(s.Nodes[0], append(configs, "remote.storage.enable", "true")...)
}

// offerFillers writes up to the given bytes at 1 MB/s, and returns how many were taken before writes stopped for resumeWithin.
func offerFillers(p lab.Partition, bytes int64) (taken int64) {
	for last := time.Now(); taken < bytes && time.Since(last) < resumeWithin; time.Sleep(100 * time.Millisecond) {
		if p.Offer(-1, fillerBytes) == nil {
			taken += fillerBytes
			last = time.Now()
		}
	}
	return taken
}

// transferred sums up the bytes of one kind of request for the objects of topics.
func (s *simulation) transferred(op objstore.Op) (bytes int64) {
	for _, r := range s.bucket.Requests() {
		if r.Op == op && strings.Contains(r.Name, "/topics/") {
			bytes += r.Bytes
		}
	}
	return bytes
}

// writeThroughOutage fills the disks with uploaded records and restarts all nodes. During the outage that follows, one restarts again,
// and another topic must get the space of those records.
func (s *simulation) writeThroughOutage(outage objstore.Interceptor, configs ...string) {
	const uploaded = 12_000_000
	s.addBucket()
	tiered := s.startTiered(configs...)
	other := s.NewPartition(s.Nodes[0], "min.insync.replicas", "3")
	offerFillers(tiered, uploaded)
	time.Sleep(10 * time.Second)
	for _, n := range s.Nodes {
		n.End()
	}
	s.StartAll()
	s.awaitInSync()
	time.Sleep(10 * time.Second)
	read, put := s.transferred(objstore.OpGet), s.transferred(objstore.OpPut)

	s.bucket.SetFault(outage)
	s.Nodes[2].End()
	s.StartAll()
	s.awaitInSync()
	leaveRoom(1<<20, s.Nodes...)
	taken := offerFillers(other, uploaded*3/4)
	s.T.Logf("%d bytes uploaded, %d read back, %d taken during the outage, local start %d", put, read, taken, localStart(tiered))
	bt.Want(s.T, "bytes taken during the outage", taken, uploaded*3/4)
	bt.Want(s.T, "under 0.01 bytes are read for each uploaded", read < put/100, true)

	s.bucket.SetFault()
	s.readsAll(tiered)
}

func TestO76FullDisksEvictWhileTheStoreIsDown(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) { s.writeThroughOutage(objstoretest.Down(), "segment.bytes", "1048576") })
}

func TestO76FullDisksEvictWhileTheStoreHangs(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) { s.writeThroughOutage(objstoretest.Delay(time.Minute)) })
}

// The store restarts empty, and is then stopped for its repair.
func TestO80FullDisksKeepTheRecordsOfALostBucket(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		u := s.newUploaded(3)
		time.Sleep(5 * time.Second)
		wantNoEviction := func(fault objstore.Interceptor) {
			s.T.Helper()
			s.bucket.SetFault(fault)
			leaveRoom(1<<20, s.Nodes...)
			time.Sleep(time.Minute)
			for _, n := range s.Nodes {
				bt.Require(s.T, "the evicted bytes", n.Metric(s.T, "millrace_tier_evicted_bytes_total"), 0)
			}
			s.awaitStatus(true, "may have lost its objects, nothing is evicted, and the disks fill up")
		}
		wantNoEviction(objstoretest.NoBucket())
		wantNoEviction(objstoretest.Fail(objstore.ErrDenied))
		wantNoEviction(objstoretest.Down())
		s.awaitStatus(true, "earlier: ", "AccessDenied")

		// Once the store has shown its contents, silence is an outage again.
		for _, n := range s.Nodes {
			n.Disk().SetCapacity(0)
		}
		time.Sleep(5 * time.Second)
		s.bucket.SetFault()
		time.Sleep(time.Minute)
		s.bucket.SetFault(objstoretest.Down())
		leaveRoom(1<<20, s.Nodes...)
		s.Await("the records are evicted", func() bool { return localStart(u.Partition) == 3 })
		s.bucket.SetFault()
		s.readsAll(u.Partition)
	})
}

func TestO75LeaderCopiesReceiptsFromAFollower(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		u := s.newUploaded(3)
		time.Sleep(5 * time.Second)
		for _, n := range s.Nodes {
			n.Stop(s.T)
		}
		for _, n := range s.Nodes[:2] {
			s.Check(n.Disk().Remove(n.DataDir + "/receipts.v1"))
		}
		s.StartAll()
		s.awaitInSync()
		time.Sleep(15 * time.Second)

		s.bucket.SetFault(objstoretest.Down())
		leaveRoom(1<<20, s.Nodes...)
		for _, n := range s.Nodes {
			s.Await("each replica evicts during the outage", func() bool { return n.Metric(s.T, "millrace_tier_evicted_bytes_total") > 0 })
		}
		s.bucket.SetFault()
		s.readsAll(u.Partition)
	})
}

// bandwidth limits each kind of request to some bytes per second, for all nodes together.
func bandwidth(rate int64) objstore.Interceptor {
	busyUntil := map[objstore.Op]time.Time{}
	return func(ctx context.Context, r objstore.Request, send func() error) error {
		wait := max(time.Until(busyUntil[r.Op]), 0) + time.Duration(r.Bytes)*time.Second/time.Duration(rate)
		busyUntil[r.Op] = time.Now().Add(wait)
		return objstoretest.Delay(wait)(ctx, r, send)
	}
}

// The disk is as an upgrade from 0.6.0 finds it. Reading all of its objects would take 20 s.
func TestO82FullDiskWithoutReceiptsRefusesNoWrite(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const partitions, partitionBytes = 20, 4_000_000
		s.addBucket()
		s.runFor(10 * time.Minute)
		s.Set("millrace.tier.compression", "none")
		s.StartAlone()
		n := s.Nodes[0]
		tiered := map[string]string{"segment.bytes": "1048576", "remote.storage.enable": "true"}
		var all []lab.Partition
		for range partitions {
			all = append(all, lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, tiered)})
		}
		other := lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, nil)}
		time.Sleep(time.Second) // The store is claimed meanwhile.
		for range partitionBytes / fillerBytes {
			for _, p := range all {
				s.Check(p.Offer(-1, fillerBytes))
			}
		}
		time.Sleep(10 * time.Second)
		n.Disk().SetCapacity(n.Disk().Used() + floorBytes + 8<<20)
		n.Stop(s.T)
		s.Check(n.Disk().Remove(n.DataDir + "/receipts.v1"))

		s.bucket.SetFault(objstoretest.Delay(20*time.Millisecond), bandwidth(4_000_000))
		n.Restart(s.T)
		for range 300 {
			s.Check(other.Offer(-1, fillerBytes))
			time.Sleep(100 * time.Millisecond)
		}
	})
}

// Each request takes half a second, and each direction carries 1.25 MB/s for all nodes together.
func TestO77EvictionKeepsUpWithUploadsToASlowStore(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.addBucket()
		s.Set("millrace.tier.upload.interval.ms", "100")
		s.Set("log.retention.check.interval.ms", "500")
		p := s.startTiered("segment.bytes", "1048576", "local.retention.bytes", "0")
		s.bucket.SetFault(objstoretest.Delay(500*time.Millisecond), bandwidth(1_250_000))

		for range 3 {
			offerFillers(p, 20_000_000)
			uploaded := s.Nodes[0].Metric(s.T, "millrace_tier_uploaded_bytes_total")
			began := time.Now()
			for _, n := range s.Nodes {
				for n.Metric(s.T, "millrace_tier_evicted_bytes_total") < uploaded*0.99 && time.Since(began) < time.Minute {
					offerFillers(p, fillerBytes)
				}
			}
			s.T.Logf("%.0f uploaded bytes are evicted everywhere %v later", uploaded, time.Since(began))
			if time.Since(began) > 30*time.Second {
				s.T.Fatalf("eviction is %v behind the uploads", time.Since(began))
			}
		}
	})
}

// loseReceipts kills all nodes, and starts them without their receipts.
func (s *simulation) loseReceipts() {
	for _, n := range s.Nodes {
		n.End()
		s.Check(n.Disk().Remove(n.DataDir + "/receipts.v1"))
	}
	s.StartAll()
	s.awaitInSync()
}

func TestO84LostReceiptsAreReadOnceAndLeaveNoGap(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		const lost, kept = 2_000_000, 10_000_000
		s.addBucket()
		tiered := s.startTiered("segment.bytes", "1048576")
		other := s.NewPartition(s.Nodes[0], "min.insync.replicas", "3")
		offerFillers(tiered, lost)
		time.Sleep(10 * time.Second)
		s.loseReceipts()
		offerFillers(tiered, kept)
		time.Sleep(time.Minute)
		read := s.transferred(objstore.OpGet)

		s.bucket.SetFault(objstoretest.Down())
		leaveRoom(1<<20, s.Nodes...)
		bt.Want(s.T, "bytes taken during the outage", offerFillers(other, kept*3/4), kept*3/4)
		bt.Want(s.T, fmt.Sprint(read, " bytes that were read are the lost ones, once"), read < lost*5/4, true)
		s.bucket.SetFault()
		s.readsAll(tiered)
	})
}

func TestO84SmallBacklogsAreNotAllRead(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const each = 70_000_000
		s.addBucket()
		s.runFor(10 * time.Minute)
		s.Set("millrace.tier.compression", "none")
		s.StartAlone()
		n := s.Nodes[0]
		for range 2 {
			p := lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, map[string]string{"remote.storage.enable": "true"})}
			time.Sleep(time.Second) // The store is claimed meanwhile.
			for range each / fillerBytes {
				s.Check(p.Offer(-1, fillerBytes))
			}
		}
		time.Sleep(10 * time.Second)
		n.Stop(s.T)
		s.Check(n.Disk().Remove(n.DataDir + "/receipts.v1"))
		n.Restart(s.T)
		time.Sleep(time.Minute)
		bt.Want(s.T, "the logs that are read", s.transferred(objstore.OpGet)/each, 1)
	})
}

// The disk is as an upgrade from 0.6.0 finds it.
func TestO84BacklogWithoutReceiptsIsReadOnceTheDiskIsHalfFull(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const backlog = 140_000_000
		s.addBucket()
		s.runFor(10 * time.Minute)
		s.Set("millrace.tier.compression", "none")
		s.StartAlone()
		n := s.Nodes[0]
		p := lab.Partition{Lab: s.Lab, Topic: n.NewTopic(s.T, 1, map[string]string{"remote.storage.enable": "true"})}
		time.Sleep(time.Second) // The store is claimed meanwhile.
		for range backlog / fillerBytes {
			s.Check(p.Offer(-1, fillerBytes))
		}
		time.Sleep(10 * time.Second)
		n.Stop(s.T)
		s.Check(n.Disk().Remove(n.DataDir + "/receipts.v1"))
		n.Restart(s.T)
		time.Sleep(time.Minute)
		bt.Require(s.T, "under 0.01 bytes are read for each", s.transferred(objstore.OpGet) < backlog/100, true)

		leaveRoom(backlog/2, n)
		s.Await("the backlog is read", func() bool { return s.transferred(objstore.OpGet) >= backlog })
		bt.Require(s.T, "the local start", localStart(p), 0)
		time.Sleep(time.Second)
		s.bucket.SetFault(objstoretest.Down())
		leaveRoom(1<<20, n)
		s.Await("it is evicted during an outage", func() bool { return localStart(p) > 0 })
	})
}

// evictCompressed uploads hexadecimal digits, which shrink by half, and has them compressed at an age. During an outage another topic then
// needs more room than compression alone can make.
func evictCompressed(t *testing.T, age string, wanted int64) {
	simulate(t, nodes(3), func(s *simulation) {
		const uploaded = 12_000_000
		s.addBucket()
		tiered := s.startTiered("segment.bytes", "1048576")
		other := s.NewPartition(s.Nodes[0], "min.insync.replicas", "3")
		for range uploaded / fillerBytes {
			random := make([]byte, fillerBytes/2)
			_, _ = rand.Read(random) // It never fails.
			s.Check(tiered.Produce(s.Nodes[0], -1, hex.EncodeToString(random)))
		}
		time.Sleep(15 * time.Second)
		tiered.SetConfig(compressAfter, age)
		time.Sleep(15 * time.Second)

		read := s.transferred(objstore.OpGet)
		s.bucket.SetFault(objstoretest.Down())
		leaveRoom(1<<20, s.Nodes...)
		bt.Want(s.T, "bytes taken during the outage", offerFillers(other, wanted), wanted)
		for _, n := range s.Nodes {
			bt.Want(s.T, "records are compressed", n.Metric(s.T, "millrace_engine_compression_read_bytes_total") > uploaded/2, true)
			bt.Want(s.T, "records are evicted", n.Metric(s.T, "millrace_tier_evicted_bytes_total") > 0, true)
		}
		bt.Want(s.T, "under 0.01 bytes were read for each uploaded", read < uploaded/100, true)
		s.bucket.SetFault()
		s.readsAll(tiered)
	})
}

func TestO84ReceiptsOutliveCompression(t *testing.T) { evictCompressed(t, "0", 4_000_000) }

func TestO84ReceiptsOutliveCompressionDuringAnOutage(t *testing.T) {
	evictCompressed(t, "3600000", 9_000_000)
}

// The consumer's own limit on a long poll is far off.
func TestO85FollowerWhoseStoreIsSilentRefersToTheLeader(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		p := s.evictOnFollower()
		leader, small := s.Nodes[0], s.Nodes[1]
		s.bucket.SetFault(objstoretest.Delay(time.Hour))
		req := bt.FetchRequest(12, 20_000, p.Topic, bt.FetchFrom{Offset: 0})
		req.Rack = small.Settings["broker.rack"]

		began := time.Now()
		got := lab.OutcomeOf(lab.FetchedPart(small.Request(s.T, req, 12)))
		lab.RequireOutcome(s.T, "the evicted offset", got, lab.FetchOutcome{PreferredReplica: leader.ID})
		bt.Want(s.T, fmt.Sprint("the wait of ", time.Since(began), " is under 5 s"), time.Since(began) < 5*time.Second, true)
		c := s.consumeBeside(small, p.Topic)
		defer c.Close()
		c.gets("while the store is silent", "first second third", leader)
	})
}
