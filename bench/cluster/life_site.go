package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/bench"
	"millrace/bench/sample"
)

const (
	// A single Kafka is only timed where a link, a volume or the consumer is the limit, so a part of -warm-max is enough for it.
	oneNodeWarmPart = 10
	warmPassTime    = 12 * time.Second
)

type siteKey struct {
	system  string
	oneNode bool
}

// site is a system's nodes for some rows: one on a volume and in no rack, or three in racks. They stay up from row to row.
type site struct {
	*cluster
	archives     map[*sample.Stream]*archive
	started      bool
	warm         bool
	restartedFor string // The row since whose restart no archive was written.
}

// prepare does what is still missing before a turn can be measured.
func (l *life) prepare(ctx context.Context, t turn) (at *site, s *sample.Stream, err error) {
	at = l.sites[t.site()]
	if at == nil {
		at = &site{cluster: &cluster{options: l.options, system: t.system, parent: l.dir, table: &table{progress: l.progress}}}
		l.sites[t.site()] = at
	}
	at.row = t.row.name
	if s, err = l.stream(t.corpus, t.batching); err != nil {
		return at, nil, err
	}

	if at.nodes == nil {
		if err := l.startSite(ctx, at, t.row.oneNode); err != nil {
			return at, nil, err
		}
	}
	if t.row.replays {
		err = l.inTime(ctx, func(ctx context.Context) error { return l.store(ctx, at, s) })
	}
	if err == nil && t.row.timed && isKafka(t.system) && !at.warm {
		at.warm = true
		err = l.warmUp(ctx, at, s)
	}
	return at, s, err
}

func (l *life) startSite(ctx context.Context, at *site, oneNode bool) error {
	at.say("starting")
	*at = site{cluster: at.cluster, archives: map[*sample.Stream]*archive{}}
	r := rig{
		oneNode:          oneNode,
		defaultFsyncs:    true,
		millraceSettings: []string{fmt.Sprint(ageConfig, "=", l.age.Milliseconds())},
		kafkaSettings:    kafkaInTurns(),
	}
	if oneNode {
		at.parent = onVolumes
	} else {
		r.racks = "abc"
	}

	return l.inTime(ctx, func(ctx context.Context) error {
		if err := at.start(ctx, r); err != nil {
			return err
		}
		at.started = true
		return at.unlimit()
	})
}

// fail returns the error of a step. The next turn gets fresh nodes, but for a Kafka that is still whole: that takes long to warm up.
func (at *site) fail(step string, err error) error {
	err = at.blame(step, err)
	if !isKafka(at.system) || !at.started || at.running() < len(at.nodes) {
		at.stop()
	}
	return err
}

// stopSites stops all nodes that none of the turns needs.
func (l *life) stopSites(turns []turn) {
	for key, at := range l.sites {
		if !slices.ContainsFunc(turns, func(t turn) bool { return t.site() == key }) {
			at.stop()
		}
	}
}

// warmUp repeats the loads of the selected timed rows until Kafka's JIT compilers are quiet.
func (l *life) warmUp(ctx context.Context, at *site, s *sample.Stream) error {
	bound := l.warmMax
	pass := func(ctx context.Context) error { return l.rehearse(ctx, at) }
	if len(at.nodes) == 1 {
		bound /= oneNodeWarmPart
		pass = func(ctx context.Context) error { return l.rehearseAlone(ctx, at, s) }
	}
	if bound == 0 {
		return nil
	}

	_, err := bench.UntilWarm(bound, at.say, func() (bench.JVMTime, error) {
		before := bench.ReadJVMTime(at.pids()...)
		err := l.inTime(ctx, pass)
		return bench.ReadJVMTime(at.pids()...).Minus(before), err
	})
	return err
}

// rehearseAlone runs short forms of the row volume and of the replays.
func (l *life) rehearseAlone(ctx context.Context, at *site, s *sample.Stream) error {
	if l.wants("volume") {
		f, err := l.newFeed(ctx, at, s, nil)
		if err != nil {
			return err
		}
		if _, err := f.run(ctx, pace{producers: 1, lasts: time.Second}); err != nil {
			return err
		}
		if err := at.discard(ctx, f.topic); err != nil {
			return err
		}
	}
	if at.archives[s] == nil {
		return nil
	}
	_, err := at.readBack(ctx, at.archives[s].History, kgo.FetchMaxPartitionBytes(smallFetchBytes))
	return err
}

// rehearse runs short forms of the rows peak and steady, in each shape.
func (l *life) rehearse(ctx context.Context, at *site) error {
	lasts := min(warmPassTime, max(l.warmMax, time.Second)) / time.Duration(len(l.shapes)*(len(l.producers)+1))
	var loads []pace
	for _, producers := range l.producers {
		loads = append(loads, pace{producers: producers, lasts: lasts})
	}
	loads = append(loads, pace{producers: 1, rate: l.rate, lasts: lasts})

	for _, key := range l.cases()[:len(l.shapes)] {
		s, err := l.stream(key.corpus, key.batching)
		if err != nil {
			return err
		}
		f, err := l.newFeed(ctx, at, s, nil)
		if err != nil {
			return err
		}
		for _, load := range loads {
			if _, err := f.run(ctx, load); err != nil {
				return err
			}
		}
		if err := at.discard(ctx, f.topic); err != nil {
			return err
		}
	}
	return nil
}

// discard deletes a topic, and waits until the nodes have removed it, so that they do not in another system's turn.
func (at *site) discard(ctx context.Context, topic string) error {
	if !isKafka(at.system) {
		if err := at.configure(ctx, kmsg.ConfigResourceTypeTopic, topic, "file.delete.delay.ms", "0"); err != nil {
			return err
		}
	}
	err := at.deleteTopic(ctx, topic)
	at.settle(ctx)
	return err
}
