//go:build sim

package scenario

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/sim/probe"
	bt "millrace/test/brokertest"
)

// streamSmall makes a node stream responses of 100 kB, in many pieces.
func streamSmall(n *bt.Node) {
	t := &n.Thresholds
	t.LoopReplyMax, t.NearEndBytes, t.StreamSpanMin, t.StreamHeadBytes, t.StreamPieceBytes = 50_000, 0, 20_000, 16_000, 32_000
}

func (e *exact) fetchWithin(topic bt.Topic, offset int64, limit int32) kmsg.FetchResponseTopicPartition {
	return e.conn.FetchParts(bt.FetchRequest(12, 0, topic, bt.FetchFrom{Offset: offset, BytesMax: limit}))[0]
}

// The last batch of a hole is cut off, or a small remainder is padded.
func TestStreamedResponseHasTheLengthThatItAnnounces(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		streamSmall(e.node)
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 60, 12_000)
		e.mapSegments(topic, 0)
		for limit := int32(100_000); limit < 130_000; limit += 1000 {
			part := e.fetchWithin(topic, 0, limit)
			e.between("the bytes", float64(len(part.RecordBatches)), 50_000, float64(limit))
			e.numberedIn(part, 0)
			e.conn.Alive()
		}
		e.between("the pieces", float64(probe.Paths()["encode: while it is sent"]), 60, 200)
	})
}

func TestStreamedResponseLeavesAHugeRecordToAWorker(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		streamSmall(e.node)
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 50, 1000)
		e.fill(topic, 0, 1, 60_000)
		e.fill(topic, 0, 500, 1000)
		e.mapSegments(topic, 0)
		e.sees("the records before it", "50", e.numberedIn(e.fetchWithin(topic, 0, 200_000), 0))
	})
}

func TestStreamedResponseEndsInPaddingWithItsLeaderEpoch(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		streamSmall(e.node)
		e.begin("millrace.cache.bytes=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 400, 10_000)
		e.conn.Batches(topic, 0, 0) // The connection earns the credit for large responses.
		receive := send[*kmsg.FetchResponse](e.conn, bt.FetchRequest(12, 0, topic, bt.FetchFrom{BytesMax: 3_000_000}))
		time.Sleep(10 * time.Millisecond) // The socket fills.
		e.conn = e.dial(e.node)
		e.reassign(topic, 0, e.node.ID, e.Nodes[1].ID)
		e.between("the records", float64(e.numberedIn(receive().Topics[0].Partitions[0], 0)), 1, 150)
	})
}

func TestFetchServesTheCachedRecordsBeforeDamage(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		for _, where := range []int64{inHeader, inRecords} {
			topic := e.newTopic(1)
			e.fill(topic, 0, 3, 1000)
			e.sees("the records that are cached", "1", e.numberedIn(e.fetchWithin(topic, 0, 1100), 0))
			a := appendsOf(e.node, model.ShardID{Topic: topic.ID})[1]
			e.flipBitAt(e.node, a.path, a.From+where)
			e.sees("those of a larger Fetch", "1", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		}
	})
}

func TestResponseFromTheCacheShrinksLikeAnyOther(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10_000)
		e.conn.Fetch(topic, 0, 0) // From now on Produce fills the cache.
		e.fill(topic, 0, 50, 10_000)
		e.conn = e.dial(e.node)
		e.passes("the first response of a connection", counts{"reply: from the cache": 26}, func() {
			e.sees("its records", "26", e.numberedIn(e.conn.Fetch(topic, 0, 0), 0))
		})
	})
}

func TestFetchListsAbortedTransactionsOnlyWhereItHasLooked(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1)
		isNull := func(req *kmsg.FetchRequest) bool { return e.conn.FetchParts(req)[0].AbortedTransactions == nil }
		e.sees("whether the list is null with read_committed, without it, and with an error", "false true true",
			isNull(bt.CommittedFetch(topic, bt.FetchFrom{})), isNull(bt.FetchRequest(12, 0, topic, bt.FetchFrom{})),
			isNull(bt.CommittedFetch(topic, bt.FetchFrom{Offset: 1})))
	})
}

func TestFetchWaitsForTheClusterStateOnlyIfThatMayEndItsError(t *testing.T) {
	const delay = 30 * time.Millisecond
	exactly(t, 3, func(e *exact) {
		p := e.beginPair()
		topic := p.newTopic(1)
		p.leader.Host().Delay, p.leader.Host().Spared = delay, e.run.Clients
		e.takes("an offset that is out of range", 0, atOnce, func() { e.conn.Fetch(topic, 0, 1) })
		e.takes("an unknown partition", 2*delay, 100*time.Millisecond, func() { e.conn.Fetch(topic, 1, 0) })
		p.leader.Host().Delay = 0
	})
}

func TestFetchGoesOnWithoutASessionIfThereIsNoRoomForOne(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.begin("max.incremental.fetch.session.cache.slots=0")
		topic := e.newTopic(1)
		e.fill(topic, 0, 1, 10)
		resp := fetch(e.conn, inSession(bt.FetchRequest(12, 0, topic, bt.FetchFrom{}), 0, 0))
		e.sees("the session and the records", "0 1", resp.SessionID, e.numberedIn(resp.Topics[0].Partitions[0], 0))
	})
}
