package main

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/bench/internal/figures"
	"millrace/bench/sample"
)

// The rows in this file run on three nodes, which for millrace are in three racks. No consumer names a rack.

// steady counts the CPU time of the nodes and their workers from the first record until the last is at rest. That of Kafka's JIT
// compilers is left out, since it would end in a longer run. It leaves its topic to the row racks, if that is selected.
func (l *life) steady(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	f, err := l.newFeed(ctx, at, s, nil)
	if err != nil {
		return err
	}
	at.settle(ctx)
	passes := float64(l.rate) * l.steadyTime.Seconds() / float64(len(s.Records))
	if err := l.pages.Hold(ctx, int64(passes*float64(s.Bytes))*int64(len(at.nodes))); err != nil {
		return err
	}

	before := bench.ReadJVMTime(at.pids()...)
	t, err := l.steadyLoad(ctx, f, m, "")
	if err != nil {
		return err
	}
	a := &archive{History: t.first, youngBytes: t.consumerBytes}
	if err := l.awaitRest(ctx, at, a); err != nil {
		return err
	}
	used := bench.ReadJVMTime(at.pids()...).Minus(before)
	m.add(figures.SteadyCPU, (used.All-used.Compilers).Seconds()*1e6/float64(t.records))
	m.Notes = append(m.Notes, a.cost.Notes...)

	// The first batches wait for files, and for Kafka's followers to begin fetching.
	latencies := t.passages.latencies(t.began.Add(l.steadyTime / 4))
	if len(latencies) == 0 {
		return errors.New("each partition has got only one batch: raise -rate or -steady-time")
	}
	m.add(figures.SteadyP50, latencies[len(latencies)/2].Seconds()*1000)
	m.add(figures.SteadyP99, latencies[len(latencies)*99/100].Seconds()*1000)

	if !l.wants("racks") {
		return at.discard(ctx, f.topic)
	}
	at.archives[s] = a
	at.restartedFor = ""
	return nil
}

func (l *life) replayAmongRacks(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	if at.archives[s] == nil {
		if err := l.steady(ctx, at, s, &measurement{}); err != nil {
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
	f, err := l.newFeed(ctx, at, s, map[string]string{"cleanup.policy": "compact"})
	if err != nil {
		return err
	}
	if _, err := l.steadyLoad(ctx, f, m, "of a compacted topic "); err != nil {
		return err
	}
	return at.discard(ctx, f.topic)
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
func (l *life) steadyLoad(ctx context.Context, f *feed, m *measurement, of string) (*traffic, error) {
	before, _ := loopbackBytes() // The second reading fails too.
	t, err := f.run(ctx, pace{producers: 1, rate: l.rate, lasts: l.steadyTime})
	if err != nil {
		return nil, err
	}
	after, err := loopbackBytes()

	records := float64(t.records)
	m.add(of+figures.ToFollower, float64(after-before-t.clientBytes)/float64(len(f.nodes)-1)/records)
	m.add(of+figures.ToConsumer, float64(t.consumerBytes)/records)
	return t, err
}

// peak runs a second time for millrace, without compression at rest, which shows what that costs.
func (l *life) peak(ctx context.Context, at *site, s *sample.Stream, m *measurement) error {
	if err := l.flood(ctx, at, s, m, nil, figures.Peak); err != nil || isKafka(at.system) {
		return err
	}
	return l.flood(ctx, at, s, m, map[string]string{ageConfig: "-1"}, figures.PeakWithoutCompression)
}

// flood runs each number of producers on one topic. A run that does not count comes first, so that compression is due in all others.
func (l *life) flood(ctx context.Context, at *site, s *sample.Stream, m *measurement, configs map[string]string,
	name func(producers int) string) error {
	leadTime := min(l.age, l.peakTime)
	bytes := int64(peakBytesPerSecond * (leadTime + time.Duration(len(l.producers))*l.peakTime).Seconds())
	if err := at.checkRoom(bytes/int64(len(at.nodes)), "-peak-time"); err != nil {
		return err
	}
	f, err := l.newFeed(ctx, at, s, configs)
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
		m.add(name(producers), t.perSecond())
	}
	return at.discard(ctx, f.topic)
}
