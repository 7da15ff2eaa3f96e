//go:build sim

package scenario

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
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
			next := int64(math.MaxInt64)
			for _, a := range slices.Backward(appendsOf(n, id)) {
				// A write that failed can leave a whole append behind, whose offsets the next segment has used again.
				superseded := a.Base >= next
				if next = min(next, a.Base); !superseded && !durable[fmt.Sprint(a.path, a.From)] {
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
			return !strings.HasPrefix(*t.Topic, "__") && !s.deleteTopic(kmsg.DeleteTopicsRequestTopic{Topic: t.Topic})
		})
	})
	for _, n := range s.Nodes {
		for began := time.Now(); s.leakOf(n) != ""; time.Sleep(time.Second) {
			if time.Since(began) > settleMax {
				s.T.Fatalf("a leak: node %d is at rest, and %s", n.ID, s.leakOf(n))
			}
		}
	}
	s.run.Counts["empty clusters weighed"]++
}

// leakOf names a gauge that is higher than the node's cache and files explain, or returns "".
func (s *simulation) leakOf(n *bt.Node) string {
	metrics, segments := n.Metrics(s.T), float64(len(segmentsOf(n)))
	gauge := func(name string) float64 { return s.sumIn(metrics, name+" ", "") + s.sumIn(metrics, name+"{", "") }
	for name, most := range map[string]float64{
		"pool_leased_bytes": gauge("cache_bytes"), "net_inflight_bytes": 0, "net_outbound_bytes": 0, "engine_gathered_bytes": 0,
		"engine_segments_open": segments, "engine_mappings": segments,
	} {
		if got := gauge(name); got < 0 || got > most {
			return fmt.Sprintf("has %s of %v, where %v are explained", name, got, most)
		}
	}
	return ""
}
