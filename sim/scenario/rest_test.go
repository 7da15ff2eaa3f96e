//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	"millrace/sim/complaint"
	bt "millrace/test/brokertest"
)

// settleMax outlasts long polls, and the delays with which files are closed and removed.
const settleMax = 15 * time.Second

// comeToRest ends a seed in one of two ways. Each shows what the brokers have forgotten to do, which no client notices for long.
func (s *simulation) comeToRest() {
	s.phase("rest")
	if rand.IntN(2) == 0 {
		s.stopAndAudit()
	} else {
		s.emptyAndWeigh()
	}
}

// stopAndAudit stops all nodes cleanly. A power cut must then lose none of their appends.
func (s *simulation) stopAndAudit() {
	s.noteFault("stop of all nodes", complaint.AllNodes)
	s.reserve(needsAllNodes, nil)
	for _, n := range s.Nodes {
		n.Stop(s.T)
	}
	for _, n := range s.Nodes {
		cut := spareOf(n, disktest.CrashDrop)
		var shards []string
		for _, path := range segmentsOf(n) {
			shards = append(shards, filepath.Base(filepath.Dir(path)))
		}
		for _, name := range slices.Compact(shards) {
			id, _ := ondisk.ParseShardName(name)
			durable := map[string]bool{}
			for _, a := range appendsOf(cut, id) {
				durable[fmt.Sprint(a.path, a.From)] = true
			}
			for _, a := range appendsOf(n, id) {
				if !durable[fmt.Sprint(a.path, a.From)] {
					s.T.Fatalf("not durable: node %d has stopped cleanly, and a power cut loses offset %d in %s", n.ID, a.Base, a.path)
				}
			}
		}
	}
	s.run.Counts["clean stops audited"]++
}

// emptyAndWeigh deletes all topics of the clients. Every node must then give back their files and buffers.
func (s *simulation) emptyAndWeigh() {
	s.Await("all topics are deleted", func() bool {
		metadata, _ := s.ask(s.Nodes[0], kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
		return metadata != nil && !slices.ContainsFunc(metadata.Topics, func(t kmsg.MetadataResponseTopic) bool {
			return !t.IsInternal && !s.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: t.Topic})
		})
	})
	time.Sleep(settleMax)
	for _, n := range s.Nodes {
		gauge := func(name string) int { return int(s.sumOf(n, name+" ", "") + s.sumOf(n, name+"{", "")) }
		segments := len(segmentsOf(n))
		for _, limit := range []struct {
			name string
			most int
		}{
			{"pool_leased_bytes", gauge("cache_bytes")}, {"net_inflight_bytes", 0}, {"net_outbound_bytes", 0}, {"engine_gathered_bytes", 0},
			{"engine_segments_open", segments}, {"engine_mappings", segments}, {"engine_journal_bytes", journalBytes(n)},
		} {
			if got := gauge(limit.name); got < 0 || got > limit.most {
				s.T.Errorf("a leak: node %d is at rest, and has %s of %d, where %d are explained", n.ID, limit.name, got, limit.most)
			}
		}
	}
	s.run.Counts["empty clusters weighed"]++
}

func journalBytes(n *bt.Node) (bytes int) {
	for _, dir := range dirsOf(n) {
		names, _ := n.Disk().List(filepath.Join(dir, "journal"))
		for _, name := range names {
			size, _ := n.Disk().Size(filepath.Join(dir, "journal", name))
			bytes += int(size)
		}
	}
	return bytes
}
