package sizing

import (
	"context"

	"millrace/bench"
)

// linkBytesMin is the least of records, before any compression, that a link is meant to carry.
const linkBytesMin = 2 << 20

// measureLinks returns the fraction of the bytes that is left on a compressed link, or 0 if that is unknown.
//
// A link compresses all its partitions as one stream, where a batch that came again would shrink to nothing. So the partitions of a leader
// divide one pass of the sample among them.
func (t *trial) measureLinks(ctx context.Context) (_ float64, err error) {
	if t.Nodes == 1 {
		return 0, nil
	}
	t.Say("replicating over compressed links")
	c, err := t.start(ctx, "millrace.replication.compression=zstd")
	if err != nil {
		return 0, err
	}
	defer func() { err = c.stop(err) }()

	leaders := min(t.Partitions/t.Nodes, t.stream.Batches())
	h, err := c.create(ctx, t.stream, "links", leaders*t.Nodes, t.Nodes, nil)
	if err != nil {
		return 0, err
	}
	before, err := bench.ReadCounters(ctx, c.endpoints)
	if err != nil {
		return 0, err
	}

	// A stream begins without a history to refer to, so even a slow load sends enough to get past that.
	lasts := t.Duration * 3 / 2
	rateMin := float64(t.Nodes) * min(float64(len(t.Corpus.Records)), linkBytesMin/t.Bytes.Record) / lasts.Seconds()
	f := &feed{cluster: c, history: h, rate: max(t.wantedRate(), rateMin), lasts: lasts, batchesMax: t.stream.Batches() / leaders}
	if err := f.run(ctx); err != nil {
		return 0, err
	}
	grown, err := bench.GrowthSince(ctx, c.endpoints, before)
	return max(grown.LinkRatio(), 0), err
}
