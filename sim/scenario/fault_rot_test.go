//go:build sim

package scenario

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/cmd/offline"
	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// rotFaults damage one node while all hosts are without power. They need an fsync of every append.
func (s *simulation) rotFaults() []fault {
	afterPowerCut := func(name string, damage func(*bt.Node)) fault {
		return s.followed(fault{name + " after a power cut of all", needsAllNodes | needsReplicas, func(n *bt.Node) func() {
			restart := s.crashAll(s.cutPower)(n)
			damage(n)
			return func() { restart(); s.repairIfRefused(n) }
		}}, s.crashAtStart())
	}
	return []fault{
		afterPowerCut("rot in the journal", s.rotJournal),
		afterPowerCut("lost journal", s.loseJournal),
		afterPowerCut("rot in fsynced tails", s.rotTails),
		afterPowerCut("rot in the index store", s.rotIndexStore),
		afterPowerCut("rot in the Raft log", s.rotRaftLog),
	}
}

// soloRotFaults need a healthy cluster, and an fsync of every append.
func (s *simulation) soloRotFaults() []fault {
	faults := []fault{
		s.followed(fault{"rot on two nodes after a power cut of all", needsAllNodes, s.rotSeveral}, s.crashAtStart()),
		s.followed(fault{"rot in every replica after a power cut of all", needsAllNodes, s.rotEveryReplica}, s.crashAtStart()),
	}
	if len(s.Nodes) == 3 {
		faults = append(faults, fault{"rot in the Raft log of a bare majority", needsAllNodes, s.rotBareMajority})
	}
	return faults
}

// rotEveryReplica damages a different record in each replica of a topic of its own.
func (s *simulation) rotEveryReplica(n *bt.Node) (end func()) {
	f := s.NewFsyncedTopic(1, compressAfter, "-1") // The records would share a chunk.
	f.Fill(20)
	restart := s.crashAll(s.cutPower)(n)
	s.rotDifferentRecords(f)
	return func() {
		restart()
		s.StartAll()
		f.WantAll(3)
	}
}

// rotBareMajority lets node 3 miss the creation of a topic, which node 2 then loses to a wrong bit. Together they must not outvote
// node 1.
func (s *simulation) rotBareMajority(*bt.Node) (end func()) {
	s.kill(s.Nodes[2])
	time.Sleep(2 * lab.BeyondSession)
	damaged, spec := s.Nodes[1], bt.NewTopicSpec(bt.FreshName("precious"), 1, nil)
	spec.ReplicationFactor = 2
	s.Nodes[0].Request(s.T, bt.CreateTopicsRequest(false, spec), 7)
	s.crashAll(func(n *bt.Node) { n.CutPower(disktest.CrashDrop) })(nil)
	path := slices.Max(filesIn(damaged, "meta", ".log"))
	if at := bytes.Index(s.contentOf(damaged, path), []byte(spec.Topic)); at >= 0 { // It may be in a table by now.
		s.flipBitAt(damaged, path, int64(at))
	}
	damaged.Spawn(s.T)
	s.Nodes[2].Spawn(s.T)
	time.Sleep(15 * time.Second)
	return func() {
		s.Nodes[0].Spawn(s.T)
		s.repairIfRefused(damaged)
		s.StartAll()
		for _, n := range s.Nodes {
			bt.Want(s.T, "error code of the topic", n.Metadata(s.T, spec.Topic).Topics[0].ErrorCode, bt.ErrNone)
		}
	}
}

// rotSeveral damages two nodes while all hosts are without power. It runs alone, since the third replica must be in sync.
func (s *simulation) rotSeveral(n *bt.Node) (end func()) {
	restart := s.crashAll(s.cutPower)(n)
	for _, victim := range []*bt.Node{n, bt.Pick(s.Others(n)...)} {
		for range 2 {
			bt.Pick(s.rotJournal, s.loseJournal, s.rotTails, s.rotIndexStore)(victim)
		}
	}
	return restart
}

// repairIfRefused follows the advice of a node that finds its cluster state damaged.
func (s *simulation) repairIfRefused(n *bt.Node) {
	s.Await("the damaged node is ready or refuses", func() bool { return n.Ready() || !n.Alive() })
	if !n.Alive() && strings.Contains(lastLine(n), "--repair") {
		s.Check(bt.RunOn(n.Host(), func() error {
			return offline.Repair(s.T.Context(), n.DataDir, n.Disk(), true, func(line string) { bt.Note("repair: %s", line) })
		}))
		n.Spawn(s.T)
	}
}

// filesIn lists the files of a folder in a node's data directories whose names contain a text.
func filesIn(n *bt.Node, folder, text string) (paths []string) {
	dirs := dirsOf(n)
	if folder == "meta" {
		dirs = []string{n.DataDir}
	}
	for _, dir := range dirs {
		names, _ := n.Disk().List(filepath.Join(dir, folder))
		for _, name := range names {
			if strings.Contains(name, text) {
				paths = append(paths, filepath.Join(dir, folder, name))
			}
		}
	}
	return paths
}

func (s *simulation) contentOf(n *bt.Node, path string) []byte {
	b, err := ondisk.ReadFile(n.Disk(), path, 64<<20)
	s.Check(err)
	return b
}

// rotFile flips a bit from a position on, but not in the zeros at the file's end. It prefers the newest bytes, whose damage looks
// most like a torn write.
func (s *simulation) rotFile(n *bt.Node, path string, from int64) {
	if end := int64(len(bytes.TrimRight(s.contentOf(n, path), "\x00"))); end > from {
		s.flipBitAt(n, path, end-1-rand.Int64N(min(end-from, bt.Pick[int64](100, 5000, end))))
	}
}

func (s *simulation) rotJournal(n *bt.Node) {
	for _, path := range filesIn(n, "journal", ".v1") {
		s.rotFile(n, path, 0)
	}
}

func (s *simulation) loseJournal(n *bt.Node) {
	for _, path := range filesIn(n, "journal", ".v1") {
		s.Check(n.Disk().Remove(path))
	}
}

// rotTails flips a bit in about half of a directory's segments that have bytes after their shard's checkpoint.
func (s *simulation) rotTails(n *bt.Node) {
	s.Check(bt.RunOn(n.Host(), func() error {
		dir := bt.Pick(dirsOf(n)...)
		records, err := indexstore.ReadRecords(filepath.Join(dir, indexstore.DirName))
		for _, path := range segmentsIn(n.Disk(), dir) {
			id, _ := ondisk.ParseShardName(filepath.Base(filepath.Dir(path)))
			number, generation, _ := ondisk.ParseSegmentName(filepath.Base(path))
			var checkpoint ondisk.CheckpointValue
			if r := records[id]; r != nil && r.Checkpoint != nil {
				checkpoint = *r.Checkpoint
			}
			switch {
			case err != nil || generation > 1 || number < checkpoint.Segment || rand.IntN(2) == 0:
			case number == checkpoint.Segment:
				s.rotFile(n, path, checkpoint.Position)
			default:
				s.rotFile(n, path, 0)
			}
		}
		return nil
	}))
}

func (s *simulation) rotIndexStore(n *bt.Node) {
	if path := indexManifestOf(n); path != "" && rand.IntN(3) == 0 {
		from := max(0, int64(len(s.contentOf(n, path)))-bt.Pick[int64](50, 50, 5000))
		for range 1 + rand.IntN(4) { // Pebble recognizes most single wrong bits, and takes several for a torn write.
			s.rotFile(n, path, from)
		}
	} else if paths := filesIn(n, indexstore.DirName, bt.Pick(".log", ".log", ".sst")); len(paths) > 0 {
		s.rotFile(n, bt.Pick(paths...), 0)
	}
}

// indexManifestOf returns the newest manifest of an index store. Pebble also keeps an older one, and a marker with the same suffix.
func indexManifestOf(n *bt.Node) (newest string) {
	for _, path := range filesIn(n, indexstore.DirName, "MANIFEST") {
		if strings.HasPrefix(filepath.Base(path), "MANIFEST") {
			newest = max(newest, path)
		}
	}
	return newest
}

func (s *simulation) rotRaftLog(n *bt.Node) {
	if paths := filesIn(n, "meta", ".log"); len(paths) > 0 {
		s.rotFile(n, slices.Max(paths), 0)
	}
}

// afterPowerCut fills a topic with 50 records for each partition, and cuts the power of all hosts.
func afterPowerCut(t *testing.T, partitions int, body func(*simulation, *lab.FsyncedTopic), configs ...string) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		f := s.NewFsyncedTopic(partitions, configs...)
		s.crashAll(s.kill)(nil) // The topic is then older than the brokers' sessions.
		s.StartAll()
		f.PreferNode1()
		f.Fill(50)
		for _, n := range s.Nodes {
			n.CutPower(disktest.CrashDrop)
		}
		body(s, f)
	})
}

// rotRecord flips a bit of a record of partition 0, in the node's journal and segments.
func (s *simulation) rotRecord(n *bt.Node, offset int) {
	for _, path := range append(filesIn(n, "journal", ".v1"), segmentsOf(n)...) {
		if at := bytes.Index(s.contentOf(n, path), []byte(lab.FsyncedValue(0, offset))); at >= 0 {
			s.flipBitAt(n, path, int64(at))
		}
	}
}

// rotDifferentRecords leaves no replica whole, but each record on two.
func (s *simulation) rotDifferentRecords(f *lab.FsyncedTopic) {
	for i, offset := range rand.Perm(f.Records)[:3] {
		s.rotRecord(s.Nodes[i], offset)
	}
}

func (s *simulation) wantLogged(n *bt.Node, text string) {
	if !strings.Contains(n.Log(), text) {
		s.T.Errorf("node %d has not logged %q", n.ID, text)
	}
}

func (s *simulation) wantStatusToSay(text string) {
	if out, _ := s.command("cluster", "status", "--broker", s.Nodes[0].Addr); !strings.Contains(out, text) {
		s.T.Errorf("the status lacks %q:\n%s", text, out)
	}
}

func TestV30BitInTheLeadersJournalLosesNoRecord(t *testing.T) {
	afterPowerCut(t, lab.FsyncedPartitions, func(s *simulation, f *lab.FsyncedTopic) {
		s.rotRecord(s.Nodes[0], bt.Pick(40, 49))
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV31LostJournalsLoseNoRecord(t *testing.T) {
	afterPowerCut(t, lab.FsyncedPartitions, func(s *simulation, f *lab.FsyncedTopic) {
		for _, n := range s.Others(bt.Pick(s.Nodes...)) {
			if len(filesIn(n, "journal", ".v1")) > 0 {
				s.loseJournal(n)
				defer s.wantLogged(n, "journal file is missing")
				defer s.wantStatusToSay("was missing")
			}
		}
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV32BitsInDifferentRecordsOfAllReplicasLoseNone(t *testing.T) {
	afterPowerCut(t, bt.Pick(1, lab.FsyncedPartitions), func(s *simulation, f *lab.FsyncedTopic) {
		s.rotDifferentRecords(f)
		s.Nodes[0].Spawn(s.T) // What lies beyond the damage must outlive a start.
		time.Sleep(time.Second)
		s.cutPower(s.Nodes[0])
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV33PartitionWaitsForEveryReplicaAfterAPowerCut(t *testing.T) {
	afterPowerCut(t, 1, func(s *simulation, f *lab.FsyncedTopic) {
		s.rotRecord(s.Nodes[0], 49)
		s.rotRecord(s.Nodes[1], 49)
		s.startWithout(s.Nodes[2], f)
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV33OperatorGivesUpAReplicaThatNeverReturns(t *testing.T) {
	afterPowerCut(t, 1, func(s *simulation, f *lab.FsyncedTopic) {
		s.rotRecord(s.Nodes[0], 20)
		s.startWithout(s.Nodes[2], f)
		_, err := s.command("topic", "elect", "--all", "--unclean", "--execute", "--broker", s.Nodes[0].Addr)
		s.Check(err)
		f.WantAll(2)
	})
}

// startWithout starts the other nodes, and checks that they elect no leader and say so.
func (s *simulation) startWithout(absent *bt.Node, f *lab.FsyncedTopic) {
	for _, n := range s.Others(absent) {
		n.Spawn(s.T)
	}
	time.Sleep(time.Minute)
	bt.Want(s.T, "leader", f.Partitions()[0].Leader, -1)
	out, err := s.command("cluster", "status", "--check", "--broker", s.Nodes[0].Addr)
	if err == nil || !strings.Contains(out, "--unclean") {
		s.T.Errorf("status: %v\n%s", err, out)
	}
}

func TestV35BitInTheRaftLogLosesNoChange(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		time.Sleep(lab.BeyondSession)
		s.rotBareMajority(nil)()
	})
}

func TestV36BitsInIndexStoresAndTailsLoseNoRecord(t *testing.T) {
	afterPowerCut(t, lab.FsyncedPartitions, func(s *simulation, f *lab.FsyncedTopic) {
		s.rotDifferentRecords(f)
		for _, n := range s.Nodes {
			s.rotIndexStore(n)
		}
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV37SegmentsThatWereSetAsideAreRemoved(t *testing.T) {
	afterPowerCut(t, 1, func(s *simulation, f *lab.FsyncedTopic) {
		for _, n := range s.Nodes { // No checkpoint shields the damage then.
			s.Check(n.Disk().RemoveAll(filepath.Join(n.DataDir, indexstore.DirName)))
		}
		s.rotDifferentRecords(f)
		s.StartAll()
		f.WantAll(3)
		time.Sleep(10 * time.Second)
		setAside := 0
		for _, n := range s.Nodes {
			setAside += strings.Count(n.Log(), "segment is set aside")
			if left := filesIn(n, filepath.Base(filepath.Dir(segmentsOfTopic(n, f.Topic.ID)[0])), ".cut"); len(left) > 0 {
				s.T.Errorf("node %d still has %v", n.ID, left)
			}
		}
		if setAside == 0 {
			s.T.Error("no segment was set aside")
		}
	}, "segment.ms", "1")
}

// The leader's damage lies below its checkpoint, and the only intact copies lie beyond the places where the others were cut.
func TestV40DamagedLeaderIsRepairedFromCutTails(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		f := s.NewFsyncedTopic(1)
		f.Fill(50)
		time.Sleep(90 * time.Second)
		for i, n := range s.Nodes {
			n.CutPower(disktest.CrashDrop)
			s.rotRecord(n, 30-10*i)
		}
		for _, n := range s.Nodes[1:] {
			s.Check(n.Disk().RemoveAll(filepath.Join(n.DataDir, indexstore.DirName)))
		}
		s.StartAll()
		f.WantAll(3)
	})
}

func TestV37CutTailOutlivesAnEvictionAndAPowerCut(t *testing.T) {
	onStore(t, func(b *bare) {
		b.Check(b.store.Registered(5))
		sh := b.newShard(oneSegment)
		for range 5 {
			sh.append(batchOf(1).durable())
		}

		third := sh.appends()[2]
		b.Check(b.node.Disk().Corrupt(third.path, third.To-1, 1))
		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("the log end after the cut", "2", sh.State().LogEnd)

		sh.append(batchOf(1).durable()) // It begins the next segment.
		sh.Follow(0)
		b.Check(sh.FollowLogStart(2))
		b.sees("the log start", "2", sh.State().LogStart)

		b.crash(disktest.CrashDrop)
		sh.reopen()
		b.sees("the end of the records beyond the damage", "5", sh.Salvage(3, -1).End)
	})
}
