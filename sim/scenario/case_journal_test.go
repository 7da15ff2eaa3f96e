//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
)

// The seeds have too few partitions for a journal file to be retired in several steps.

const slowFsync = 5 * time.Millisecond

// slowFsyncs is a disk on which the fsync of a segment takes slowFsync.
type slowFsyncs struct {
	began           []time.Time
	journalRemovals int
}

// startJournaled returns an auditor whose records all go through the journal of a single broker.
func (s *simulation) startJournaled(partitions int) (*auditor, *slowFsyncs) {
	s.StartAlone()
	s.openAdmin()
	n, disk := s.Nodes[0], new(slowFsyncs)
	a := s.newAuditorOf([]int32{n.ID}, partitions, map[string]string{"flush.messages": "1"})
	a.sizes = []int{500}
	s.Await("the audited topic takes records", a.produce)
	n.BeforeDiskOperation = func(k disktest.Kind, path string) {
		switch {
		case k == disktest.KindSync && strings.HasSuffix(path, ".msg"):
			disk.began = append(disk.began, time.Now())
			time.Sleep(slowFsync) // This is the latency of the disk.
		case k == disktest.KindRemove && strings.Contains(path, "/journal/"):
			disk.journalRemovals++
		}
	}
	return a, disk
}

// busyShare returns the part of the time since the first fsync that the disk has spent on them.
func (d *slowFsyncs) busyShare() float64 {
	return float64(time.Duration(len(d.began))*slowFsync) / float64(d.began[len(d.began)-1].Sub(d.began[0])+slowFsync)
}

func TestJournalFileIsRemovedOnlyAfterAllItsSegmentsAreFsynced(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		a, disk := s.startJournaled(60)
		for range 3 {
			// The pause lets the journal retire a file before it is so full that it hurries.
			for before := disk.journalRemovals; disk.journalRemovals == before; time.Sleep(100 * time.Millisecond) {
				a.produce()
			}
			s.Check(s.Nodes[0].Disk().SyncDir(s.Nodes[0].DataDir + "/journal")) // The kernel may make the removal durable at any time.
			a.audit(s.Nodes[0])
		}
	})
}

func TestJournalIsRetiredWithoutRestsWhenSpaceIsShort(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const partitions = 200
		s.Nodes[0].FixedStores = true
		a, disk := s.startJournaled(partitions)
		n := s.Nodes[0]
		defer s.produceSteadily(n.NewTopic(s.T, 1, pairs([]string{neverFsync})), 1, 20_000)()
		a.produce()
		bt.Want(s.T, "fsyncs of segments beside the journal", len(disk.began), 0)
		leaveRoom(100<<20, n) // A full journal would not fit.
		s.Await("the journal is empty", func() bool { return s.sumOf(n, "engine_journal_bytes", "") == 0 })
		if share := disk.busyShare(); len(disk.began) < partitions || share < 0.8 {
			s.T.Errorf("%d fsyncs have used %.2f of the disk's time", len(disk.began), share)
		}
	})
}

func TestCheckpointsLeaveMostOfTheDiskToProducers(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		const partitions = 200
		s.Nodes[0].FixedStores = true
		a, disk := s.startJournaled(partitions)
		defer s.produceSteadily(s.Nodes[0].NewTopic(s.T, 1, nil), 1, 20_000)()
		a.produce()
		s.Await("the segments are fsynced", func() bool { return len(disk.began) >= partitions })
		if share := disk.busyShare(); share > 0.5 {
			s.T.Errorf("%d fsyncs have used %.2f of the disk's time", len(disk.began), share)
		}
	})
}
