package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// hasty is the setting that deletes garbage at once. A topic with the evicting configs keeps no local copy of uploaded records.
const hasty = "millrace.tier.delete.delay.ms=0"

var evicting = tiered("local.retention.bytes=0")

const olderCopy = "its cluster state is an older copy"

// copyData returns a new directory for site.start with a copy of a data directory.
func copyData(t *testing.T, dataDir string) string {
	t.Helper()
	dir := t.TempDir()
	bt.Want(t, "copy", os.CopyFS(filepath.Join(dir, "data"), os.DirFS(dataDir)), nil)
	return dir
}

// putBack replaces a data directory by what copyData has saved.
func putBack(t *testing.T, saved, dataDir string) {
	t.Helper()
	bt.Want(t, "remove", os.RemoveAll(dataDir), nil)
	bt.Want(t, "put back", os.CopyFS(dataDir, os.DirFS(filepath.Join(saved, "data"))), nil)
}

// uploadEach produces a range, and waits for the upload of each hundred, so that each is an object.
func uploadEach(t *testing.T, b *bt.Broker, topic bt.Topic, from, to int64) {
	t.Helper()
	c := bt.Dial(t, b.Addr)
	bt.Eventually(t, "the topic is served", func() bool { return c.ListOffset(topic, 0, -1).ErrorCode == 0 })
	for ; from < to; from += 100 {
		produce(c, topic, from, from+100)
		bt.Eventually(t, "the upload", func() bool { return c.ListOffsetV(11, topic, 0, firstPending).Offset == from+100 })
	}
}

// calmSite returns a site whose store loses no replies, so it holds no objects left by failed uploads.
func calmSite(t *testing.T) *site {
	s := newSite(t, objstoretest.NewS3)
	s.bucket.Calm()
	return s
}

func (s *site) wantObjects(had []objstore.Object) {
	s.Helper()
	for _, o := range had {
		bt.Want(s.T, "copies of "+o.Name, len(s.bucket.Objects(s, o.Name)), 1)
	}
}

// forbidWrites fails the test at any PUT or DELETE, until the next SetFault.
func (s *site) forbidWrites() {
	s.awaitBackup("exit 0") // lets a request that a stop interrupted reach the proxy
	s.bucket.SetFault(objstoretest.Only(objstoretest.When(func(r objstore.Request) bool {
		s.Errorf("an old copy sent %s %s", r.Op, r.Name)
		return true
	}, objstoretest.Down()), objstore.OpPut, objstore.OpDelete))
}

func recoverDir(t *testing.T, dataDir string) {
	t.Helper()
	want(t, millrace(t, "cluster", "recover", "--data-dir", dataDir, "--dry-run=false"), "exit 0")
}

func TestO37OldCopyAdoptsTheStoreAndWritesOnlyAfterRecovery(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, evicting)
	uploadEach(t, b, topic, 0, 100)
	b.Stop(t)
	saved := copyData(t, b.DataDir)
	b.Restart(t)
	uploadEach(t, b, topic, 100, 600)
	b.Stop(t)
	objects := s.bucket.Objects(t, "/topics/")

	putBack(t, saved, b.DataDir)
	s.forbidWrites()
	b.Restart(t)
	await(t, b.Log, olderCopy+".*cluster recover")
	await(t, ask(t, b, "cluster", "status"), olderCopy)
	want(t, b.Metrics(t), "store_fenced 1")
	wantLines(t, bt.Dial(t, b.Addr), topic, 600)
	produce(bt.Dial(t, b.Addr), topic, 600, 700)
	// Raise the copy's version above the original's. By now both have the same uploads.
	for range 30 {
		b.NewTopic(t, 1, nil)
	}
	for range 2 {
		b.Stop(t)
		b.Restart(t)
		await(t, ask(t, b, "cluster", "status"), olderCopy)
	}
	b.Stop(t)

	s.bucket.SetFault()
	recoverDir(t, b.DataDir)
	b.Restart(t)
	wantLines(t, bt.Dial(t, b.Addr), topic, 700)
	uploadEach(t, b, topic, 700, 800)
	s.awaitBackup(row(topic, 800), b.NewTopic(t, 1, nil).Name)
	s.wantObjects(objects)
	b.Kill(t)
	wantLines(t, bt.Dial(t, s.start(s.restored(nil)).Addr), topic, 800)
}

func TestO37OldCopyDoesNotApplyItsRetention(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, tiered("retention.bytes=1"))
	s.awaitBackup(topic.Name)
	b.Stop(t)
	saved := copyData(t, b.DataDir)
	b.Restart(t)
	keepAll := func() {
		bt.Want(t, "alter", bt.Dial(t, b.Addr).AlterTopic(topic.Name, bt.Change("retention.bytes", 0, new("-1"))), bt.ErrNone)
	}
	keepAll()
	uploadEach(t, b, topic, 0, 300)
	b.Stop(t)

	putBack(t, saved, b.DataDir)
	b.Restart(t)
	await(t, b.Log, olderCopy)
	wantLines(t, bt.Dial(t, b.Addr), topic, 300)
	s.awaitBackup(row(topic, 300))
	b.Stop(t)
	want(t, millrace(t, "cluster", "recover", "--data-dir", b.DataDir, "--dry-run=false"), "then remove .*retention.hold", "exit 0")
	b.Restart(t)
	uploadEach(t, b, topic, 300, 400)
	s.awaitBackup(row(topic, 400), b.NewTopic(t, 1, nil).Name)
	keepAll()
	bt.Want(t, "end the hold", os.Remove(filepath.Join(b.DataDir, "retention.hold")), nil)
	wantLines(t, bt.Dial(t, b.Addr), topic, 400)
}

func TestO37PartitionThatIsAddedAgainFindsItsRecords(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, tiered("unclean.leader.election.enable=true"))
	s.awaitBackup(topic.Name)
	b.Stop(t)
	saved := copyData(t, b.DataDir)
	growAndAppend := func() int64 {
		b.Restart(t)
		want(t, ask(t, b, "topic", "alter", topic.Name, "--partitions", "2")(), "exit 0")
		c := bt.Dial(t, b.Addr)
		bt.Eventually(t, "the partition is served", func() bool { return c.ListOffset(topic, 1, -1).ErrorCode == 0 })
		return c.MustProduce(topic, 1, bt.LogBatch(bt.None, 0))
	}
	growAndAppend()
	s.awaitBackup(row(topic, 100), b.NewTopic(t, 1, nil).Name)
	b.Stop(t)

	putBack(t, saved, b.DataDir)
	recoverDir(t, b.DataDir)
	bt.Want(t, "offset of the next record", growAndAppend(), 100)
	s.awaitBackup(row(topic, 200))
}

func TestO37OldCopyFromEarlierEpochsWaitsForRecovery(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, evicting)
	uploadEach(t, b, topic, 0, 100)
	b.Stop(t)
	saved := copyData(t, b.DataDir)
	// The same copy is put back twice, so the second recovery meets the owner and the epochs of the first.
	for end := int64(300); end <= 500; end += 200 {
		b.Restart(t)
		uploadEach(t, b, topic, end-200, end-100)
		b.Kill(t) // the next start raises the leader epoch
		b.Restart(t)
		uploadEach(t, b, topic, end-100, end)
		b.Stop(t)
		putBack(t, saved, b.DataDir)
		b.Restart(t)
		await(t, b.Log, "this older cluster state is at 0.*cluster recover")
		bt.Want(t, "served", bt.Dial(t, b.Addr).ListOffset(topic, 0, -1).ErrorCode == 0, false)
		b.Stop(t)
		for range end / 200 {
			recoverDir(t, b.DataDir)
		}
	}
	b.Restart(t)
	uploadEach(t, b, topic, 500, 600)
	wantLines(t, bt.Dial(t, b.Addr), topic, 600)
}

func TestO37OldCopiesOfAllNodes(t *testing.T) {
	t.Run("the recovered node is in sync", func(t *testing.T) { recoverOldCopies(t, (*bt.Node).Kill) })
	// The other nodes have started over at the store's end, so their logs have an offset but no files.
	t.Run("the recovered node has left its ISRs", func(t *testing.T) { recoverOldCopies(t, (*bt.Node).Stop) })
}

// recoverOldCopies starts a cluster from old copies, ends node 1 with end and kills the others, and recovers from node 1.
func recoverOldCopies(t *testing.T, end func(*bt.Node, testing.TB)) {
	s := calmSite(t)
	c := s.startCluster(hasty)
	topic := c.NewTopic(t, evicting, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
	stopAll := func() {
		for _, n := range c.Nodes {
			n.Kill(t)
		}
	}
	send(t, c, topic, 0, 300)
	s.awaitBackup(row(topic, 300))
	stopAll()
	var saved []string
	for _, n := range c.Nodes {
		saved = append(saved, copyData(t, n.DataDir))
	}
	c.Start(t)
	for count := 600; count <= 900; count += 300 {
		send(t, c, topic, count-300, count)
		s.awaitBackup(row(topic, count))
	}
	s.awaitBackup(c.NewTopic(t, nil, []int32{1}).Name)
	stopAll()

	for i, n := range c.Nodes {
		putBack(t, saved[i], n.DataDir)
	}
	s.forbidWrites()
	c.Start(t)
	for _, n := range c.Nodes {
		await(t, n.Log, olderCopy)
	}
	for partition := range int32(3) {
		c.Node(1).AwaitPartition(t, topic, partition, bt.InSync)
	}
	end(c.Node(1), t)
	stopAll()

	s.bucket.SetFault()
	recoverDir(t, c.Node(1).DataDir)
	for _, n := range c.Nodes[1:] {
		bt.Want(t, "move meta away", os.RemoveAll(filepath.Join(n.DataDir, "meta")), nil)
	}
	c.Start(t)
	send(t, c, topic, 900, 1200)
	s.awaitBackup(row(topic, 1200))
	await(t, ask(t, c.Node(1).Broker, "cluster", "status", "--check"), "0 under-replicated", "exit 0")
	c.Node(1).Stop(t)
	(&reader{"after failover", nil, map[string]bool{}}).readUpTo(t, c, topic, 1200)
}

func TestO38CopyBesideTheLiveBrokerIsShutOut(t *testing.T) {
	for _, uploadsSince := range []int64{0, 2} {
		t.Run(fmt.Sprint(uploadsSince, " uploads since"), func(t *testing.T) {
			s := calmSite(t)
			live := s.start(t.TempDir(), hasty)
			topic := live.NewTopic(t, 1, tiered())
			uploadEach(t, live, topic, 0, 100)
			s.awaitBackup(row(topic, 100), live.NewTopic(t, 1, nil).Name)
			process := &bt.Node{Broker: live}
			process.Pause(t)
			saved := copyData(t, live.DataDir)
			process.Resume(t)
			end := 100 + 100*uploadsSince
			uploadEach(t, live, topic, 100, end)

			twin := s.start(saved, hasty)
			await(t, twin.Log, "nothing is uploaded or evicted.*(older copy|this is a copy)")
			bt.Want(t, "alter", bt.Dial(t, live.Addr).AlterTopic(topic.Name, bt.Change("local.retention.bytes", 0, new("0"))), bt.ErrNone)
			uploadEach(t, live, topic, end, 600)
			s.awaitBackup(row(topic, 600), live.NewTopic(t, 1, nil).Name)
			wantLines(t, bt.Dial(t, live.Addr), topic, 600)
			want(t, live.Metrics(t), "store_fenced 0")
		})
	}
}

func TestO39RepairedStateFindsItsEvictedRecords(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, evicting)
	s.awaitBackup(topic.Name)
	b.Stop(t)
	b.Restart(t)
	uploadEach(t, b, topic, 0, 300)
	c := bt.Dial(t, b.Addr)
	bt.Eventually(t, "the eviction", func() bool { return c.ListOffsetV(11, topic, 0, -4).Offset == 300 })
	s.awaitBackup(b.NewTopic(t, 1, nil).Name)
	b.Kill(t)
	bt.Want(t, "damage", os.RemoveAll(filepath.Join(b.DataDir, "meta")), nil)
	want(t, millrace(t, "inspect", "--repair", "--data-dir", b.DataDir, "--dry-run=false"), "cluster recover", "exit 0")
	b.Restart(t)
	await(t, b.Log, olderCopy)
	wantLines(t, bt.Dial(t, b.Addr), topic, 300)
	b.Stop(t)
	recoverDir(t, b.DataDir)
	b.Restart(t)
	uploadEach(t, b, topic, 300, 400)
	wantLines(t, bt.Dial(t, b.Addr), topic, 400)
}

// diverge returns a broker whose log differs from the object store at the offsets 100 to 199. It is an old copy that was
// started during an outage, and that no backup of the cluster state reveals as old.
func (s *site) diverge() (*bt.Broker, bt.Topic, []objstore.Object) {
	t := s.T
	b := s.start(t.TempDir(), hasty)
	topic := b.NewTopic(t, 1, tiered())
	uploadEach(t, b, topic, 0, 100)
	b.Stop(t)
	saved := copyData(t, b.DataDir)
	s.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
		return r.Op == objstore.OpPut && strings.Contains(r.Name, "/state/")
	}, objstoretest.Down()))
	b.Restart(t)
	uploadEach(t, b, topic, 100, 300)
	b.Kill(t)

	putBack(t, saved, b.DataDir)
	s.bucket.SetFault(objstoretest.Down())
	b.Restart(t)
	c := bt.Dial(t, b.Addr)
	bt.Eventually(t, "the topic is served", func() bool { return c.ListOffset(topic, 0, -1).ErrorCode == 0 })
	produce(c, topic, 1000, 1400)
	objects := s.bucket.Objects(t, "/topics/")
	s.bucket.SetFault()
	await(t, ask(t, b, "cluster", "status"), "records at the offsets 100 to 299 that its log lacks")
	s.awaitBackup(b.NewTopic(t, 1, nil).Name)
	s.wantObjects(objects)
	bt.Want(t, "local end", c.LogEnd(topic, 0), 500)
	return b, topic, objects
}

func TestO40DivergedLogGivesWayToTheStoreAtARecovery(t *testing.T) {
	s := calmSite(t)
	b, topic, objects := s.diverge()
	b.Stop(t)
	recoverDir(t, b.DataDir)
	b.Restart(t)
	uploadEach(t, b, topic, 300, 400)
	wantLines(t, bt.Dial(t, b.Addr), topic, 400)
	s.wantObjects(objects)
	b.Stop(t)
	b.Restart(t)
	kept, _ := filepath.Glob(filepath.Join(b.DataDir, "*.diverged", "*.msg"))
	bt.Want(t, "segments that are set aside", len(kept), 1)
}

func TestO40DivergedLogWinsOnlyByConsent(t *testing.T) {
	s := calmSite(t)
	b, topic, objects := s.diverge()
	bt.Want(t, "alter", bt.Dial(t, b.Addr).AlterTopic(topic.Name, bt.Change("unclean.leader.election.enable", 0, new("true"))), bt.ErrNone)
	bt.Eventually(t, "the other records go", func() bool { return len(s.bucket.Objects(t, objects[len(objects)-1].Name)) == 0 })
	s.awaitBackup(row(topic, 500), "exit 0")
}

func TestO41LostOwnerObjectIsWrittenAgain(t *testing.T) {
	s := calmSite(t)
	b := s.start(t.TempDir())
	topic := b.NewTopic(t, 1, tiered())
	uploadEach(t, b, topic, 0, 100)
	s.awaitBackup(row(topic, 100))
	owner := s.bucket.Objects(t, "/owner/")
	bt.Want(t, "delete", s.bucket.Store.Delete(t.Context(), owner[0].Name), nil)
	await(t, b.Log, "the owner object is gone")
	uploadEach(t, b, topic, 100, 200)
	s.wantObjects(owner)
}
