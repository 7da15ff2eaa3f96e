package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// This file measures the bytes that a record takes on disk and on the network: runSizes for workload P8, and addSizes for any load of
// real clients.

// The names and the unit of the figures that count bytes.
const (
	ExtraOnDisk       = "on disk" // in one replica when the load ends, which is mostly before compression at rest
	ExtraBetweenNodes = "between nodes"
	ExtraToConsumer   = "to a consumer"
	UnitBytes         = "B/record"
)

// runSizes is like runProduce, and also reports the bytes per record on disk and in fetch responses. The latter come from l.readBack, the
// fetches with which produce has verified the end of the log.
func runSizes(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	l, err := r.prepare(ctx, s)
	if err != nil {
		return nil, err
	}
	f, err := r.produce(ctx, l)
	if err != nil {
		return nil, err
	}

	dirs, err := r.adm.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", l.topic.name, err)
	}
	var size int64 // of the largest replica of the only partition
	dirs.Each(func(d kadm.DescribedLogDir) { size = max(size, d.Topics[l.topic.name][0].Size) })
	f.Extras = append(f.Extras,
		Extra{ExtraOnDisk, ratio(float64(size), float64(slices.Max(l.acknowledged()))), UnitBytes},
		Extra{ExtraToConsumer, ratio(float64(l.readBack.ReceivedBytes), float64(l.readBack.Records)), UnitBytes})
	return []*Figures{f}, nil
}

// addSizes adds what a record of real clients takes on disk, between the nodes and on the way to a consumer.
func (l *clientLoad) addSizes(ctx context.Context, f *Figures) {
	r := l.runner
	if perRecord, err := l.storedBytesPerRecord(ctx); err != nil {
		r.note("the bytes on disk are unknown: %v", err)
	} else {
		f.Extras = append(f.Extras, Extra{ExtraOnDisk, perRecord, UnitBytes})
	}

	// Kafka's protocol has no counter of replicated bytes, so only the metrics of millrace tell them.
	if r.replicationFactor.Load() > 1 && len(r.options.Nodes) > 0 {
		if perRecord, err := l.replicatedBytesPerRecord(ctx); err != nil {
			r.note("the bytes between nodes are unknown: %v", err)
		} else {
			f.Extras = append(f.Extras, Extra{ExtraBetweenNodes, perRecord, UnitBytes})
		}
	}

	if got := sum(workers(l.consumers)); got.records > 0 {
		f.Extras = append(f.Extras, Extra{ExtraToConsumer, float64(got.recvBytes) / float64(got.records), UnitBytes})
	}
	for i, codec := range Codecs() { // The consumers have set the bit of each codec that they got; Codecs is in that order.
		if l.codecs.Load()&(1<<i) != 0 {
			f.FetchedCodecs = append(f.FetchedCodecs, codec)
		}
	}
}

// replicatedBytesPerRecord divides what the nodes have sent to their followers since the start by the records of all processes.
func (l *clientLoad) replicatedBytesPerRecord(ctx context.Context) (float64, error) {
	const otherRecordsMax = 0.02
	r := l.runner
	if len(r.options.Nodes) < len(r.brokers) {
		return 0, errors.New("they take the metrics of all nodes")
	}
	if l.countersErr != nil {
		return 0, l.countersErr
	}
	grown, err := GrowthSince(ctx, r.options.Nodes, l.counters)
	if err != nil {
		return 0, err
	}

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	records, err := l.sumOfEndOffsets(ctx)
	switch {
	case err != nil:
		return 0, err
	case records == 0:
		return 0, errors.New("no record was stored")
	case grown.Records() > (1+otherRecordsMax)*float64(records):
		return 0, errors.New("other clients wrote too, and the nodes do not count replication by topic")
	}
	return grown.ToFollowers() / float64(records), nil
}

// storedBytesPerRecord divides the size of each partition's largest replica by the records that retention has left. r.effective holds the
// topics' configs as the cluster reported them.
func (l *clientLoad) storedBytesPerRecord(ctx context.Context) (float64, error) {
	r := l.runner
	if strings.Contains(r.effective["cleanup.policy"], "compact") || r.effective["remote.storage.enable"] == "true" {
		return 0, errors.New("a compacted or tiered log does not hold all its records")
	}

	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	records, err := l.sumOfEndOffsets(ctx)
	if err != nil {
		return 0, err
	}
	starts, err := r.adm.ListStartOffsets(ctx, namesOf(l.topics)...)
	err = cmp.Or(err, starts.Error())
	if err != nil {
		return 0, firstShardError(err)
	}
	var ours kadm.TopicsSet
	starts.Each(func(o kadm.ListedOffset) {
		ours.Add(o.Topic, o.Partition)
		records -= o.Offset
	})

	dirs, err := r.adm.DescribeAllLogDirs(ctx, ours)
	var bytes int64
	ours.Each(func(topic string, partition int32) {
		var largest int64
		dirs.Each(func(d kadm.DescribedLogDir) { largest = max(largest, d.Topics[topic][partition].Size) })
		if largest == 0 && err != nil { // A broker that is down does not matter while another replica answers.
			records = 0 // This partition's size is unknown, which makes the check below fail.
		}
		bytes += largest
	})

	if bytes == 0 || records <= 0 {
		return 0, cmp.Or(firstShardError(err),
			errors.New("the logs are empty, or the brokers report no sizes, which takes Describe on the cluster"))
	}
	return float64(bytes) / float64(records), nil
}
