// Package sizing measures what one record of a sample costs in its whole life, on brokers that it starts and removes. Package needs turns
// those costs into what a cluster needs.
//
// The trial has one node for each replica, each in a rack of its own and with the load of the planned cluster's busiest node. If this host
// cannot carry them all, the rate is lowered. Its steps are:
//
//   - links.go: one pass of the sample over compressed links, on nodes of their own, since that setting needs a restart.
//   - live.go: producers at a fixed rate, and consumers that keep up.
//   - rest.go: compression at rest, and then replays.
package sizing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/sample"
	"millrace/bench/tune"
	"millrace/bench/tune/needs"
)

const (
	// FileBytesMax is how much of a file is worth reading, envelopes included.
	FileBytesMax = 128 << 20
	// The records beyond these limits are left out, since their encoding would take long.
	sampleBytesMax   = 32 << 20
	sampleBatchesMax = 30_000

	// gapMax keeps the timestamps of a slow load out of the future. A longer gap would add only some bits to a record.
	gapMax = 100 * time.Millisecond

	replicasMax   = 5
	nodesMax      = 1000
	partitionsMax = 1_000_000
	groupsMax     = 100
	rateMax       = 1e9
)

// topicConfigs are those that the trial and the computation both honour.
func topicConfigs() []string {
	return []string{"flush.messages", "flush.ms", "segment.bytes", "segment.ms"}
}

// Options describe a load, and where to try it.
type Options struct {
	Load         needs.Load
	Corpus       *sample.Corpus  // Run may shorten it.
	Batching     sample.Batching // Run sets its gap.
	TopicConfigs map[string]string

	Binary   string        // millrace
	Dir      string        // Temporary directories go below it.
	Duration time.Duration // The unit of the steps' times. They take about seven of these together.
	// RestBy is when the wait for compression at rest ends. The records then count as not compressed.
	RestBy time.Time
	Say    func(line string)
}

// Result is what was measured, and how.
type Result struct {
	needs.Costs
	Nodes           int      `json:"nodes"`
	Partitions      int      `json:"partitions"`
	Rate            float64  `json:"records_per_second"`
	RecordsPerBatch float64  `json:"records_per_batch"`
	Warnings        []string `json:"warnings,omitempty"`
	// Scale is how many times the trial's rate the planned nodes carry.
	Scale float64 `json:"scale"`
}

// Validate reports invalid options, apart from the corpus, as a *bench.UsageError.
func (o *Options) Validate() error {
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	l := o.Load
	refuse(!(l.Rate > 0 && l.Rate <= rateMax), "--rate %v must be the records a second, above 0 and at most %.0f", l.Rate, rateMax)
	refuse(l.RetentionSeconds <= 0, "--retention must be above 0")
	refuse(l.Nodes < 1 || l.Nodes > nodesMax, "--nodes %d must be between 1 and %d", l.Nodes, nodesMax)
	refuse(l.Nodes > 0 && (l.Replicas < 1 || l.Replicas > min(l.Nodes, replicasMax)),
		"--replication-factor %d must be between 1 and %d, and at most --nodes", l.Replicas, replicasMax)
	refuse(l.Nodes > 0 && (l.Partitions < 1 || l.Partitions > partitionsMax),
		"--partitions %d must be between 1 and %d", l.Partitions, partitionsMax)
	refuse(l.Groups < 0 || l.Groups > groupsMax, "--groups %d must be between 0 and %d", l.Groups, groupsMax)
	refuse(!slices.Contains(bench.Codecs(), o.Batching.Codec),
		"--codec %q must be one of %s", o.Batching.Codec, strings.Join(bench.Codecs(), ", "))
	refuse(o.Duration < tune.DurationMin || o.Duration > tune.DurationMax, "--seconds %v must be between %v and %v",
		o.Duration.Seconds(), tune.DurationMin.Seconds(), tune.DurationMax.Seconds())
	for _, key := range slices.Sorted(maps.Keys(o.TopicConfigs)) {
		refuse(!slices.Contains(topicConfigs(), key), "--topic-config %s: an estimate takes only %s", key, strings.Join(topicConfigs(), ", "))
	}

	if err := errors.Join(errs...); err != nil {
		return &bench.UsageError{Err: err}
	}
	return nil
}

// trial is one run of the steps.
type trial struct {
	Options
	Result
	stream   *sample.Stream
	bytesMax float64 // What a node may be sent.
}

// Run measures with valid options and a repeatable corpus. It stops its brokers and removes their data, even if ctx is cancelled.
func Run(ctx context.Context, o Options) (_ *Result, err error) {
	t := &trial{Options: o}
	room, err := tune.Room(o.Dir)
	if err != nil {
		return nil, err
	}
	t.bytesMax = float64(room) / float64(o.Load.Replicas)
	if err := t.encode(); err != nil {
		return nil, err
	}

	t.Nodes = o.Load.Replicas
	t.Partitions = t.Nodes * min(o.Load.LeadersOfNode(), leadersMax)
	if o.Load.LeadersOfNode() > leadersMax {
		t.warn("a node led %d partitions and not %d, so it needs more CPU than this", leadersMax, o.Load.LeadersOfNode())
	}

	linkRatio, err := t.measureLinks(ctx)
	if err != nil {
		return nil, err
	}
	c, err := t.start(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = c.stop(err) }()
	if err := t.measureLive(ctx, c); err != nil {
		return nil, err
	}
	t.Bytes.ToFollowerCompressed = linkRatio * t.Bytes.ToFollower
	return &t.Result, t.measureRest(ctx, c)
}

func (t *trial) encode() (err error) {
	t.Corpus.Shorten(func(records int, bytes int64) bool {
		manyBatches := t.Batching.Records > 0 && records/t.Batching.Records >= sampleBatchesMax
		if t.Batching.Bytes > 0 {
			manyBatches = min(int64(records), bytes/int64(t.Batching.Bytes)) >= sampleBatchesMax
		}
		return bytes >= sampleBytesMax || (manyBatches && bytes >= sample.RepeatedBytesMin)
	})
	t.Say(t.Corpus.Describe())

	t.Batching.Gap = seconds(min(float64(t.Load.Partitions)/t.Load.Rate, gapMax.Seconds()))
	if t.stream, err = sample.NewStream(t.Corpus, t.Batching); err != nil {
		return err
	}
	records := float64(len(t.Corpus.Records))
	t.Bytes.Record = float64(t.Corpus.Bytes) / records
	t.Bytes.Batches = float64(t.stream.EncodedBytes) / records
	t.RecordsPerBatch = records / float64(t.stream.Batches())
	return nil
}

func (t *trial) warn(format string, args ...any) {
	t.Warnings = append(t.Warnings, fmt.Sprintf(format, args...))
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
