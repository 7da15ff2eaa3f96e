// Package verify compares a topic on two clusters as a client of both. It imports nothing of this module, so that it cannot share a
// mistake with the code that made the copy: franz-go decodes the batches.
package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// parallelMax is how many partitions are compared at a time.
const parallelMax = 8

// Topic is a topic to compare.
type Topic struct {
	Name string
	// Ends is set once the copy is written to independently. Only the records below these offsets are then compared, and
	// neither configs nor committed offsets.
	Ends []int64
}

// Result counts the items that were found to be equal.
type Result struct {
	Topics  int   `json:"topics"`
	Records int64 `json:"records"`
	Offsets int   `json:"committed_offsets"`
	// Gone names the topics with Ends that the source no longer has.
	Gone []string `json:"gone"`
}

// Compare returns the first difference between the source and the copy, or why they could not be compared. Both may be written and
// compacted meanwhile. It blocks.
func Compare(ctx context.Context, source, copied *kgo.Client, topics []Topic) (Result, error) {
	c := &comparison{source: newSide("the source", source), copied: newSide("the copy", copied)}
	var following []string
	for _, t := range topics {
		if t.Ends != nil {
			if _, err := c.source.describe(ctx, t.Name); errors.Is(err, kerr.UnknownTopicOrPartition) {
				c.result.Gone = append(c.result.Gone, t.Name)
				continue
			}
		}
		if err := c.topic(ctx, t); err != nil {
			return c.result, fmt.Errorf("topic %s: %w", t.Name, err)
		}
		c.result.Topics++
		if t.Ends == nil {
			following = append(following, t.Name)
		}
	}
	if len(following) == 0 {
		return c.result, nil
	}
	if err := eventually(ctx, func() error { return c.configs(ctx, following) }); err != nil {
		return c.result, err
	}
	err := c.offsets(ctx, following)
	return c.result, err
}

type comparison struct {
	source, copied side
	result         Result
}

func (c *comparison) topic(ctx context.Context, t Topic) error {
	var theirs, ours topicInfo
	err := eventually(ctx, func() (err error) {
		var other error
		theirs, err = c.source.describe(ctx, t.Name)
		ours, other = c.copied.describe(ctx, t.Name)
		err = cmp.Or(err, other)
		if err == nil && t.Ends == nil && len(theirs.leaders) != len(ours.leaders) {
			err = fmt.Errorf("it has %d partitions on the source and %d in the copy", len(theirs.leaders), len(ours.leaders))
		}
		return err
	})
	if err != nil {
		return err
	}
	count := len(ours.leaders)
	if t.Ends != nil {
		count = min(len(t.Ends), len(theirs.leaders))
	}
	partitions, failures, turns := make([]partition, count), make([]error, count), make(chan struct{}, parallelMax)
	var running sync.WaitGroup
	for i := range partitions {
		p, number := &partitions[i], int32(i)
		p.compacted, p.lone = theirs.compacted || ours.compacted, map[string]error{}
		p.theirs, p.ours = c.source.open(theirs, number, p.compacted), c.copied.open(ours, number, p.compacted)
		p.end = min(p.theirs.end, p.ours.end)
		if t.Ends != nil {
			p.end = min(p.end, t.Ends[i])
		}
		turns <- struct{}{}
		running.Go(func() {
			defer func() { <-turns }()
			if err := p.compare(ctx); err != nil {
				failures[i] = fmt.Errorf("partition %d: %w", i, err)
			}
			p.theirs, p.ours, p.lone = nil, nil, nil
		})
	}
	running.Wait()
	for _, p := range partitions {
		c.result.Records += p.equal
	}
	return cmp.Or(failures...)
}

// partition compares the offsets that both sides have.
type partition struct {
	theirs, ours *log
	end          int64
	equal        int64

	compacted bool
	// lone holds, by key, the error for a record that only one side has. A later record with the same key clears it, since
	// compaction then explains the difference.
	lone map[string]error
}

func (p *partition) compare(ctx context.Context) error {
	for from := max(p.theirs.next, p.ours.next); ; {
		p.theirs.seek(from)
		p.ours.seek(from)
		err := p.merge(ctx)
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return err
		}
		// Retention has overtaken the comparison.
		if failed := cmp.Or(p.theirs.refresh(ctx), p.ours.refresh(ctx)); failed != nil || max(p.theirs.start, p.ours.start) <= from {
			return cmp.Or(failed, err)
		}
		from = max(p.theirs.start, p.ours.start)
		clear(p.lone)
	}
}

func (p *partition) merge(ctx context.Context) error {
	for {
		a, err := p.theirs.peek(ctx, p.end)
		b, other := p.ours.peek(ctx, p.end)
		switch {
		case err != nil || other != nil:
			return cmp.Or(err, other)
		case a == nil && b == nil:
			return p.explainLone(ctx)
		case b == nil || a != nil && a.Offset < b.Offset:
			err = p.takeLone(p.theirs)
		case a == nil || b.Offset < a.Offset:
			err = p.takeLone(p.ours)
		default:
			if field := differingField(p.theirs.take(), p.ours.take()); field != "" {
				return fmt.Errorf("the records at offset %d differ in their %s", a.Offset, field)
			}
			p.supersede(a)
			p.equal++
		}
		if err != nil {
			return err
		}
	}
}

func (p *partition) supersede(r *kgo.Record) {
	if len(p.lone) > 0 && r.Key != nil {
		delete(p.lone, string(r.Key))
	}
}

func (p *partition) takeLone(l *log) error {
	r := l.take()
	err := fmt.Errorf("only %s has a record at offset %d", l.name, r.Offset)
	if !p.compacted {
		return err
	}
	p.supersede(r)
	if r.Key != nil && r.Value != nil {
		p.lone[string(r.Key)] = fmt.Errorf("%w, the last value of its key", err)
	}
	return nil
}

// explainLone reads both sides to their current ends, since records beyond the common range may have caused the compaction.
func (p *partition) explainLone(ctx context.Context) error {
	for _, l := range []*log{p.theirs, p.ours} {
		if len(p.lone) == 0 {
			return nil
		}
		if err := l.refresh(ctx); err != nil {
			return err
		}
		for {
			r, err := l.peek(ctx, l.end)
			if err != nil {
				return err
			}
			if r == nil {
				break
			}
			p.supersede(l.take())
		}
	}
	if len(p.lone) == 0 {
		return nil
	}
	return p.lone[slices.Min(slices.Collect(maps.Keys(p.lone)))]
}

func sameBytes(a, b []byte) bool { return bytes.Equal(a, b) && (a == nil) == (b == nil) }

// timestampOf gives a message of magic 0, which has no timestamp, the one that its copy has.
func timestampOf(r *kgo.Record) int64 {
	if r.Attrs.TimestampType() < 0 {
		return -1
	}
	return r.Timestamp.UnixMilli()
}

func differingField(a, b *kgo.Record) string {
	switch {
	case timestampOf(a) != timestampOf(b) || max(a.Attrs.TimestampType(), 0) != max(b.Attrs.TimestampType(), 0):
		return "timestamp"
	case !sameBytes(a.Key, b.Key):
		return "key"
	case !sameBytes(a.Value, b.Value):
		return "value"
	case !slices.EqualFunc(a.Headers, b.Headers, func(x, y kgo.RecordHeader) bool { return x.Key == y.Key && sameBytes(x.Value, y.Value) }):
		return "headers"
	case a.ProducerID != b.ProducerID || a.ProducerEpoch != b.ProducerEpoch:
		return "producer"
	case a.Attrs.IsControl() != b.Attrs.IsControl() || a.Attrs.IsTransactional() != b.Attrs.IsTransactional():
		return "transaction"
	}
	return ""
}
