package coordinator

import (
	"fmt"
	"testing"

	"millrace/engine/model"
	"millrace/mqtt/eventloop"
	"millrace/mqtt/metrics"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

func TestOfflineSessionTakesUnder200Bytes(t *testing.T) {
	const count = 100_000
	shard, sessions := model.ShardID{Topic: model.TopicID{1}}, new(session.NewTable(TableBuckets))
	for i := range count {
		id := fmt.Sprintf("device-%013d", i)
		state := stored.State{
			SavedAt:       1_800_000_000_000,
			Positions:     []stored.Position{{Shard: shard, Offset: 1_000_000, Epoch: 3}},
			Subscriptions: []stored.Subscription{{Filter: "cmd/" + id + "/#", Options: 1}},
			Progress:      session.Progress{LastID: 7},
		}
		sessions.Put(id, (&session.Record{Expiry: session.NeverExpires, Body: state.Encode()}).Encode())
	}
	// A bucket adds two lengths to each entry, and an eighth of spare room. The time of leaving would take five bytes more.
	if size := (sessions.Bytes() + (8+5)*count) * 9 / 8; sessions.Offline() != count || size > 200*count {
		t.Errorf("%d sessions in %d bytes", sessions.Offline(), size)
	}

	l, c := &eventloop.Loop{Host: new(eventloop.Host)}, new(census)
	c.meter.extents = map[model.TopicID]*topicExtent{shard.Topic: {partitions: []stored.Extent{{End: 1_000_003}}, open: true}}
	c.meter.openRecords = 1_000_003
	if n := testing.AllocsPerRun(10, func() { c.tick(l, nil, sessions) }); n > 0 {
		t.Errorf("a tick of the census allocates %v times", n)
	}
	for c.bucket > 0 {
		c.tick(l, nil, sessions)
	}
	if got := *l.Metrics.OfflineBacklog.Load(); got != (metrics.OfflineBacklog{Subscriptions: count, Lag: 3 * count, LagMax: 3}) {
		t.Errorf("the census found %+v", got)
	}
}
