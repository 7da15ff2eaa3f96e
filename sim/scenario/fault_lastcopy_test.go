//go:build sim

package scenario

import (
	"context"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/setaside"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// The faults of this file leave a record with a last copy that a broker could easily give up: in a cut tail, or on a disk while the
// object store has lost its own. Their follow-ups make a node forget why it keeps that copy. Each brings a topic on the first three nodes.

// injectLastCopyFault gives all seeds of tiering one of these faults, and half of the others that can have one. The workloads have
// ended, so its waits cost little.
func (s *simulation) injectLastCopyFault() {
	var faults []fault
	if s.durable && !s.Unreplicated {
		cutTail := fault{"last copy in a cut tail after a power cut of all", needsAllNodes, s.leaveInCutTail}
		faults = append(faults, s.followed(cutTail, s.crashAtStart(), s.crashAtSalvage(), s.crashAtDiscard()))
	}
	tiering := s.run.Workload == "tiering"
	if tiering {
		faults = append(faults,
			s.followed(fault{"store is emptied", needsAllNodes, s.emptyStore}, s.outagesWithRestart()...),
			s.followed(fault{"store corrupts an object that one replica reads", needsAllNodes, s.showBadObject}, s.outagesWithRestart()...))
	}
	faults = s.chosen(faults)
	if len(faults) == 0 || (!tiering && len(s.run.Faults) > 0 && rand.IntN(2) == 0) {
		return
	}

	s.phase("a last copy")
	s.reserve(needsAllNodes, nil)
	defer s.release(needsAllNodes, nil)
	s.begin(bt.Pick(faults...), bt.Pick(s.Nodes[:min(3, len(s.Nodes))]...))()
	s.heal()
}

// leaveInCutTail cuts the power of all hosts, and damages a record in all replicas but the holder's. There it damages an earlier one.
func (s *simulation) leaveInCutTail(holder *bt.Node) (end func()) {
	const records = 20
	// The tail is whole files, or the end of one. Compression would put a checkpoint behind it.
	f := s.NewFsyncedTopic(1, "segment.ms", bt.Pick("1", "1", "3600000"), compressAfter, "-1")
	f.Fill(records)
	restart := s.crashAll(s.cutPower)(holder)

	last := 1 + rand.IntN(records-1)
	s.rotRecord(holder, bt.Pick(0, rand.IntN(last), rand.IntN(last)))
	for _, n := range s.Others(holder) {
		s.rotRecord(n, last)
	}
	return func() {
		restart()
		s.StartAll()
		f.WantAll(3)
	}
}

// crashAtSalvage starts all nodes, and crashes one that completes its log from a cut tail or copies the result.
func (s *simulation) crashAtSalvage() followUp {
	return followUp{"then a crash while a log is completed", func(*bt.Node) {
		n := bt.Pick(s.Nodes[:3]...)
		s.crashAfterStartOfAll(n, func(k disktest.Kind, path string) bool {
			return k == disktest.KindWrite && strings.HasSuffix(path, ondisk.SegmentSuffix)
		})
	}}
}

// crashAtDiscard starts all nodes, and crashes one as it removes the files that its recovery has set aside.
func (s *simulation) crashAtDiscard() followUp {
	return followUp{"then a crash while cut files are discarded", func(n *bt.Node) {
		s.crashAfterStartOfAll(n, func(k disktest.Kind, path string) bool {
			return k == disktest.KindRemove && strings.HasSuffix(path, setaside.CutSuffix)
		})
	}}
}

func (s *simulation) crashAfterStartOfAll(n *bt.Node, step func(disktest.Kind, string) bool) {
	for _, n := range s.Nodes {
		n.Spawn(s.T)
	}
	s.crashAfterStep(n, 8*time.Second, step)
}

// emptyStore lets the store answer as if it had lost its bucket, until every node has heard that. No replica may evict then.
func (s *simulation) emptyStore(*bt.Node) (end func()) {
	u := s.newUploaded(2)
	time.Sleep(receiptsSavedWithin)
	s.bucket.SetFault(objstoretest.NoBucket())
	time.Sleep(10 * time.Second)

	return func() {
		s.wantKeptOnFillingDisks(u, 0, s.Nodes[:min(3, len(s.Nodes))]...)
		s.bucket.SetFault()
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
	}
}

// receiptsSavedWithin is how long the replicas of a healthy cluster take to copy and save a few receipts.
const receiptsSavedWithin = 3 * time.Second

// showBadObject corrupts an object that cannot be uploaded again, and fills one replica's disk until it has noticed. That replica must
// keep the record, although its peers still have receipts for it.
func (s *simulation) showBadObject(finder *bt.Node) (end func()) {
	u := s.newUploaded(3)
	u.SetConfig("remote.log.copy.disable", "true")
	time.Sleep(receiptsSavedWithin)

	offset := rand.IntN(len(u.values))
	name := u.objects()[offset].Name
	var saved []byte
	s.corrupt(name, func(object []byte) []byte {
		saved = slices.Clone(object)
		return corruptions()[bt.Pick("records", "footer", "cut", "missing")](object)
	})

	leaveRoom(1<<20, finder)
	found := regexp.MustCompile(`an object is missing or corrupt.* topic=` + u.Topic.Name + ` `)
	s.Await("the replica finds the bad object", func() bool { return found.MatchString(finder.Log()) })
	finder.Disk().SetCapacity(0)
	time.Sleep(receiptsSavedWithin)

	return func() {
		s.wantKeptOnFillingDisks(u, int64(offset), finder)
		s.Check(objstore.PutBytes(context.Background(), s.bucket.Store, name, saved))
		s.bucket.SetFault()
		s.Await("uploads are enabled", func() bool { return s.configure(u.Topic, "remote.log.copy.disable=false") })
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
	}
}

// outagesWithRestart silence the store until the fault ends. The node restarts before that or after, and so loses what it knew of the store.
func (s *simulation) outagesWithRestart() []followUp {
	silence := func() { s.bucket.SetFault(objstoretest.Down()) }
	restart := func(n *bt.Node) {
		bt.Pick(s.kill, func(n *bt.Node) { n.Stop(s.T) })(n)
		s.start()
		s.awaitInSync()
	}
	return []followUp{
		{"then a restart and an outage", func(n *bt.Node) { restart(n); silence() }},
		{"then an outage and a restart", func(n *bt.Node) { silence(); restart(n) }},
	}
}

// wantKeptOnFillingDisks lets all disks fill up for longer than it takes to notice an outage. The keepers must not evict an offset.
func (s *simulation) wantKeptOnFillingDisks(u *uploaded, offset int64, keepers ...*bt.Node) {
	leaveRoom(1<<20, s.Nodes...)
	time.Sleep(10 * time.Second)
	for _, n := range keepers {
		kept := slices.ContainsFunc(appendsOf(n, model.ShardID{Topic: u.Topic.ID}), func(a storedAppend) bool { return a.Base == offset })
		if !kept {
			s.T.Fatalf("node %d has evicted offset %d of %s, which the store has lost", n.ID, offset, u.Topic.Name)
		}
	}

	for _, n := range s.Nodes {
		n.Disk().SetCapacity(0)
	}
}
