//go:build sim

package scenario

import (
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func (s *simulation) takeBackups() {
	s.backups = map[*bt.Node]*disktest.Disk{}
	for _, n := range s.Nodes {
		s.backups[n] = n.Disk().Crash(disktest.CrashKeep)
	}
}

func (s *simulation) diskFaults() []fault {
	whileDown := func(name string, damage func(*bt.Node)) fault {
		return s.followed(fault{name, needsNode | needsReplicas, func(n *bt.Node) func() {
			n.End()
			damage(n)
			return func() { n.Spawn(s.T) }
		}}, s.crashAtStart())
	}
	return []fault{
		whileDown("wipe", func(n *bt.Node) { n.Wipe(s.T) }),
		whileDown("lost meta directory", s.removeState),
		whileDown("lost meta volume", s.loseStateVolume),
		whileDown("repaired state", s.repairState),
		whileDown("flipped bit", s.flipBit),
		{"bad sector", needsNode | needsReplicas, s.breakSector},
		{"rot", needsNode | needsReplicas, s.rot},
		whileDown(lab.OldCopy, s.putBackOldCopy),
		{"failed disk", needsNode | needsReplicas, s.failDisk},
		{"failed writeback", needsNode | needsReplicas, s.failWriteback},
		{"full disk", needsNode, func(n *bt.Node) func() {
			n.Disk().SetCapacity(n.Disk().Used() + 1 + rand.Int64N(4096))
			return func() { n.Disk().SetCapacity(0) }
		}},
		{"old snapshot", needsAllNodes | needsReplicas, s.restoreSnapshot},
		{"hung disk", needsNode, func(n *bt.Node) func() { return hang(n, "") }},
		{"hung data disk", needsNode, func(n *bt.Node) func() { return delayData(n, time.Hour) }},
		{"slow disk", 0, func(n *bt.Node) func() {
			n.SlowDisk = bt.Pick[time.Duration](20, 300, 2000) * time.Millisecond
			return func() { n.SlowDisk = 0 }
		}},
		{"cold pages", 0, func(n *bt.Node) func() {
			for _, path := range segmentsOf(n) {
				_ = n.Disk().Evict(path) // The file may be gone already.
			}
			return func() {}
		}},
	}
}

// hang blocks a node's changes to the files whose path contains a text.
func hang(n *bt.Node, text string) (release func()) {
	released := make(chan struct{})
	n.BeforeDiskOperation = func(_ disktest.Kind, path string) {
		if strings.Contains(path, text) && path != volumeStat {
			<-released
		}
	}
	return func() { close(released) }
}

// restoreSnapshot restarts a node on an old copy with its cluster state. The operator moves that away if the node asks for it, or
// if another fault has come meanwhile: a voter that has forgotten its votes is safe only while the others hear each other.
func (s *simulation) restoreSnapshot(n *bt.Node) (end func()) {
	s.awaitInSync()
	alone, begun := s.begun-s.ended == 1, s.begun
	s.kill(n)
	n.SetDisk(s.backups[n].Crash(disktest.CrashKeep))
	return func() {
		if s.truce = alone && s.begun == begun; !s.truce {
			s.removeState(n)
		}
		defer func() { s.truce = false }()
		n.Spawn(s.T)
		s.followAdvice(n)
	}
}

// followAdvice moves the cluster state of a restored node away, if the node asks for that.
func (s *simulation) followAdvice(n *bt.Node) {
	s.Await("the restored node is ready or refuses", func() bool { return n.Ready() || !n.Alive() })
	if !n.Alive() && lab.AdviceToRejoin.MatchString(lastLine(n)) {
		s.removeState(n)
		n.Spawn(s.T)
	}
}

func (s *simulation) removeState(n *bt.Node) {
	s.Check(n.Disk().RemoveAll(filepath.Join(n.DataDir, "meta")))
	s.Check(n.Disk().SyncDir(n.DataDir))
}

// loseStateVolume empties a node's metadata.log.dir or, if it has none, removes its cluster state.
func (s *simulation) loseStateVolume(n *bt.Node) {
	if slices.Contains(dirsOf(n), n.DataDir) {
		s.removeState(n)
		return
	}
	s.Check(n.Disk().RemoveAll(n.DataDir))
	s.Check(n.Disk().MkdirAll(n.DataDir))
	s.Check(n.Disk().SyncDir(filepath.Dir(n.DataDir)))
}

// putBackOldCopy restores a node without its cluster state, as the manual describes.
func (s *simulation) putBackOldCopy(n *bt.Node) {
	n.SetDisk(s.backups[n].Crash(disktest.CrashKeep))
	s.removeState(n)
}

// failDisk makes writes or fsyncs fail. The operator then reboots the host, and what was not durable is gone.
func (s *simulation) failDisk(n *bt.Node) (end func()) {
	return s.failOperations(n, bt.Pick(disktest.KindWrite, disktest.KindSync))
}

// failWriteback loses dirty pages, and tells only the one who waits for them.
func (s *simulation) failWriteback(n *bt.Node) (end func()) {
	return s.failOperations(n, disktest.KindWriteBack)
}

func (s *simulation) failOperations(n *bt.Node, kind disktest.Kind) (end func()) {
	n.Disk().Inject(disktest.Fault{Kind: kind, After: rand.Int64N(10), Times: bt.Pick[int64](1, -1)})
	return func() {
		s.cutPower(n)
		n.Spawn(s.T)
	}
}

// flipBit damages a segment. No other node may lose data until the scrubber has been there.
func (s *simulation) flipBit(n *bt.Node) {
	paths := segmentsOf(n)
	if len(paths) == 0 {
		return
	}
	path := bt.Pick(paths...)
	size, err := n.Disk().Size(path)
	s.Check(err)
	if at := rand.Int64N(size); !s.isOnlyCopy(n, path, at, at+1) {
		s.unscrubbed = true
		s.flipBitAt(n, path, at)
	}
}

// breakSector makes a page of a running node's segment unreadable. It is one that no append will touch.
func (s *simulation) breakSector(n *bt.Node) (end func()) {
	const page = 4096
	paths := slices.DeleteFunc(segmentsOf(n), func(path string) bool { size, _ := n.Disk().Size(path); return size < page })
	if len(paths) > 0 {
		path := bt.Pick(paths...)
		size, err := n.Disk().Size(path)
		s.Check(err)
		at := rand.Int64N(size/page) * page
		if s.isOnlyCopy(n, path, at, at+page) {
			return func() {}
		}
		bt.Note("page at %d in %s", at, path)
		s.unscrubbed = true
		s.complaints.Unreadable(n.ID, path)
		s.Check(n.Disk().BreakSector(path, at))
	}
	return func() {}
}

func (s *simulation) flipBitAt(n *bt.Node, path string, at int64) {
	f, err := n.Disk().PebbleFS().OpenReadWrite(path, "")
	s.Check(err)
	defer f.Close()
	b := make([]byte, 1)
	bt.Note("byte %d in %s", at, path)
	s.complaints.Damage(n.ID, path)
	_, err = f.ReadAt(b, at)
	s.Check(err)
	b[0] ^= 1 << rand.IntN(8)
	_, err = f.WriteAt(b, at)
	s.Check(err)
}

// segmentsOf lists the segments of a node that are not empty.
func segmentsOf(n *bt.Node) []string { return segmentsOn(n.Disk(), dirsOf(n)...) }

func segmentsOn(disk *disktest.Disk, dirs ...string) (paths []string) {
	for _, dir := range dirs {
		paths = append(paths, segmentsIn(disk, dir)...)
	}
	return paths
}

func segmentsIn(disk *disktest.Disk, dir string) (paths []string) {
	shards, _ := disk.List(dir)
	for _, shard := range shards {
		names, _ := disk.List(filepath.Join(dir, shard))
		for _, name := range names {
			path := filepath.Join(dir, shard, name)
			if size, _ := disk.Size(path); size > 0 && strings.HasSuffix(name, ".msg") && filepath.Ext(shard) == "" {
				paths = append(paths, path)
			}
		}
	}
	return paths
}
