//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/internal/fields"
	"millrace/node/replica"
)

// The script leads, and the real node follows it.

// followed returns a partition of which the real node has so many records, with its link and its outstanding pull.
func (p *peers) followed(records int64) (*shard, *link, pull) {
	sh := p.assign(p.newShard(), scriptedNode, realNode, thirdNode)
	l := <-p.dialed
	q := l.nextPull()
	for offset := range records {
		q = l.answer(p.answerTo(q, replica.Answer{}, liveLane, copied{base: offset, last: offset})).nextPull()
	}
	return sh, l, q
}

func marks(kind replica.Kind, m replica.Marks) replica.Answer {
	return replica.Answer{Kind: kind, Marks: m}
}

func TestFollowerTakesAnAnswerOnce(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l, q := p.followed(0)
		answer := p.answerTo(q, replica.Answer{}, liveLane, copied{})
		p.sees("the next pull", "1", l.answer(answer, answer).nextPull().Next)
		p.sees("the pulls after a late copy, and the appends", "[] [0]", l.answer(answer).pulls(time.Second), sh.bases())
		p.sees("whether it complains", "false", strings.Contains(p.log.String(), "WARN"))
	})
}

func TestFollowerReplacesALinkWhoseAnswerIsCutShort(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, l, q := p.followed(0)
		answer := p.answerTo(q, marks(replica.Restart, replica.Marks{LogStart: 5}), liveLane, copied{})
		l.answer(answer[:len(answer)-1])
		l = <-p.dialed
		time.Sleep(atOnce) // Its first frame arrives.
		header := fields.New(l.frames[0])
		_, _, _, echo := header.Byte(), header.Varint(), header.Varint(), header.Varint()
		p.sees("its echo of a leader that it has not heard, and its pull", "-1m0s 0", time.Duration(echo), l.nextPull().Next)
	})
}

func TestFollowerAdoptsTheMarksOfAnAnswerWithoutRecords(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l, q := p.followed(3)
		q = l.answer(p.answerTo(q, marks(replica.Records, replica.Marks{HighWatermark: 3, TombstoneBound: 2, Purged: 3}), liveLane)).nextPull()
		p.sees("the high watermark and the bound of its pull, and what is purged", "3 2 3", q.HighWatermark, q.TombstoneBound, sh.Purged())
	})
}

func TestFollowerTruncatesAWholeLogThatWasNeverCompacted(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, l, q := p.followed(2)
		q = l.answer(p.answerTo(q, replica.Answer{Kind: replica.Diverged}, liveLane)).nextPull()
		p.sees("its pull, its truncations and its resets", "0 1 0", q.Next, p.replicator.Metrics.Truncations.Load(), p.replicator.Metrics.Resets.Load())
	})
}

// beginTrim raises the log start of a follower, which waits for the disk until release is called.
func (p *peers) beginTrim(l *link, q pull) (release func()) {
	release = p.hold(disktest.KindSync, "index")
	l.answer(p.answerTo(q, marks(replica.Watermarks, replica.Marks{HighWatermark: 2, LogStart: 2}), liveLane)).take(atOnce)
	return release
}

func TestFollowerStartsOverOnlyWhenItsLogStartHasMoved(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, l, q := p.followed(2)
		release := p.beginTrim(l, q)
		l.answer(p.answerTo(q, replica.Answer{Kind: replica.Restart}, liveLane)).take(atOnce)
		release()
		p.sees("its resets, and its pulls within a pause", "0 1", p.replicator.Metrics.Resets.Load(), len(l.pulls(110*time.Millisecond)))
	})
}

func TestFollowerThatIsElectedDownloadsOnlyWhenItsLogStartHasMoved(t *testing.T) {
	withPeers(t, func(p *peers) {
		sh, l, q := p.followed(2)
		release := p.beginTrim(l, q)
		p.tier.behind = true
		p.fence(scriptedNode)
		p.sees("whether it withdraws its pull", "true", l.nextPull().withdrawn)
		p.sees("the downloads meanwhile", "0", p.tier.preparing)
		release()
		time.Sleep(110 * time.Millisecond) // Its pause ends.
		p.sees("those afterwards", "1", p.tier.preparing)
		time.Sleep(time.Second) // The download ends.
		sh.fill(1)
	})
}

func TestFollowerPullsAtOnceOnTheLaneThatComesWithItsRecords(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, live, q := p.followed(0)
		live.answer(p.answerTo(q, replica.Answer{}, bulkLane))
		bulk := <-p.dialed
		bulk.nextPull()
		p.assign(p.newShard(), scriptedNode, realNode)
		live.answer(p.answerTo(live.nextPull(), replica.Answer{}, bulkLane, copied{}))
		p.sees("the pull on the other link", "1", bulk.nextPull().Next)
	})
}

func TestFollowerRedialsAtOnceAfterItHasClosedAnUnusedLink(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, live, q := p.followed(0)
		live.answer(p.answerTo(q, replica.Answer{}, bulkLane))
		bulk := <-p.dialed
		bulk.answer(p.answerTo(bulk.nextPull(), replica.Answer{}, liveLane))
		q = live.nextPull()
		for !bulk.closed {
			time.Sleep(time.Millisecond) // Await would poll more slowly than a backoff lasts.
		}
		live.answer(p.answerTo(q, replica.Answer{}, bulkLane))
		p.takes("a new link of the bulk lane", 0, atOnce, func() { <-p.dialed })
	})
}

// The timer that batches pulls runs from the first of them.
func TestFollowerSendsAStreamOfPullsEachMillisecond(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, l, _ := p.followed(0)
		for range 20 {
			p.assign(p.newShard(), scriptedNode, realNode)
			time.Sleep(400 * time.Microsecond) // This is the pace of new topics.
		}
		p.between("the frames", float64(len(l.take(atOnce))), 6, 8)
	})
}

func TestFollowerSendsThePullsOfAFrameInOneFrame(t *testing.T) {
	withPeers(t, func(p *peers) {
		_, l, first := p.followed(0)
		p.assign(p.newShard(), scriptedNode, realNode)
		second := l.nextPull()
		l.answer(p.answerTo(first, replica.Answer{}, liveLane, copied{}), p.answerTo(second, replica.Answer{}, liveLane, copied{}))
		p.sees("the frames", "1", len(l.take(atOnce)))
	})
}
