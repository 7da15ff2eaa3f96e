package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/peer"
)

const (
	recordBytes = 1000
	partitions  = 6
	pollEvery   = 20 * time.Millisecond
	// The lag is measured at 10 MB/s.
	lagTick, lagRecordsPerTick = 2 * time.Millisecond, 20
)

type bench struct {
	*options
	dir     string
	source  *peer.Process
	maker   *peer.JavaTools
	figures figures
}

// newTopic creates a topic on the source, and returns a producer of it.
func (b *bench) newTopic(ctx context.Context, partitions int, options ...kgo.Opt) (string, *kgo.Client, error) {
	topic := "t" + rand.Text()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.source.Address), kgo.DefaultProduceTopic(topic),
		kgo.UnknownTopicRetries(-1),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return "", nil, err
	}
	if _, err = kadm.NewClient(client).CreateTopic(ctx, int32(partitions), 1, nil, topic); err != nil {
		client.Close()
	}
	return topic, client, err
}

// filledTopic creates a topic and fills it in batches of 16 KiB, as the Java producer would.
func (b *bench) filledTopic(ctx context.Context, partitions, records int) (string, error) {
	topic, client, err := b.newTopic(ctx, partitions, kgo.ProducerBatchMaxBytes(16<<10))
	if err != nil {
		return "", err
	}
	defer client.Close()
	values, first := make([]byte, 1<<20), kgo.AbortingFirstErrPromise(client)
	rand.Read(values)
	for i := 0; i < records && ctx.Err() == nil; i++ {
		client.Produce(ctx, &kgo.Record{Partition: int32(i % partitions), Value: values[i%1000*recordBytes:][:recordBytes]},
			first.Promise())
	}
	return topic, cmp.Or(client.Flush(ctx), first.Err(), ctx.Err())
}

// paired measures both systems in each round.
func (b *bench) paired(ctx context.Context, measure func(ctx context.Context, t *target, system string) error) error {
	for range b.rounds {
		for _, system := range []string{mirror, mirrorMaker} {
			if err := b.withTarget(ctx, func(ctx context.Context, t *target) error { return measure(ctx, t, system) }); err != nil {
				return fmt.Errorf("%s: %w", system, err)
			}
		}
	}
	return nil
}

// firstCopy measures the initial copy. It counts from the first record that arrives, to exclude the start of MirrorMaker's JVM.
func (b *bench) firstCopy(ctx context.Context) error {
	records := int64(b.megabytes) * 1e6 / recordBytes
	topic, err := b.filledTopic(ctx, partitions, int(records))
	if err != nil {
		return err
	}
	return b.paired(ctx, func(ctx context.Context, t *target, system string) error {
		if err := t.start(ctx, system, topic); err != nil {
			return err
		}
		early, err := t.await(ctx, topic, 1)
		began := time.Now()
		before, cpuErr := t.cpu()
		err = cmp.Or(err, cpuErr)
		if err != nil || early >= records {
			return cmp.Or(err, fmt.Errorf("-mb %d is too little to measure", b.megabytes))
		}
		_, err = t.await(ctx, topic, records)
		took, megabytes := time.Since(began), float64(records-early)*recordBytes/1e6
		after, cpuErr := t.cpu()
		if err = cmp.Or(err, cpuErr); err != nil {
			return err
		}
		b.figures.add("first copy, MB/s", system, megabytes/took.Seconds())
		b.figures.add("first copy, CPU s/GB of copier and target", system, (after-before).Seconds()/megabytes*1000)
		return nil
	})
}

// lag measures the latency from a producer to a consumer of the copy, and at the same time to a consumer of the source.
func (b *bench) lag(ctx context.Context) error {
	return b.paired(ctx, func(ctx context.Context, t *target, system string) error {
		topic, client, err := b.newTopic(ctx, partitions, kgo.ProducerLinger(0))
		if err != nil {
			return err
		}
		defer client.Close()
		if err := cmp.Or(client.ProduceSync(ctx, &kgo.Record{}).FirstErr(), t.start(ctx, system, topic)); err != nil {
			return err
		}
		if _, err := t.await(ctx, topic, 1); err != nil {
			return err
		}
		ticks := b.seconds * int(time.Second/lagTick)
		var p99 [2]time.Duration
		var errs [3]error
		var running sync.WaitGroup
		for i, address := range []string{b.source.Address, t.broker.Address} {
			running.Go(func() { p99[i], errs[i] = timeRecords(ctx, address, topic, ticks*lagRecordsPerTick) })
		}
		errs[2] = producePaced(ctx, client, ticks/2, ticks)
		running.Wait()
		if err := cmp.Or(errs[:]...); err != nil {
			return err
		}
		b.figures.add("lag p99 at 10 MB/s, ms", system, p99[1].Seconds()*1000)
		b.figures.add("  of a consumer of the source meanwhile", system, p99[0].Seconds()*1000)
		return nil
	})
}

// producePaced writes the time into the records of the measured ticks, and 0 into those of the warm-up.
func producePaced(ctx context.Context, client *kgo.Client, warmUp, measured int) error {
	began, first := time.Now(), kgo.AbortingFirstErrPromise(client)
	for tick := 0; tick < warmUp+measured && ctx.Err() == nil; tick++ {
		time.Sleep(time.Until(began.Add(time.Duration(tick) * lagTick)))
		for range lagRecordsPerTick {
			value := make([]byte, recordBytes)
			if tick >= warmUp {
				binary.BigEndian.PutUint64(value, uint64(time.Now().UnixNano()))
			}
			client.Produce(ctx, &kgo.Record{Partition: int32(tick % partitions), Value: value}, first.Promise())
		}
	}
	return cmp.Or(client.Flush(ctx), first.Err())
}

func timeRecords(ctx context.Context, address, topic string, count int) (p99 time.Duration, _ error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	lags := make([]time.Duration, 0, count)
	for len(lags) < count {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		now := time.Now().UnixNano()
		for r := range fetches.RecordsAll() {
			if len(r.Value) > 0 && binary.BigEndian.Uint64(r.Value) != 0 {
				lags = append(lags, time.Duration(now-int64(binary.BigEndian.Uint64(r.Value))))
			}
		}
	}
	slices.Sort(lags)
	return lags[len(lags)*99/100], nil
}

// promote times the command on a quiet topic with a record in each partition.
func (b *bench) promote(ctx context.Context) error {
	for _, count := range []int{10, b.partitions} {
		topic, err := b.filledTopic(ctx, count, count)
		for round := 0; err == nil && round < b.rounds; round++ {
			err = b.withTarget(ctx, func(ctx context.Context, t *target) error {
				if err := t.start(ctx, mirror, topic); err != nil {
					return err
				}
				if _, err := t.await(ctx, topic, int64(count)); err != nil {
					return err
				}
				began := time.Now()
				err := t.command(ctx, "promote", "--all")
				if err == nil {
					b.figures.add(fmt.Sprintf("promote %d partitions, s", count), mirror, time.Since(began).Seconds())
				}
				return err
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
