//go:build sim

package scenario

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// uploaded is a tiered partition with one record in each object.
type uploaded struct {
	lab.Partition
	s      *simulation
	values []string
}

// newUploaded returns a partition on up to three nodes, led by the first, of which nothing is evicted.
func (s *simulation) newUploaded(objects int) *uploaded {
	replicas := []int32{1, 2, 3}[:min(3, len(s.Nodes))]
	topic := s.NewTopic(s.T, map[string]string{"remote.storage.enable": "true"}, replicas)
	u := &uploaded{Partition: lab.Partition{Lab: s.Lab, Topic: topic}, s: s}
	for i := range objects {
		u.values = append(u.values, fmt.Sprint("record ", i))
		u.Write(s.Nodes[0], u.values[i])
		s.Await("the record is uploaded", func() bool { return len(u.objects()) > i })
	}
	time.Sleep(time.Second) // The last upload is committed meanwhile.
	return u
}

func (u *uploaded) objects() []objstore.Object {
	return u.s.bucket.Objects(u.T, tierformat.TopicPrefix(u.Topic.ID))
}

// corruptInEveryWay returns partitions that each have a corrupt object: the head, or one before it.
func (s *simulation) corruptInEveryWay() (all []*uploaded) {
	s.runFor(5 * time.Minute)
	s.addBucket()
	s.StartAll()
	s.openAdmin()
	for _, how := range slices.Sorted(maps.Keys(corruptions())) {
		for _, object := range []int{1, 2} {
			u := s.newUploaded(3)
			s.corrupt(u.objects()[object].Name, corruptions()[how])
			all = append(all, u)
		}
	}
	return all
}

func TestO70LocalRetentionLosesNothingToACorruptObject(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		for _, u := range s.corruptInEveryWay() {
			s.evictAndRead(u.Topic, u.values, nil /* putBack */)
			s.Await("the replaced objects are deleted", func() bool { return len(u.objects()) <= 3 })
		}
	})
}

func TestO70FillingDisksLoseNothingToACorruptObject(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		all := s.corruptInEveryWay()
		leaveRoom(1<<20, s.Nodes...)
		for _, u := range all {
			s.Await("the records are evicted early", func() bool { return localStart(u.Partition) == 3 })
			s.readsAll(u.Partition)
		}
	})
}

// The leader remembers the run's manifest from its upload, which says nothing about the store's copy of it.
func TestO70EvictionVerifiesTheManifestOfARun(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(30 * time.Minute)
		s.addBucket()
		s.Set("millrace.tier.upload.interval.ms", "100")
		s.StartAll()
		s.openAdmin()
		u := s.newUploaded(tierformat.RunObjects + 2)
		s.corrupt(u.objects()[tierformat.RunObjects-1].Name, corruptions()["footer"])
		s.Await("the topic is configured", func() bool { return s.configure(u.Topic, evictSoon...) })
		s.Await("the records are evicted", func() bool { return localStart(u.Partition) == int64(len(u.values)) })
		s.Nodes[0].Stop(s.T)
		s.StartAll()
		s.awaitInSync()
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
	})
}

func TestO71NothingUnverifiedIsEvictedWhileTheStoreCannotBeRead(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		s.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
			return r.Op == objstore.OpGet && strings.Contains(r.Name, "/topics/")
		}, objstoretest.Fail(objstore.ErrDenied)))
		u, leader := s.newUploaded(2), s.Nodes[0]
		s.Await("the topic is configured", func() bool { return s.configure(u.Topic, evictSoon...) })
		leaveRoom(1<<20, s.Nodes...)
		time.Sleep(2 * time.Minute)
		bt.Require(s.T, "the local start", localStart(u.Partition), 0)
		for _, n := range s.Nodes {
			bt.Require(s.T, "the evicted bytes", n.Metric(s.T, "millrace_tier_evicted_bytes_total"), 0)
		}
		bt.Require(s.T, "the failing partitions", leader.Metric(s.T, "millrace_tier_failing_partitions"), 1)
		bt.Require(s.T, "the warnings that records are not evicted", strings.Count(leader.Log(), "records are not evicted"), 1)
		s.awaitStatus(true, "object store fails on node 1", objstore.ErrDenied.Error())
		described, _ := s.command("topic", "describe", u.Topic.Name, "--broker", leader.Addr)
		bt.Want(s.T, described, strings.Contains(described, u.Topic.Name+"-0 is not evicted"), true)

		s.bucket.SetFault()
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
		bt.Require(s.T, "the failing partitions", leader.Metric(s.T, "millrace_tier_failing_partitions"), 0)
	})
}

func TestO74SmallFollowerHasItsLeaderReplaceACorruptObject(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		u, small := s.newUploaded(3), s.Nodes[1]
		s.corrupt(u.objects()[1].Name, corruptions()["records"])
		leaveRoom(1<<20, small)
		s.Await("the follower evicts", func() bool { return small.Metric(s.T, "millrace_tier_evicted_bytes_total") > 0 })
		bt.Require(s.T, "the leader's local start", localStart(u.Partition), 0)
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
	})
}

// missEviction returns a partition whose leader has evicted three records while node 2 was down, and has then lost an object.
// overlaps says whether that node, which is still down, has the fourth record too.
func (s *simulation) missEviction(overlaps bool) (u *uploaded, follower *bt.Node) {
	s.runFor(5 * time.Minute)
	s.addBucket()
	s.StartAll()
	s.openAdmin()
	u, follower = s.newUploaded(3), s.Nodes[1]
	u.SetConfig("remote.log.copy.disable", "true")
	if overlaps {
		u.Write(s.Nodes[0], "fourth")
	}
	follower.Stop(s.T)
	leaveRoom(1<<20, s.Nodes[0])
	s.Await("the leader evicts", func() bool { return localStart(u.Partition) == 3 })
	s.Nodes[0].Disk().SetCapacity(0)
	s.corrupt(u.objects()[1].Name, corruptions()["missing"])
	return u, follower
}

func (u *uploaded) setAsideOn(n *bt.Node) bool {
	names, err := n.Disk().List(n.DataDir)
	u.s.Check(err)
	return slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, fmt.Sprintf("%x", u.Topic.ID)) && strings.HasSuffix(name, ".moved")
	})
}

func TestO74FollowerKeepsItsLastCopyWhileItsClusterStateLags(t *testing.T) {
	keepsLastCopy(t, func(*bt.Node) (end func()) { return func() {} })
}

// Only its receipts tell a follower that has restarted of the bad object.
func TestO74FollowerKeepsItsLastCopyWhileItsReceiptsLoad(t *testing.T) {
	keepsLastCopy(t, func(finder *bt.Node) (end func()) {
		loaded := make(chan struct{})
		finder.Disk().Inject(disktest.Fault{Kind: disktest.KindOpen, Path: "receipts", Until: loaded})
		return func() { close(loaded) }
	})
}

// keepsLastCopy restarts a follower that has found a bad object. It hears of a new log start from its leader, and only later that this was
// an eviction. The fault lasts from before that restart until then.
func keepsLastCopy(t *testing.T, fault func(finder *bt.Node) (end func())) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.addBucket()
		s.Set(sessionTimeout, "20000")
		s.StartAll()
		s.openAdmin()
		finder, leader, controller := s.Nodes[0], s.Nodes[1], s.Nodes[2]
		for n := s.Controller(s.T, finder); n != controller; n = s.Controller(s.T, finder) {
			n.Stop(s.T)
			s.StartAll()
		}

		u := s.newUploaded(3)
		u.SetConfig("remote.log.copy.disable", "true")
		s.corrupt(u.objects()[1].Name, corruptions()["missing"])
		leaveRoom(1<<20, finder)
		s.awaitStatus(true, "is not evicted", "put the object back")
		finder.Disk().SetCapacity(0)
		time.Sleep(2 * time.Second) // It saves its receipts.
		s.kill(finder)              // A clean stop would let it tell its successor.
		end := fault(finder)
		s.StartAll()
		s.awaitInSync()
		time.Sleep(3 * time.Second) // It could ask for the receipts of the others meanwhile.

		s.bucket.SetFault(objstoretest.Down())
		heal := isolate(finder, controller)
		leaveRoom(1<<20, leader)
		s.Await("the leader evicts", func() bool { return s.evictedInOutage(u.Topic, 1) })
		time.Sleep(2 * time.Second) // The follower pulls meanwhile.
		end()
		heal()
		leader.Disk().SetCapacity(0)
		time.Sleep(5 * time.Second) // The follower learns of the eviction, and must still keep its records.
		bt.Require(s.T, "the follower's appends", len(appendsOf(finder, model.ShardID{Topic: u.Topic.ID})), 3)

		s.Await("the records are deleted", func() bool { return checker.Succeeded(s.ask(leader, bt.DeleteRecordsRequest(u.Topic, 0, 3))) })
		s.Await("the follower deletes them too", func() bool { return len(appendsOf(finder, model.ShardID{Topic: u.Topic.ID})) == 0 })
	})
}

func TestO74FollowerKeepsWhatItsLeaderHasEvictedToACorruptObject(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		u, follower := s.missEviction(true)
		s.StartAll()
		s.awaitInSync()
		s.awaitStatus(true, "is not evicted", "make this node the leader")
		u.SetConfig("remote.log.copy.disable", "false")
		s.Nodes[0].Stop(s.T)
		bt.Require(s.T, "the successor", u.AwaitSuccessor(s.Nodes[0]).ID, 2)
		s.evictAndRead(u.Topic, u.values, nil /* putBack */)
		bt.Require(s.T, "the failing partitions", follower.Metric(s.T, "millrace_tier_failing_partitions"), 0)
	})
}

func TestO74FollowerThatStartsOverSetsTheOnlyCopyAside(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		u, follower := s.missEviction(false)
		s.bucket.SetFault(objstoretest.Down()) // The follower has receipts, and no need to rely on them.
		s.StartAll()
		s.awaitInSync()
		s.awaitStatus(true, "the object store cannot be read")
		s.bucket.SetFault()
		s.awaitStatus(true, "set aside in", ".moved is kept: ")
		bt.Require(s.T, "whether the log is set aside", u.setAsideOn(follower), true)

		bt.Dial(s.T, follower.Addr).Request(bt.DeleteTopicsRequest(u.Topic.Name), 5)
		s.Await("the log goes with its topic", func() bool { return !u.setAsideOn(follower) })
	})
}

func TestO74FollowerDoesNotMissAnObjectWhoseRecordsAreDeletedMeanwhile(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		u, follower := s.missEviction(false)
		var verifies atomic.Bool
		s.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
			return r.Op == objstore.OpGet && strings.Contains(r.Name, "/topics/") && !verifies.Swap(true)
		}, objstoretest.Delay(3*time.Second)))
		s.StartAll()
		s.Await("the follower reads from the store", verifies.Load)
		bt.Dial(s.T, s.Nodes[0].Addr).Request(bt.DeleteRecordsRequest(u.Topic, 0, 2), 2)
		s.awaitInSync()
		s.Await("the old log is removed", func() bool { return !u.setAsideOn(follower) })
	})
}

// The former leader follows one that has never read the object, and whose receipt is older than the damage.
func TestO74ReplicaThatFoundABadObjectKeepsItsRecordsAfterARestartInAnOutage(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(5 * time.Minute)
		s.addBucket()
		s.StartAll()
		s.openAdmin()
		finder := s.Nodes[0]
		fillDisksAndCheck := s.showBadObject(finder)

		s.bucket.SetFault(objstoretest.Down())
		finder.Stop(s.T)
		s.StartAll()
		s.awaitInSync()
		fillDisksAndCheck()
	})
}
