//go:build sim

package scenario

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

const scrubPeriod = "millrace.scrub.period.ms"

// storedAppend is an intact append in a node's files.
type storedAppend struct {
	ondisk.Stretch
	path string
}

// appendsOf lists the appends in the segments of one replica.
func appendsOf(n *bt.Node, id model.ShardID) (all []storedAppend) {
	for _, path := range segmentsOf(n) {
		if filepath.Base(filepath.Dir(path)) != id.String() {
			continue
		}
		f, err := n.Disk().OpenReadOnly(path)
		if err != nil {
			continue
		}
		size, _ := f.Size()
		scan := ondisk.Survey{File: f, Identity: id.Identity(), Position: ondisk.SegmentHeaderSize, Size: size, End: 1 << 62}
		for scan.More() {
			st, stored, err := scan.Step()
			if err != nil {
				break
			} else if stored != nil {
				all = append(all, storedAppend{st, path})
			}
		}
		f.Close()
	}
	return all
}

// awaitScrubbed returns once a node has verified all that it stored before, and has no damage left.
func (s *simulation) awaitScrubbed(n *bt.Node) {
	for _, dir := range dirsOf(n) {
		awaitScrubbedDir(n, dir)
	}
}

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
		for _, n := range s.Nodes {
			s.awaitMended(n)
		}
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
			a := bt.Pick(logs[n]...)
			// Empty appends and neighbours are left out, since damage there reaches further than one replica's append.
			near := func(b storedAppend) bool { return a.Base <= b.End && b.Base <= a.End }
			if a.End <= shared && a.Header.RecordCount > 0 && !slices.ContainsFunc(taken, near) {
				taken = append(taken, a)
				s.flipBitAt(n, a.path, a.From+rand.Int64N(a.To-a.From))
			}
		}
	}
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
	return func() { s.awaitMended(n) }
}

func (s *simulation) awaitMended(n *bt.Node) {
	done := false
	go func() { s.awaitScrubbed(n); done = true }()
	s.Await(fmt.Sprintf("node %d is mended", n.ID), func() bool { return done })
}
