//go:build sim

package scenario

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/sim/scenario/intact"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	scrubPeriod    = "millrace.scrub.period.ms"
	cleanerBackoff = "log.cleaner.backoff.ms"
)

// storedAppend is an intact append in a node's files.
type storedAppend struct {
	intact.Append
	path string
}

// appendsOf lists the appends in the segments of one replica. The disk's faults do not affect it.
func appendsOf(n *bt.Node, id model.ShardID) (all []storedAppend) {
	var reader intact.Reader
	disk := n.Disk()
	for _, dir := range dirsOf(n) {
		for _, name := range disk.Names(filepath.Join(dir, id.String())) {
			if path := filepath.Join(dir, id.String(), name); strings.HasSuffix(name, ondisk.SegmentSuffix) {
				for _, a := range reader.InSegment(disk.OnDevice(path), id) {
					all = append(all, storedAppend{a, path})
				}
			}
		}
	}
	return all
}

// isOnlyCopy reports whether the bytes [from, to) of a segment have records that no other replica has reached in their epoch. Nobody
// could repair those, and only a new leader would truncate them.
func (s *simulation) isOnlyCopy(n *bt.Node, path string, from, to int64) bool {
	id, _ := ondisk.ParseShardName(filepath.Base(filepath.Dir(path)))
	for _, a := range slices.Backward(appendsOf(n, id)) {
		if a.path == path && a.From < to && from < a.To {
			reaches := func(b storedAppend) bool { return b.End >= a.End && b.Header.LeaderEpoch == a.Header.LeaderEpoch }
			return !slices.ContainsFunc(s.Others(n), func(other *bt.Node) bool { return slices.ContainsFunc(appendsOf(other, id), reaches) })
		}
	}
	return false
}

// awaitScrubbedDir returns once the scrubber says that it has verified all that was stored before, and has no damage left.
func awaitScrubbedDir(n *bt.Node, dir string) {
	var state struct {
		Passes int
		Damage []any
	}
	for passes, last := 0, -1; passes < 2 || state.Damage != nil; time.Sleep(300 * time.Millisecond) {
		state.Damage = nil
		b, err := ondisk.ReadFile(n.Disk(), filepath.Join(dir, ondisk.ScrubName), 1<<20)
		if err != nil || json.Unmarshal(b, &state) != nil || state.Passes < last {
			passes, last = 0, -1
			continue
		}
		if last >= 0 {
			passes += state.Passes - last
		}
		last = state.Passes
	}
}

// rot flips a bit in the records of a running node.
func (s *simulation) rot(n *bt.Node) (end func()) {
	s.flipBit(n)
	return func() {}
}

// rotEverywhere damages different records on all replicas of some partitions, and may replace one node's disk at the same time.
func (s *simulation) rotEverywhere(n *bt.Node) (end func()) {
	wiped := rand.IntN(2) == 0
	for _, path := range segmentsOf(n) {
		id, _ := ondisk.ParseShardName(filepath.Base(filepath.Dir(path)))
		if rand.IntN(3) == 0 && !slices.Contains(s.rotten, id) {
			s.rotten = append(s.rotten, id)
			s.rotReplicas(id, slices.DeleteFunc(slices.Clone(s.Nodes), func(other *bt.Node) bool { return wiped && other == n }))
		}
	}
	if wiped {
		n.Wipe(s.T)
	}
	return func() {
		if wiped {
			n.Spawn(s.T)
		}
		s.awaitInSync()
		s.awaitRepaired(s.Nodes...)
	}
}

// rotReplicas damages a few appends on each of the nodes, at offsets that all of them have and no other has lost.
func (s *simulation) rotReplicas(id model.ShardID, nodes []*bt.Node) {
	logs, shared := map[*bt.Node][]storedAppend{}, int64(1<<62)
	for _, n := range nodes {
		if all := appendsOf(n, id); all != nil {
			logs[n], shared = all, min(shared, all[len(all)-1].End)
		}
	}
	var taken []storedAppend
	for range 3 {
		for _, n := range nodes {
			if len(logs) < 2 || logs[n] == nil {
				continue
			}
			a := reachOf(logs[n], bt.Pick(logs[n]...))
			// Empty appends and neighbours are left out, since damage there reaches further than one replica's append.
			near := func(b storedAppend) bool { return a.Base <= b.End && b.Base <= a.End }
			if a.End <= shared && a.Header.RecordCount > 0 && !slices.ContainsFunc(taken, near) {
				taken = append(taken, a)
				s.flipBitAt(n, a.path, a.From+rand.Int64N(a.To-a.From))
			}
		}
	}
}

// reachOf adds to an append's offsets the others of its chunk, and those that compaction has removed around it. Once a header is damaged,
// a replica cannot tell that they are empty.
func reachOf(log []storedAppend, a storedAppend) storedAppend {
	together := func(b storedAppend) bool { return b.path == a.path && b.From == a.From }
	first := slices.IndexFunc(log, together)
	last := first
	for last+1 < len(log) && together(log[last+1]) {
		last++
	}

	a.Base, a.End = log[first].Base, log[last].End
	if first > 0 {
		a.Base = min(a.Base, log[first-1].End)
	}
	if last+1 < len(log) {
		a.End = max(a.End, log[last+1].Base)
	}
	return a
}

// rotFreshAppends damages what a node has just written, while the disks of the others keep them from fetching it.
func (s *simulation) rotFreshAppends(n *bt.Node) (end func()) {
	var releases []func()
	for _, other := range s.Others(n) {
		releases = append(releases, hang(other, ".msg"))
	}
	sizes := map[string]int64{}
	for _, path := range segmentsOf(n) {
		sizes[path], _ = n.Disk().Size(path)
	}
	time.Sleep(500 * time.Millisecond)
	for _, path := range segmentsOf(n) {
		if size, _ := n.Disk().Size(path); size > sizes[path] {
			s.flipBitAt(n, path, size-1)
		}
	}
	for _, release := range releases {
		release()
	}
	return func() { s.awaitRepaired(n) }
}

// rotBesideUncompacted damages a batch from which compaction has removed a deleted key. The only other replica still has that key,
// and must not bring it back.
func (s *simulation) rotBesideUncompacted(n *bt.Node) (end func()) {
	donor := bt.Pick(s.Others(n)...)
	restart := func(backoff string) {
		donor.Stop(s.T)
		donor.Settings[cleanerBackoff] = backoff
		donor.Spawn(s.T)
		s.awaitInSync()
	}
	usual := cmp.Or(donor.Settings[cleanerBackoff], "15000")
	restart("86400000")
	p := s.newCompactedPartition(n, donor.ID)
	p.flip(n, 1, bt.Pick[int64](inHeader, inRecords))
	return func() {
		s.awaitRepaired(n)
		bt.Want(s.T, "the first key after repairing", p.firstKey(n), "kept")
		restart(usual)
	}
}

// newCompactedPartition returns once the leader has removed a deleted key from the first batch, and left the key "kept" there.
func (s *simulation) newCompactedPartition(leader *bt.Node, followers ...int32) rottenPartition {
	configs := map[string]string{"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0"}
	p := rottenPartition{lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, configs, append([]int32{leader.ID}, followers...))}, s}
	p.put(leader, keyed("secret", []byte("1")), keyed("kept", []byte("1")))
	p.put(leader, keyed("secret", nil))
	p.put(leader, keyed("z", nil))
	s.Await("the leader has compacted", func() bool { time.Sleep(time.Second); return p.firstKey(leader) == "kept" })
	return p
}

func keyed(key string, value []byte) bt.Record {
	return bt.Record{Key: []byte(key), Value: value, Timestamp: bt.Now()}
}

// put writes a batch into a segment of its own.
func (p rottenPartition) put(leader *bt.Node, batch ...bt.Record) {
	req := bt.ProduceRequest(9, -1, p.Topic, bt.Part{Records: bt.NewBatch(batch...).Encode()})
	p.Await("the batch is taken", func() bool { return p.ErrorOf(leader.Request(p.T, req, 9)) == nil })
	time.Sleep(2 * time.Second) // The segment grows old enough to be rolled.
}

func (p rottenPartition) firstKey(n *bt.Node) string {
	records, _, err := bt.Delivered(p.fetch(n, 0), 0)
	if p.Check(err); len(records) == 0 {
		return ""
	}
	return string(records[0].Key)
}

// electPastDamagedLog has a replica that is behind elected, while the only one with a later record is down and loses its last
// segment. That one is copied again, and must keep the record until it is deleted.
func (s *simulation) electPastDamagedLog(broken *bt.Node) (end func()) {
	behind, observer := s.Others(broken)[0], s.Others(broken)[1]
	configs := map[string]string{"segment.ms": "100", "min.insync.replicas": "1", "unclean.leader.election.enable": "true"}
	p := rottenPartition{lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, configs, []int32{broken.ID, behind.ID})}, s}
	write := func(leader *bt.Node, word string) { time.Sleep(200 * time.Millisecond); p.Write(leader, word) }
	write(broken, "first")
	write(broken, "second")
	behind.Stop(s.T)
	write(broken, "only here")
	write(broken, "nowhere")
	broken.Stop(s.T)
	s.Check(broken.Disk().Remove(slices.Max(segmentsOfTopic(broken, p.Topic.ID))))
	behind.Spawn(s.T)
	observer.AwaitPartition(s.T, p.Topic, 0, func(p bt.Partition) bool { return p.Leader == behind.ID })
	write(behind, "third")
	write(behind, "fourth") // If compression had begun an empty segment, "nowhere" is kept too, and the log start must pass it.
	return func() {
		broken.Spawn(s.T)
		observer.AwaitPartition(s.T, p.Topic, 0, bt.InSync)
		time.Sleep(15 * time.Second)
		if !p.setAside(broken) || !strings.Contains(broken.Log(), "segments that were set aside are kept") {
			s.T.Fatalf("node %d has not kept and named the only copy of a record", broken.ID)
		}
		p.DeleteCommitted()
		s.Await("the copy is removed once the log start has passed it", func() bool { return !p.setAside(broken) })
	}
}

// awaitRepaired waits until some nodes report no damage, and their disks agree. It watches all directories at once, since each takes
// two periods of its scrubber.
func (s *simulation) awaitRepaired(nodes ...*bt.Node) {
	pending := map[*bt.Node]int{}
	for _, n := range nodes {
		for _, dir := range dirsOf(n) {
			pending[n]++
			go func() {
				awaitScrubbedDir(n, dir)
				pending[n]--
			}()
		}
	}

	for _, n := range nodes {
		s.Await(fmt.Sprintf("node %d is repaired", n.ID), func() bool { return pending[n] == 0 })
		s.awaitIntact(n)
	}
}
