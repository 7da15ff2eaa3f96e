//go:build sim

package brokertest

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"time"

	"millrace/cmd/broker"
	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
)

// rewritesMax is how often one run of a broker tries to rewrite a segment, so that the broker can come to rest.
const rewritesMax = 2

// rewritesEverywhere reports whether the run was started with -rewrite.
func rewritesEverywhere() bool { return os.Getenv("MILLRACE_SIM_REWRITE") == "true" }

// sealedSegment names a segment across its generations.
type sealedSegment struct {
	shard model.ShardID
	base  int64
}

// startRewrites has the broker's process rewrite sealed segments unchanged, at random moments, if Rewrites is set.
func (m *machine) startRewrites(opened *broker.Broker) (stop func()) {
	if wanted := m.Rewrites || (rewritesEverywhere() && !m.FixedFiles); !wanted {
		return func() {}
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		tried := map[sealedSegment]int{}
		for {
			sleep.For(ctx, rand.N(time.Second)>>Pick(0, 3, 6, 9))
			if ctx.Err() != nil {
				return
			}
			m.rewriteOne(opened, tried)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (m *machine) rewriteOne(opened *broker.Broker, tried map[sealedSegment]int) {
	var candidates []sealedSegment
	shards := map[model.ShardID]*engine.Shard{}
	for _, store := range opened.Stores() {
		for _, sh := range store.Shards() {
			segments := sh.Reader().Segments()
			for _, s := range segments[:max(len(segments)-1, 0)] {
				if id := (sealedSegment{sh.ID(), s.Base}); s.Base < s.End && tried[id] < rewritesMax {
					candidates = append(candidates, id)
					shards[id.shard] = sh
				}
			}
		}
	}
	if candidates == nil {
		return
	}

	s := Pick(candidates...)
	tried[s]++
	err := shards[s.shard].RewriteSegment(s.base)
	Note("%s rewrites the segment of %s at offset %d: %v", m.host.Addr, s.shard, s.base, err)
	if err == nil {
		m.Rewritten++
	}
}
