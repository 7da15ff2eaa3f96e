//go:build sim

package scenario

import (
	"path/filepath"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// withOnlyCopyInACutTail cuts the power of all hosts before a checkpoint covers any of 20 records. Record 11 is then intact only on
// node 1. The script damages an earlier record there, so that recovery cuts that log before it. No record may be lost.
func withOnlyCopyInACutTail(t *testing.T, script func(s *simulation, holder *bt.Node, appends []storedAppend)) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set(retentionCheck, "500")
		for _, n := range s.Nodes {
			n.FixedStores = true
		}
		s.StartAll()
		f := s.NewFsyncedTopic(1)
		f.Fill(20)
		for _, n := range s.Nodes {
			n.CutPower(disktest.CrashDrop)
		}

		holder := s.Nodes[0]
		for _, n := range s.Others(holder) {
			s.rotRecord(n, 11)
		}
		script(s, holder, appendsOf(holder, model.ShardID{Topic: f.Topic.ID}))
		s.StartAll()
		f.WantAll(3)
		s.wantLogged(holder, "cut=true")
	})
}

// Damage in the first record leaves an empty segment, which retention deletes before the node has learned of its partitions.
func TestV42CutTailOutlivesRetentionWhileItsNodeWaitsForOthers(t *testing.T) {
	withOnlyCopyInACutTail(t, func(s *simulation, holder *bt.Node, _ []storedAppend) {
		s.rotRecord(holder, 0)
		holder.Spawn(s.T)
		time.Sleep(lab.BeyondSession)
		s.wantLogged(holder, "segment deleted")
	})
}

// Where record 6 was, the disk shows bytes that it also has further on, with a header whose length reaches into record 7.
func TestV42StaleSectorHidesNoRecordOfACutTail(t *testing.T) {
	withOnlyCopyInACutTail(t, func(s *simulation, holder *bt.Node, appends []storedAppend) {
		hole, later := appends[6], appends[12]
		stale := make([]byte, hole.To-hole.From)
		copy(stale[16:], s.contentOf(holder, later.path)[later.From:])

		file, err := holder.Disk().Open(hole.path)
		s.Check(err)
		_, err = file.WriteAt(stale, hole.From)
		s.Check(err)
		s.Check(file.Close())
	})
}

// Until the nodes have registered, the cluster state has all of them in the ISR.
func TestV42CutTailOutlivesASlowRegistration(t *testing.T) {
	withOnlyCopyInACutTail(t, func(s *simulation, holder *bt.Node, _ []storedAppend) {
		s.rotRecord(holder, 6)
		for _, n := range s.Nodes {
			n.BeforeDiskOperation = func(kind disktest.Kind, path string) {
				if kind == disktest.KindCreate && filepath.Base(path) == ondisk.EvidenceName+".new" {
					time.Sleep(2 * time.Second)
				}
			}
		}
	})
}
