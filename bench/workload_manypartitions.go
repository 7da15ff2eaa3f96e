package bench

import (
	"context"
	"fmt"
	"time"
)

// topicPartitionsMax limits the partitions of a topic in createManyPartitions, and those of the topics that share a CreateTopics
// request, because some brokers accept no more in one request.
const topicPartitionsMax = 1000

// runMany runs S2: it creates many partitions and writes to each, then measures the saturated producers of P1 and P4 on topics of
// their own. It returns figures for each of the two; the first also has the time and memory that the partitions took.
func runMany(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	before, err := r.stableMemory(ctx)
	if err != nil {
		return nil, err
	}
	extras, _, err := r.createManyPartitions(ctx, s.Partitions)
	if err != nil {
		return nil, err
	}
	after, err := r.stableMemory(ctx)
	if err != nil {
		return nil, err
	}
	if r.process != nil {
		extras = append(extras, Extra{"memory with them", float64(after) / mb, "MB"},
			Extra{"memory of a partition", float64(after-before) / float64(s.Partitions), "B"})
	}

	var all []*Figures
	for _, beside := range []struct {
		name string
		load Settings
	}{{"P1", saturated()}, {"P4", many()}} {
		load := beside.load
		load.Bytes = s.Bytes
		load.Duration = s.Duration
		load.Warmup = s.Warmup
		load.Many = s.Partitions
		r.part = fmt.Sprintf("%s beside %d partitions", beside.name, s.Partitions)
		f, err := runProduce(ctx, r, load)
		if err != nil {
			return nil, err
		}
		f[0].Extras = append(f[0].Extras, extras...)
		extras = nil
		all = append(all, f...)
	}
	return all, nil
}

// createManyPartitions creates topics with the given total number of partitions, and produces a record to each. In a cluster the
// leaders' producers share that count, so a fast leader may get several records for each partition and a slow one none.
func (r *runner) createManyPartitions(ctx context.Context, partitions int) ([]Extra, []*topic, error) {
	load := small() // Its batches have one record.
	c, err := newContent(load.Batch, load.Size, load.Codec)
	if err != nil {
		return nil, nil, err
	}

	r.phase = "making partitions"
	var topics []*topic
	began := time.Now()
	for left := partitions; left > 0; left -= topicPartitionsMax {
		t, err := r.createTopic(ctx, min(left, topicPartitionsMax), nil)
		if err != nil {
			return nil, nil, err
		}
		topics = append(topics, t)
	}
	made := time.Since(began)

	for _, t := range topics {
		load.Partitions = t.partitions
		if _, err := r.fill(ctx, &rawLoad{topic: t, content: c, settings: load}, int64(c.plain*t.partitions)); err != nil {
			return nil, nil, err
		}
	}
	return []Extra{{"partitions made in", made.Seconds(), "s"}, {"made and touched in", time.Since(began).Seconds(), "s"}}, topics, nil
}
