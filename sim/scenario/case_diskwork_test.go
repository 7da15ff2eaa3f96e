//go:build sim

package scenario

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// diskWork returns the disk operations that each node does in the folders of a topic while an action runs, and for a moment after it.
func (s *simulation) diskWork(topic bt.Topic, action func()) (byNode []map[string]int) {
	names := map[disktest.Kind]string{disktest.KindCreate: "create", disktest.KindMkdir: "mkdir", disktest.KindRemove: "remove",
		disktest.KindRename: "rename", disktest.KindRead: "read", disktest.KindWrite: "write", disktest.KindSync: "fsync",
		disktest.KindSyncDir: "fsync of a folder", disktest.KindPreallocate: "preallocate", disktest.KindWriteBack: "writeback"}
	for _, n := range s.Nodes {
		counts := map[string]int{}
		byNode = append(byNode, counts)
		n.BeforeDiskOperation = func(k disktest.Kind, path string) {
			if strings.Contains(path, fmt.Sprintf("%x", topic.ID)) {
				counts[names[k]]++
			}
		}
	}
	action()
	time.Sleep(time.Second) // Work that nobody waits for counts too.
	for _, n := range s.Nodes {
		n.BeforeDiskOperation = nil
	}
	return byNode
}

// Work that is done twice changes no answer, and a virtual disk is too fast for it to show in a calm.
func TestEachReplicaDoesNoMoreDiskWorkThanNeeded(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("millrace.scrub.period.ms", "0")
		for _, n := range s.Nodes {
			n.FixedStores = true
		}
		s.StartAll()
		leader := s.Nodes[0]
		p := s.NewPartition(leader, "segment.ms", "20000")
		w := lab.WireClient{T: s.T, Node: leader, Topic: p.Topic}
		want := func(what string, action func(), most map[string]int) {
			for i, got := range s.diskWork(p.Topic, action) {
				if !maps.EqualFunc(got, most, func(got, most int) bool { return got <= most }) {
					s.T.Errorf("%s costs node %d %v, want at most %v", what, s.Nodes[i].ID, got, most)
				}
			}
		}
		// Segments age and checkpoints fall due on virtual time.
		wait := func(span time.Duration) func() { return func() { time.Sleep(span) } }
		want("an append", w.Commit, map[string]int{"write": 1})
		want("a fetch of resident records", func() { p.Values(leader) }, nil)
		want("a pause", wait(20*time.Second), nil)
		want("an append that rolls", w.Commit, map[string]int{"create": 1, "write": 2})
		want("a checkpoint", wait(90*time.Second), map[string]int{"fsync": 2, "fsync of a folder": 2})
		want("a rest", wait(3*time.Minute), nil)
	})
}
