package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench"
	"millrace/internal/sleep"
)

// The row in this file runs R1 on 1,000 partitions for long enough to meet the broker's own background work.
const (
	widePart = 3

	calmTime      = 30 * time.Second // It ends before the first checkpoint.
	retentionTime = 40 * time.Second
)

// timeline holds every acknowledgement of a run.
type timeline struct {
	mu      sync.Mutex
	began   time.Time
	samples []timedRequest
}

type timedRequest struct{ at, latency time.Duration }

func (t *timeline) add(latency time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.began.IsZero() {
		t.samples = append(t.samples, timedRequest{time.Since(t.began) - latency, latency})
	}
}

// begin reports whether it is the first call.
func (t *timeline) begin() (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if first = t.began.IsZero(); first {
		t.began = time.Now()
	}
	return first
}

// report adds the percentiles of the records that were due in [from, to).
func (t *timeline) report(c *cluster, name string, from, to time.Duration) {
	var latencies []time.Duration
	for _, s := range t.samples {
		if s.at >= from && s.at < to {
			latencies = append(latencies, s.latency)
		}
	}
	slices.Sort(latencies)
	for _, p := range []struct {
		name  string
		share float64
	}{{"p99", 0.99}, {"p99.9", 0.999}, {"maximum", 1}} {
		if len(latencies) > 0 {
			c.report(fmt.Sprintf("%s: %s, ms", name, p.name), latencies[int(float64(len(latencies)-1)*p.share)].Seconds()*1000)
		}
	}
}

// runTimeline runs a part of R1, and beside it a function.
func (c *cluster) runTimeline(ctx context.Context, part int, d time.Duration, beside func(context.Context) error) (*timeline, error) {
	var running sync.WaitGroup
	var failed error
	ctx, cancel := context.WithCancel(ctx)
	t := new(timeline)
	_, err := c.runWorkload(ctx, bench.Options{Workload: "R1", Parts: []int{part}, Given: []string{"duration", "warmup"},
		Settings: bench.Settings{Duration: d, Warmup: 5 * time.Second}, Acknowledged: t.add, Mark: func() {
			if t.begin() {
				running.Go(func() { failed = beside(ctx) })
			}
		}})
	cancel()
	running.Wait()
	return t, errors.Join(err, failed)
}

// checkpoints measures a calm time, checkpoints, and then the deletion of a segment of every partition.
func (c *cluster) checkpoints(ctx context.Context) error {
	t, err := c.runTimeline(ctx, widePart, c.long+retentionTime, func(ctx context.Context) error {
		if !sleep.For(ctx, c.long) {
			return nil
		}
		return c.expireSegments(ctx)
	})
	if err == nil {
		t.report(c, "1,000 partitions, calm", 0, calmTime)
		t.report(c, "1,000 partitions, through checkpoints", 0, c.long)
		t.report(c, "1,000 partitions, through retention", c.long, c.long+retentionTime)
	}
	return err
}

// expireSegments makes each partition of the workload roll once, and lose its first segment.
func (c *cluster) expireSegments(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.node(1).Address))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(topics.Names(), func(name string) bool { return !strings.HasPrefix(name, "millrace-bench-") })
	altered, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{
		{Name: "segment.ms", Value: new(fmt.Sprint(retentionTime.Milliseconds()))},
		{Name: "retention.ms", Value: new("3000")},
		{Name: "file.delete.delay.ms", Value: new("3000")},
	}, names...)
	for _, a := range altered {
		err = errors.Join(err, a.Err)
	}
	return err
}
