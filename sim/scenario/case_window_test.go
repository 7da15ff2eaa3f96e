//go:build sim

package scenario

import (
	"fmt"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/internal/hotpath"
	"millrace/node/replica"
	"millrace/sim/probe"
)

func TestLeaderSharesTheGrantedWindowAmongBacklogs(t *testing.T) {
	withPeers(t, func(p *peers) {
		a, b, light := p.led(30, scriptedNode), p.led(30, scriptedNode), p.led(1, scriptedNode)
		appendBytes := light.Reader().Behind(0)
		l := p.follow(scriptedNode, bulkLane)
		grant := func(bytes int64) { l.pull(pull{Pull: replica.Pull{Next: bytes}, withdrawn: true}) }
		records := func(bytes int64) string { return fmt.Sprint("[records:", bytes/appendBytes, "]") }
		answer := func() []string { return l.pull(p.pullFrom(a, 0)).answers(atOnce) }

		for range 4 { // The leader learns that its disk is fast.
			p.sees("without a grant", records(1000), answer())
		}
		grant(1)
		p.sees("below the usual size", records(1000), answer())
		grant(1 << 40)
		p.sees("beyond the leader's memory", records(8000), answer())
		grant(16 * appendBytes)
		p.sees("one backlog", "[records:16]", answer())
		all := []pull{p.pullFrom(a, 0), p.pullFrom(b, 0), p.pullFrom(light, 0)}
		p.sees("two backlogs", "[records:8 records:8 records:1]", l.pull(all...).answers(atOnce))

		p.evict()
		time.AfterFunc(2*time.Second, p.hold(disktest.KindRead, a.folder()))
		l.pull(p.pullFrom(a, 0)).take(3 * time.Second)
		p.sees("after a slow read", records(1000), answer())
	}, func(o *engine.Options) {
		o.Thresholds = hotpath.Defaults()
		o.Thresholds.AnswerBytes = 1000
	})
}

// The simulated kernel reports a round trip of 3 ms.
func TestDistantFollowerCatchesUpInFewRoundTrips(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		for _, n := range e.Nodes {
			n.Thresholds.AnswerBytes = 50_000
		}
		p := e.beginPair("millrace.cache.bytes=0")
		p.leaveBehind(60, 40_000, p.newTopic(1))

		const answers = "replicate: from the segment"
		before := probe.Paths()[answers]
		e.begin()
		e.awaitInSync()
		e.between("the answers for 60 appends", float64(probe.Paths()[answers]-before), 5, 12)
	})
}
