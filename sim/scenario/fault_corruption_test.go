//go:build sim

package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/indexstore"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/node/datadir"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

const pageBytes = 4096

// corruptionFaults corrupt the topics of the workload, while other faults go on.
func (s *simulation) corruptionFaults() []fault {
	return []fault{
		{"rot behind the page cache", needsNode | needsReplicas, func(n *bt.Node) func() {
			path, evicted := s.rotOnDevice(n), rand.IntN(2) == 0
			return func() {
				if evicted {
					_ = n.Disk().Evict(path) // The file may be gone already.
				}
			}
		}},
		s.followed(fault{"rot and a lost index store", needsNode | needsReplicas, func(n *bt.Node) func() {
			n.End()
			s.flipBit(n)
			s.loseIndexStore(n)
			return func() { n.Spawn(s.T) }
		}}, s.crashAtStart()),
		{"rot and a power cut at its repair", needsNode | needsReplicas, func(n *bt.Node) func() {
			path := s.rotOnDevice(n)
			_ = n.Disk().Evict(path) // No place may have been found.
			return s.cutPowerAtRepair(n, path)
		}},
	}
}

// rotOnDevice flips a bit that is durable, and leaves the page cache as it is. It returns the segment, or "" if it finds no place.
func (s *simulation) rotOnDevice(n *bt.Node) (path string) {
	paths := segmentsOf(n)
	for _, path := range shuffled(paths)[:min(len(paths), 5)] {
		file := n.Disk().OnDevice(path)
		// The header of an empty segment would pass for repaired at once, and then cost the records that are appended later.
		if len(bytes.TrimRight(file, "\x00")) <= ondisk.SegmentHeaderSize {
			continue
		}
		at := rand.Int64N(int64(len(file)))
		if !s.isOnlyCopy(n, path, at, at+1) && s.corruptByte(n, path, at, 1<<rand.IntN(8)) {
			s.unscrubbed = true
			return path
		}
	}
	return ""
}

// corruptByte reports false for a byte that is not durable.
func (s *simulation) corruptByte(n *bt.Node, path string, at int64, mask byte) bool {
	if n.Disk().Corrupt(path, at, mask) != nil {
		return false
	}
	bt.Note("byte %d on the device in %s", at, path)
	s.complaints.Damage(n.ID, path)
	return true
}

func (s *simulation) loseIndexStore(n *bt.Node) {
	for _, dir := range dirsOf(n) {
		s.complaints.Damage(n.ID, filepath.Join(dir, indexstore.DirName, "MANIFEST"))
		s.Check(errors.Join(n.Disk().RemoveAll(filepath.Join(dir, indexstore.DirName)), n.Disk().SyncDir(dir)))
	}
}

// cutPowerAtRepair cuts a node's power a few disk operations after it has overwritten or replaced a segment whose path contains a text.
func (s *simulation) cutPowerAtRepair(n *bt.Node, text string) (restart func()) {
	usual, repaired := n.AfterDisplacing, make(chan struct{}, 1)
	defer func() { n.AfterDisplacing = usual }()
	n.AfterDisplacing = func(path string, before []byte) {
		if usual(path, before); strings.Contains(path, text) && len(repaired) == 0 {
			repaired <- struct{}{}
		}
	}
	select {
	case <-repaired:
		s.run.Counts["power cuts at a repair"]++
	case <-time.After(12 * time.Second): // The scrubber has mostly been there by then.
	}
	return s.crashWhen(s.cutPower, n, func(event func()) {
		n.BeforeDiskOperation = func(disktest.Kind, string) { event() }
	})
}

// repairFaults let the corruption of a specimen meet something else that reads or deletes its files. Each record keeps an intact copy.
func (s *simulation) repairFaults() []fault {
	if s.Unreplicated {
		return nil
	}
	meeting := func(name string, replicas int, meet func(*specimen)) fault {
		return fault{name, needsAllNodes, func(n *bt.Node) func() {
			p := s.newSpecimen(n, replicas)
			stopReading := func() {}
			if rand.IntN(3) > 0 {
				stopReading = p.startReading()
			}
			meet(p)
			return func() {
				s.start()
				s.electIfUnreadable(p.Topic)
				s.awaitInSync()
				stopReading()
				p.verify()
			}
		}}
	}
	return []fault{
		meeting("corruption of running replicas", bt.Pick(2, 3), (*specimen).corruptWhileRunning),
		meeting("corruption of every replica at a start", bt.Pick(2, 3, 3), (*specimen).corruptAllAtStart),
		meeting("corruption and an index rebuild", bt.Pick(2, 3), (*specimen).corruptAndRebuild),
		meeting("corruption and a change of replicas", 1+rand.IntN(min(3, len(s.Nodes)-1)), (*specimen).corruptAndReassign),
		meeting("segments that cannot be opened", bt.Pick(1, 2, 3, 3), (*specimen).denyAccess),
		meeting("segments that cannot be opened hold a damaged marker's copies", bt.Pick(2, 3), (*specimen).strandMarker),
	}
}

// electIfUnreadable waits until a topic's only partition is in sync. A bad sector can quarantine the replica that was in sync last, and
// the controller cannot know that the others have all its records. The operator elects one, but only once the log asks for that.
func (s *simulation) electIfUnreadable(topic bt.Topic) {
	advice := fmt.Sprintf(`topic=%s partition=0 reason="the last in-sync replicas cannot read their logs`, topic.Name)
	advises := func(n *bt.Node) bool { return strings.Contains(n.Log(), advice) }
	s.Await(topic.Name+" is in sync", func() bool {
		state := s.describe(topic.Name).Partitions[0]
		if state.Leader < 0 && slices.ContainsFunc(s.Nodes, advises) {
			s.ask(bt.Pick(s.Nodes...), &kmsg.ElectLeadersRequest{ElectionType: 1, TimeoutMillis: 5000,
				Topics: []kmsg.ElectLeadersRequestTopic{{Topic: topic.Name, Partitions: []int32{0}}}})
			s.run.Counts["unclean elections past an unreadable log"]++
		}
		return bt.InSync(state)
	})
}

// injectCorruption gives half of the seeds one of the repairFaults. The workloads have ended, so its waits cost little.
func (s *simulation) injectCorruption() {
	faults := s.chosen(s.repairFaults())
	if len(faults) == 0 || rand.IntN(2) == 0 && len(s.run.Faults) > 0 {
		return
	}
	s.phase("corruption")
	s.Set(cleanerBackoff, "500")
	for _, n := range s.Nodes { // As `cluster recover` advises. A repair may have to wait for another replica's compaction.
		for _, dir := range append(dirsOf(n), n.DataDir) { // The last may be a metadata.log.dir.
			_ = n.Disk().Remove(filepath.Join(dir, datadir.HoldName))
		}
	}
	s.reserve(needsAllNodes, nil)
	defer s.release(needsAllNodes, nil)
	s.begin(bt.Pick(faults...), s.victim())()
	s.noteHealed()
}

// corruptRecords flips a bit, zeroes a sector or breaks a page, in a place that the other replicas have intact.
func (p *specimen) corruptRecords(n *bt.Node) {
	for _, path := range shuffled(segmentsOfTopic(n, p.Topic.ID)) {
		content, size := slices.Clone(n.Disk().OnDevice(path)), bt.Pick[int64](1, 1, 1, disktest.SectorBytes, pageBytes)
		from := rand.Int64N(int64(len(content))) / size * size
		to := min(from+size, int64(len(content)))
		if size == pageBytes && to-from < size || !p.claim(n, path, from, to) { // An append would replace a bad sector at the end.
			continue
		}
		switch size {
		case 1:
			p.s.corruptByte(n, path, from, 1<<rand.IntN(8))
		case pageBytes:
			bt.Note("page at %d in %s", from, path)
			p.s.complaints.Unreadable(n.ID, path)
			p.Check(n.Disk().BreakSector(path, from))
		default:
			bt.Note("sector at %d in %s", from, path)
			p.s.complaints.Damage(n.ID, path)
			for at := from; at < to; at++ {
				_ = n.Disk().Corrupt(path, at, content[at]) // A page that is dirty stays intact.
			}
		}
		if rand.IntN(3) > 0 {
			p.Check(n.Disk().Evict(path))
		}
		return
	}
}

// loseSegment removes or empties a sealed segment of a node that is down, if the other replicas have its records intact.
func (p *specimen) loseSegment(n *bt.Node) {
	for _, path := range shuffled(p.sealedSegments(n)) {
		if !p.claim(n, path, 0, 1<<40) {
			continue
		}
		p.s.removeSegment(n, path)
		if rand.IntN(3) == 0 {
			empty, err := n.Disk().Create(path)
			p.Check(err)
			p.Check(empty.Close())
		}
		p.Check(n.Disk().SyncDir(filepath.Dir(path)))
		return
	}
}

func (s *simulation) removeSegment(n *bt.Node, path string) {
	bt.Note("all of %s", path)
	s.complaints.Removal(n.ID, path)
	s.Check(n.Disk().Remove(path))
}

// maybeCompact lets the compaction of some specimens begin before their corruption, or during its repair.
func (p *specimen) maybeCompact() {
	if !p.compacted && rand.IntN(4) == 0 {
		p.compact()
		time.Sleep(rand.N(time.Second))
	}
}

// maybeCutPower follows the repair of one replica with a power cut.
func (p *specimen) maybeCutPower(n *bt.Node) {
	if rand.IntN(2) == 0 {
		p.s.cutPowerAtRepair(n, p.shard().String())()
	}
}

func (p *specimen) stop(nodes []*bt.Node) {
	for _, n := range nodes {
		bt.Pick(n.Stop, n.Stop, n.Kill)(p.T)
	}
}

func (p *specimen) spawn(nodes []*bt.Node) {
	for _, n := range shuffled(nodes) {
		time.Sleep(rand.N(time.Second))
		n.Spawn(p.T)
	}
}

func (p *specimen) corruptWhileRunning() {
	p.maybeCompact()
	for range 2 + rand.IntN(4) {
		p.corruptRecords(bt.Pick(p.replicas...))
	}
	p.maybeCompact()
	p.maybeCutPower(bt.Pick(p.replicas...))
}

func (p *specimen) corruptAllAtStart() {
	p.maybeCompact()
	p.stop(p.replicas)
	for _, n := range p.replicas {
		bt.Pick(p.loseSegment, p.loseSegment, p.corruptRecords)(n)
	}
	p.spawn(p.replicas)
	p.maybeCutPower(bt.Pick(p.replicas...))
}

func (p *specimen) corruptAndRebuild() {
	p.maybeCompact()
	victims := shuffled(p.replicas)[:1+rand.IntN(len(p.replicas)-1)]
	p.stop(victims)
	for _, n := range victims {
		for range 1 + rand.IntN(2) {
			bt.Pick(p.loseSegment, p.corruptRecords, p.corruptRecords)(n)
		}
		p.s.loseIndexStore(n)
	}
	p.spawn(victims)
	p.maybeCutPower(victims[0])
}

// corruptAndReassign replaces a replica while the leader cannot read some records. That replica is down, unless it is the only one.
func (p *specimen) corruptAndReassign() {
	leader, replaced := p.replicas[0], p.replicas[len(p.replicas)-1]
	if rand.IntN(2) == 0 { // Its cache would have the records.
		p.restart(leader)
	}
	p.maybeCompact()
	if replaced != leader {
		p.stop([]*bt.Node{replaced})
	}
	putRight := func() {}
	if replaced == leader || rand.IntN(3) == 0 {
		putRight = p.refuse(leader, bt.Pick(segmentsOfTopic(leader, p.Topic.ID)...), syscall.EIO, disktest.KindRead, disktest.KindTouch)
	} else {
		p.corruptRecords(leader)
	}
	p.replicas[len(p.replicas)-1] = bt.Pick(p.Others(p.replicas...)...)
	moved := []*checker.Workload{{Topic: p.Topic, Replicas: [][]int32{idsOf(p.replicas)}}}
	p.Await("the reassignment is accepted", func() bool {
		resp, _ := p.s.ask(leader, checker.Reassignment(moved, slices.Clone)).(*kmsg.AlterPartitionAssignmentsResponse)
		return resp != nil && lab.Reassigned(resp)
	})
	p.readWhileDamaged(bt.Pick(time.Second, 10*time.Second, 30*time.Second, 30*time.Second))
	putRight()
	p.s.start()
	p.maybeCutPower(bt.Pick(p.replicas...))
	p.s.start()
	leader.AwaitPartition(p.T, p.Topic, 0, func(state bt.Partition) bool { return slices.Equal(state.Replicas, idsOf(p.replicas)) })
}

// denyAccess gives one segment of each replica to another user, as a careless restore does, until the operator puts that right.
func (p *specimen) denyAccess() {
	offset := rand.Int64N(p.end)
	var undo []func()
	for _, n := range p.replicas {
		n.Stop(p.T)
	}
	for _, n := range p.replicas {
		all := appendsOf(n, p.shard())
		if i := slices.IndexFunc(all, func(a storedAppend) bool { return a.End > offset }); i >= 0 && slices.Contains(p.sealedSegments(n), all[i].path) {
			undo = append(undo, p.refuse(n, all[i].path, syscall.EACCES, disktest.KindOpen))
		}
	}
	p.spawn(p.replicas)
	p.s.start()
	if rand.IntN(4) > 0 {
		p.compact()
	}
	p.readWhileDamaged(bt.Pick(3*time.Second, 10*time.Second, 30*time.Second))
	for _, putRight := range shuffled(undo) {
		putRight()
		time.Sleep(rand.N(3 * time.Second))
	}
}

// strandMarker damages a transaction's marker on one replica, which mostly loses its index store too. For a while the other
// replicas cannot supply it.
func (p *specimen) strandMarker() {
	for _, n := range p.replicas {
		n.Stop(p.T)
	}
	victim := bt.Pick(p.replicas...)
	onlyHere := func(a storedAppend) bool { return p.s.isOnlyCopy(victim, a.path, a.From, a.To) }
	markers := slices.DeleteFunc(p.sealedMarkers(victim), onlyHere) // A coordinator that takes over during a stop writes them again.
	if len(markers) == 0 {
		return
	}

	marker := bt.Pick(markers...)
	// Without its index store, the victim would not know of such an epoch, and could not use a copy that was set aside meanwhile.
	hidesEpoch := sharesBytesWithWholeEpoch(appendsOf(victim, p.shard()), marker)
	p.s.corruptByte(victim, marker.path, marker.From+rand.Int64N(marker.To-marker.From), 1<<rand.IntN(8))
	p.Check(victim.Disk().Evict(marker.path))
	if rand.IntN(4) > 0 && !hidesEpoch {
		p.s.loseIndexStore(victim)
	}
	for _, n := range p.replicas {
		for _, a := range p.sealedMarkers(n) {
			if n != victim && a.Base == marker.Base {
				putRight := p.refuse(n, a.path, syscall.EACCES, disktest.KindOpen)
				defer putRight()
			}
		}
	}

	p.spawn(p.replicas)
	p.s.start()
	p.maybeCompact()
	p.readWhileDamaged(bt.Pick(3*time.Second, 10*time.Second))
}

// sharesBytesWithWholeEpoch reports whether a wrong bit in one of a log's appends would destroy all appends of a leader epoch.
func sharesBytesWithWholeEpoch(log []storedAppend, hit storedAppend) bool {
	survives := map[int32]bool{}
	for _, a := range log {
		epoch := a.Header.LeaderEpoch
		survives[epoch] = survives[epoch] || a.path != hit.path || a.From != hit.From
	}
	return slices.ContainsFunc(log, func(a storedAppend) bool { return !survives[a.Header.LeaderEpoch] })
}

func (p *specimen) sealedMarkers(n *bt.Node) []storedAppend {
	sealed := p.sealedSegments(n)
	return slices.DeleteFunc(appendsOf(n, p.shard()), func(a storedAppend) bool {
		return a.Header.Kind != model.KindControl || !slices.Contains(sealed, a.path)
	})
}

// refuse makes some operations on a segment fail, although its bytes are intact.
func (p *specimen) refuse(n *bt.Node, path string, err error, kinds ...disktest.Kind) (putRight func()) {
	bt.Note("%v for %s", err, path)
	p.s.complaints.Unreadable(n.ID, path)
	p.Check(n.Disk().Evict(path))
	var undo []func()
	for _, kind := range kinds {
		undo = append(undo, n.Disk().Inject(disktest.Fault{Kind: kind, Path: path, Times: -1, Err: err}))
	}
	return func() {
		for _, remove := range undo {
			remove()
		}
	}
}
