package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/sample"
)

// The rows in this file run on three nodes, which for millrace are in three racks. No consumer names a rack.

// network leaves its topic to the row racks, if that is selected.
func (l *life) network(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	t, err := l.steadyLoad(ctx, at, s, m, "", nil)
	if err != nil {
		return err
	}
	if !l.wants("racks") {
		return at.discard(ctx, t.first.Topic)
	}
	at.archives[s] = &archive{History: t.first, youngBytes: t.consumerBytes}
	at.restartedFor = ""
	return nil
}

func (l *life) replayAmongRacks(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	if at.archives[s] == nil {
		if err := l.network(ctx, at, s, &measurement{}); err != nil {
			return err
		}
	}
	if at.restartedFor != at.row {
		if err := l.awaitRest(ctx, at, slices.Collect(maps.Values(at.archives))...); err != nil {
			return err
		}
	}

	h, err := at.recall(ctx, s, m)
	if err != nil {
		return err
	}
	bytes, err := at.replayBytes(ctx, h)
	if err != nil {
		return err
	}
	m.add("a replay among racks, bytes a record", bytes)
	delete(at.archives, s)
	return at.discard(ctx, h.Topic)
}

func (l *life) compacted(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	s, err := l.stream(l.keyed(s.Corpus), s.Batching)
	if err != nil {
		return err
	}
	t, err := l.steadyLoad(ctx, at, s, m, " of a compacted topic", map[string]string{"cleanup.policy": "compact"})
	if err != nil {
		return err
	}
	return at.discard(ctx, t.first.Topic)
}

// keyed returns a corpus whose records all have keys, as a compacted topic demands. Those without one get their number.
func (l *life) keyed(c *sample.Corpus) *sample.Corpus {
	if l.keyedCorpora[c] == nil {
		keyed := &sample.Corpus{Name: c.Name}
		for i, r := range c.Records {
			if r.Key == nil {
				r = &kgo.Record{Key: strconv.AppendInt(nil, int64(i), 10), Value: r.Value, Headers: r.Headers}
			}
			keyed.Add(r)
		}
		l.keyedCorpora[c] = keyed
	}
	return l.keyedCorpora[c]
}

// steadyLoad counts as the followers' bytes all that the network has carried for anybody but the clients. That has their requests, TLS
// and the nodes' heartbeats, and is found in the same way for every broker.
func (l *life) steadyLoad(ctx context.Context, at *site, s *sample.Stream, m *measurement, of string,
	configs map[string]string) (*traffic, error) {
	f, err := l.newFeed(ctx, at, s, configs)
	if err != nil {
		return nil, err
	}
	before, _ := loopbackBytes() // The second reading fails too.
	t, err := f.run(ctx, pace{producers: 1, rate: l.rate, lasts: l.networkTime})
	if err != nil {
		return nil, err
	}
	after, err := loopbackBytes()

	records := float64(t.records)
	m.add("to a follower"+of+", bytes a record", float64(after-before-t.clientBytes)/float64(len(at.nodes)-1)/records)
	m.add("to a consumer"+of+" that keeps up, bytes a record", float64(t.consumerBytes)/records)
	return t, err
}

// peak runs each number of producers on one topic. A run that does not count comes first, so that compression is due in all others.
func (l *life) peak(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	leadTime := min(l.age, l.peakTime)
	bytes := int64(peakBytesPerSecond * (leadTime + time.Duration(len(l.producers))*l.peakTime).Seconds())
	if err := at.checkRoom(bytes/int64(len(at.nodes)), "-peak-time"); err != nil {
		return err
	}
	f, err := l.newFeed(ctx, at, s, nil)
	if err != nil {
		return err
	}
	if err := l.pages.Hold(ctx, bytes); err != nil {
		return err
	}

	if _, err := f.run(ctx, pace{producers: l.producers[0], lasts: leadTime}); err != nil {
		return err
	}
	for _, producers := range l.producers {
		t, err := f.run(ctx, pace{producers: producers, lasts: l.peakTime})
		if err != nil {
			return err
		}
		m.add(fmt.Sprintf("the peak of three nodes with %d producing, records/s", producers), t.perSecond())
	}
	return at.discard(ctx, f.topic)
}

// productionLoad is R1 at 40,000 records a second, all of which are measured.
func productionLoad(lasts time.Duration) bench.Options {
	return bench.Options{Workload: "R1", Parts: []int{2}, Given: []string{"duration", "warmup"}, Settings: bench.Settings{Duration: lasts}}
}

// production counts the CPU time of the nodes and their workers from the first record until the last is at rest. That of Kafka's JIT
// compilers is left out, since it would end in a longer run.
func (l *life) production(ctx context.Context, at *site, _ *sample.Stream, m *measurement) error {
	compressedBefore, err := at.compressedBytes(ctx)
	if err != nil {
		return err
	}
	var before, used bench.JVMTime
	o := productionLoad(l.productionTime)
	o.Mark = sync.OnceFunc(func() { before = bench.ReadJVMTime(at.pids()...) })
	o.AfterClients = func(ctx context.Context) error {
		err := l.awaitRest(ctx, at)
		used = bench.ReadJVMTime(at.pids()...).Minus(before)
		return err
	}
	parts, err := at.runWorkload(ctx, o)
	if err != nil {
		return err
	}

	f := parts[0]
	if f.Interrupted {
		return errors.New("the load was interrupted")
	}
	if f.Produced.RecordsPerSecond < 0.95*f.Settings.Rate {
		m.note(fmt.Sprintf("it reached only %.0f of %.0f records/s", f.Produced.RecordsPerSecond, f.Settings.Rate))
	}
	compressed, err := at.compressedBytes(ctx)
	if compressed == compressedBefore && !isKafka(at.system) {
		m.note(noteNotAtRest)
	}
	m.add("the production load, CPU in us a record", (used.All-used.Compilers).Seconds()*1e6/float64(f.Count.Acknowledged))
	at.settle(ctx)
	return err
}
