package bench

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

const keepConfig = "millrace.keep.compressed"

// keepCompressed adds the topic config that makes millrace store batches as Kafka does. Other brokers do not have it.
func (a *admin) keepCompressed(ctx context.Context, configs map[string]string) error {
	created, err := a.adm.ValidateCreateTopics(ctx, 1, -1, nil, a.prefix+"probe")
	if _, has := created[a.prefix+"probe"].Configs[keepConfig]; has {
		configs[keepConfig] = "true"
	}
	return err
}

// runSizes is like runProduce, and also reports the bytes per record on disk and in fetch responses.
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
		Extra{"on disk", ratio(float64(size), float64(slices.Max(l.acknowledged()))), "B/record"},
		Extra{ExtraToConsumer, ratio(float64(l.readBack.ReceivedBytes), float64(l.readBack.Records)), "B/record"})
	return []*Figures{f}, nil
}
