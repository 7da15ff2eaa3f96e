package replication

import (
	"bytes"
	"testing"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/meta/cluster"
)

// produceToAll appends to every partition at once, with acks=all.
func (b *testBroker) produceToAll(value []byte) {
	b.record.Value = value
	for _, shard := range b.shards {
		must(0, shard.Submit(&engine.Append{ExpectedEpoch: -1, RequireHighWatermark: true,
			Header: model.AppendHeader{ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1, LastSequence: -1}}, b))
	}
	for range b.shards {
		must(0, <-b.done)
	}
}

func TestPartitionsShareSeveralLinksThatBreakAndTurnAround(t *testing.T) {
	const partitions, rounds = 3 * testStripes, 40
	p := newPairOf(t, partitions)
	leader, follower := p.start(t, 0), p.start(t, 1)
	load := func(b *testBroker) {
		for i := range rounds {
			b.produceToAll(bytes.Repeat([]byte{byte(i)}, 1<<(i%20)))
			if i%8 == 7 {
				b.replicator.locked(func() {
					for f := range b.replicator.feeds {
						f.conn.Close()
					}
				})
			}
		}
	}
	load(leader)
	appends := int64(2 * rounds)
	eventually(t, "each link has its share of the partitions", func() bool {
		leader.produceToAll(nil)
		appends++
		even := true
		follower.replicator.locked(func() {
			for stripe := range testStripes {
				f := follower.replicator.fetchers[route{0, liveLane, stripe, follower.shard.Store()}]
				even = even && f != nil && f.partitions == partitions/testStripes
			}
		})
		return even
	})
	must(p.client.Operate(t.Context(), cluster.FenceBrokers{Brokers: []cluster.Session{leader.session}}))
	load(follower)
	p.awaitEqual(t, appends)
}

func TestAppendsTakeNoLockOfTheReplicatorOrOfAnotherPartition(t *testing.T) {
	p := newPairOf(t, testStripes+1) // the last shares a link with the first
	leader, _ := p.start(t, 0), p.start(t, 1)
	leader.produceToAll(nil)
	other := model.ShardID{Topic: p.id.Topic, Partition: testStripes}
	eventually(t, "the other partition is idle", func() bool { return p.brokers[1].shards[testStripes].State().HighWatermark == 1 })
	for _, b := range p.brokers {
		b.replicator.partition(other).mu.Lock()
		defer b.replicator.partition(other).mu.Unlock()
		b.replicator.mu.Lock()
		defer b.replicator.mu.Unlock()
	}
	for range 100 {
		must(0, leader.produce(make([]byte, 1000), true))
	}
}
