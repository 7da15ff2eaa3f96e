//go:build sim

package scenario

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine"
	"millrace/engine/topicconfig"
	"millrace/internal/hotpath"
	"millrace/sim/heap"
)

// The real node leads, and the script follows it.

func TestLeaderClosesALinkWhosePullIsCutShort(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l := p.led(1, scriptedNode), p.follow(scriptedNode, liveLane)
		frame := l.frameOf(p.pullFrom(sh, 1))
		p.Check(l.conn.Send(frame[:len(frame)-1]))
		p.sees("the answers, whether the link is closed, and the high watermark", "[] true 0", l.answers(atOnce), l.closed, sh.State().HighWatermark)
		p.sees("whether it says so", "true", strings.Contains(p.log.String(), "malformed pull"))
	})
}

func TestLeaderTakesNoPullThatIsStale(t *testing.T) {
	withPeers(t, func(p *peers) {
		old := p.follow(scriptedNode, liveLane)
		p.fence(scriptedNode)
		p.register(scriptedNode)
		sh, l := p.led(2, scriptedNode), p.follow(scriptedNode, liveLane)
		first := p.pullFrom(sh, 0)
		p.sees("the first answer", "[records:2]", l.pull(first).answers(atOnce))
		ignored := func(what string, l *link, change func(*pull)) {
			q := p.pullFrom(sh, 1)
			change(&q)
			p.sees(what+": the answers, the high watermark and whether it is kept for later", "[] 0 false", l.pull(q).answers(atOnce),
				sh.State().HighWatermark, strings.Contains(fmt.Sprint(heap.Check(p.replicator, brokerHeap)), "newer cluster state"))
		}
		ignored("a number that was used", l, func(q *pull) { q.Number = first.Number })
		ignored("another leader epoch", l, func(q *pull) { q.Epoch++ })
		ignored("a former session", old, func(*pull) {})
		ignored("a node that has no replica", p.follow(thirdNode, liveLane), func(*pull) {})
		ignored("an unknown topic", l, func(q *pull) { q.id.Topic[1]++ })
		l.ahead = 1
		ignored("the withdrawal of an early pull", l, func(q *pull) { q.id.Topic[1], q.withdrawn = 2, true })
	})
}

func TestLeaderAnswersNoPullThatIsWithdrawnInItsFrame(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l := p.led(1, scriptedNode), p.follow(scriptedNode, liveLane)
		withdrawal := pull{id: sh.ID(), withdrawn: true}
		p.sees("the answers", "[]", l.pull(p.pullFrom(sh, 0), withdrawal).answers(atOnce))
		withdrawal.Epoch++
		p.sees("those beside the withdrawal of another epoch", "[records:1]", l.pull(p.pullFrom(sh, 0), withdrawal).answers(atOnce))
		p.sees("the keepalives of ten seconds", "10", len(l.take(10*time.Second)))
	})
}

func TestLeaderAcknowledgesWhatAnEarlyPullConfirms(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l, a := p.led(0, scriptedNode, thirdNode), p.follow(scriptedNode, liveLane), batchOf(1)
		a.RequireHighWatermark = true
		sh.submit(a)
		early := p.pullFrom(sh, 1)
		early.Epoch, early.LastEpoch, l.ahead = early.Epoch+1, 0, 1
		l.pull(early).take(atOnce)
		p.reassign(sh, realNode, scriptedNode)
		l.take(atOnce)
		p.sees("whether the append is acknowledged", "true <nil>", a.completed(), a.Err)
	})
}

func TestLeaderWhoseLogIsQuarantinedAnswersNoPull(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.newShard()
		sh.fill(1, 1, 1, 1)
		p.close()
		p.Check(p.node.Disk().Remove(sh.appends()[0].path))
		p.open()
		sh.reopen()
		p.reassign(p.assign(sh, realNode), realNode, scriptedNode)
		q := p.pullFrom(sh, 9)
		q.LastEpoch = 0
		p.sees("the leader and its answers", "1 []", p.stateOf(sh).Leader, p.follow(scriptedNode, liveLane).pull(q).answers(atOnce))
	})
}

func TestLeaderSendsWhatFallsDueWhileItReads(t *testing.T) {
	withPeers(t, func(p *peers) {
		l := p.follow(scriptedNode, liveLane)
		whileItReads := func(do func()) []string {
			cold := p.led(1, scriptedNode)
			p.evict()
			release := p.hold(disktest.KindRead, cold.folder())
			l.pull(p.pullFrom(cold, 0)).take(atOnce)
			do()
			time.Sleep(2 * watermarkDelay) // A new high watermark falls due.
			release()
			return l.answers(atOnce)
		}
		sh := p.led(0, scriptedNode, thirdNode)
		l.pull(p.pullFrom(sh, 0))
		p.sees("the answers after an append", "[records:1 records:1]", whileItReads(func() { sh.fill(1) }))
		l.pull(p.pullFrom(sh, 1))
		p.sees("those after a commit", "[records:1 high:1]", whileItReads(func() { p.follow(thirdNode, liveLane).pull(p.pullFrom(sh, 1)) }))
	})
}

func TestLeaderSendsFramesUntilEachPullIsAnswered(t *testing.T) {
	withPeers(t, func(p *peers) {
		var pulls []pull
		for range 3 {
			pulls = append(pulls, p.pullFrom(p.led(1, scriptedNode), 0))
		}
		p.passes("small appends", counts{"replicate: a range copied": 3, "replicate: a full frame": 2}, func() {
			p.sees("the answers", "[records:1 records:1 records:1]", p.follow(scriptedNode, liveLane).pull(pulls...).answers(atOnce))
		})
	}, func(o *engine.Options) {
		o.Thresholds = hotpath.Defaults()
		o.Thresholds.AnswerBytes = 100
	})
}

func TestLeaderThatIsDeposedDuringAReadSendsNoRecords(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l := p.led(1, scriptedNode), p.follow(scriptedNode, liveLane)
		p.evict()
		release := p.hold(disktest.KindRead, sh.folder())
		l.pull(p.pullFrom(sh, 0)).take(atOnce)
		p.fence(realNode)
		release()
		p.sees("the answers", "[]", l.answers(atOnce))
	})
}

func TestLeaderCountsAColdBacklogAsAReadOfItsDisk(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.led(0, scriptedNode)
		all := sh.fillStrides()
		p.evict()
		p.follow(scriptedNode, liveLane).pull(p.pullFrom(sh, 0)).take(100 * time.Millisecond)
		size := float64(all[len(all)-1].To)
		p.between("the bytes that have waited for their turn", float64(p.store.Traffic().ReadBytes), 0.99*size, 1.5*size)
	})
}

func TestLeaderChoosesTheLaneOfEachFollower(t *testing.T) {
	withPeers(t, func(p *peers) {
		everyone := &topicconfig.ReplicaSet{All: true}
		sh, l := p.led(2, scriptedNode, thirdNode), p.follow(scriptedNode, liveLane)
		listed := sh.Config()
		listed.LeaderThrottled, listed.FollowerThrottled = everyone, everyone
		sh.SetConfig(&listed)
		p.sees("an in-sync follower that is behind", "[records:2]", l.pull(p.pullFrom(sh, 0)).answers(atOnce))
		diverged := p.pullFrom(sh, 1)
		diverged.LastEpoch = 5
		p.sees("one that has diverged", "[diverged]", l.pull(diverged).answers(atOnce))
		p.fence(scriptedNode)
		p.sees("one outside the ISR, whose throttles have no rate", "[records:0/bulk]", l.pull(p.pullFrom(sh, 0)).answers(atOnce))
		l.pull(p.pullFrom(sh, 2)).take(atOnce)
		sh.fill(1)
		p.sees("one that has reached the end", "[records:1]", l.answers(atOnce))
	})
}

func TestLeaderNoticesSoonThatAThrottleIsRaised(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l := p.led(3, scriptedNode), p.follow(scriptedNode, throttledLane)
		listed := sh.Config()
		listed.FollowerThrottled = &topicconfig.ReplicaSet{All: true}
		sh.SetConfig(&listed)
		p.fence(scriptedNode)
		l.rate = 10
		p.sees("the first answer", "[records:1/throttled]", l.pull(p.pullFrom(sh, 0)).answers(atOnce))
		p.sees("the next", "[]", l.pull(p.pullFrom(sh, 1)).answers(time.Second))
		l.rate = 1e6
		p.sees("that at a higher rate", "[records:2/throttled]", l.pull().answers(100*time.Millisecond+atOnce))
	})
}

func TestLeaderRestartsANewReplicaThatKnowsACompactedLog(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.assign(p.newShard(compacted), realNode)
		sh.put("a b")
		p.reassign(sh, realNode, scriptedNode)
		p.sees("the answer", "[restart]", p.follow(scriptedNode, liveLane).pull(p.pullFrom(sh, 1)).answers(atOnce))
	})
}

func TestLeaderAdmitsAFollowerThatHasJustTheCommittedRecords(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.led(3, scriptedNode, thirdNode)
		p.fence(scriptedNode)
		p.register(scriptedNode)
		p.follow(thirdNode, liveLane).pull(p.pullFrom(sh, 2)).take(atOnce)
		p.follow(scriptedNode, liveLane).pull(p.pullFrom(sh, 2)).take(20 * time.Millisecond)
		p.sees("the size of the ISR", "3", len(p.stateOf(sh).ISR))
	})
}

func TestLeaderStopsWaitingForAJoiningFollowerThatIsFenced(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.led(1, scriptedNode)
		p.fence(scriptedNode)
		p.register(scriptedNode)
		l := p.follow(scriptedNode, liveLane)
		l.pull(p.pullFrom(sh, 0)).take(atOnce)
		sh.fill(1)
		l.pull(p.pullFrom(sh, 1)).take(atOnce)
		sh.fill(1)
		p.sees("the high watermark while it joins", "2", sh.State().HighWatermark)
		p.fence(scriptedNode)
		p.sees("that afterwards", "3", sh.State().HighWatermark)
	})
}

func TestLeaderThatIsElectedWhileItStopsAcknowledgesNothing(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, a := p.assign(p.newShard(), scriptedNode, realNode, thirdNode), batchOf(1)
		p.replicator.Drain(p.T.Context())
		p.fence(scriptedNode)
		sh.submit(a)
		time.Sleep(atOnce) // It is written.
		p.sees("the log end, and whether the append is acknowledged", "1 false", sh.State().LogEnd, a.completed())
	})
}

func TestLeaderWhoseLogLacksUploadedRecordsDownloadsThemFirst(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh := p.led(1, scriptedNode, thirdNode)
		p.tier.behind = true
		p.reassign(sh, realNode, scriptedNode)
		p.wantError("an append in the new epoch", sh.submit(batchOf(1))(), engine.ErrNotLeader)
		p.fence(thirdNode)
		time.Sleep(atOnce) // Any download begins.
		p.sees("the downloads after another change", "1", p.tier.preparing)
		time.Sleep(time.Second) // It ends.
		sh.fill(1)
	})
}
