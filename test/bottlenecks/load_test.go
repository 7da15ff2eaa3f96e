package bottlenecks

import (
	"context"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"millrace/test/lab"
)

// load describes a producer of keyed records for the topic "orders".
type load struct {
	rate, bytes int
	hotKey      bool // Nine of ten records have one key.
}

func (s stage) client(id string, options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{kgo.SeedBrokers(s.Addrs()...), kgo.ClientID(id), kgo.DefaultProduceTopic("orders"),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(20 * time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond)}
	client, err := kgo.NewClient(append(defaults, options...)...)
	s.Check(err)
	return client
}

// repeat runs a step again and again, until stop is called or the test ends.
func (s stage) repeat(pause time.Duration, step func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	lab.RepeatUntilDone(ctx, &running, pause, func() { step(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	s.T.Cleanup(stop)
	return stop
}

// produce runs a load as the client "shop". It does not make up for the time in which it was held back.
func (s stage) produce(l load, options ...kgo.Opt) (stop func()) {
	client := s.client("shop", append(options, kgo.MaxBufferedRecords(min(l.rate/2, 20000)))...)
	s.T.Cleanup(client.Close)
	value := make([]byte, l.bytes)
	due := time.Now()
	sent := 0
	return s.repeat(time.Millisecond, func(ctx context.Context) {
		now := time.Now()
		if earliest := now.Add(-50 * time.Millisecond); due.Before(earliest) {
			due = earliest
		}
		for ; due.Before(now); due = due.Add(time.Second / time.Duration(l.rate)) {
			sent++
			key := strconv.Itoa(sent)
			if l.hotKey && sent%10 > 0 {
				key = "hot"
			}
			client.Produce(ctx, &kgo.Record{Key: []byte(key), Value: value}, nil)
		}
	})
}

func (s stage) consume(id, topic string) {
	client := s.client(id, kgo.ConsumeTopics(topic))
	s.T.Cleanup(client.Close)
	s.repeat(0, func(ctx context.Context) { client.PollFetches(ctx) })
}

// fillArchive creates the topic "archive" on node 1 alone, and writes copies of a record to it.
func (s stage) fillArchive(configs map[string]string, count int, record kgo.Record) {
	s.createOn("archive", 1, configs, 1)
	client := s.client("archiver", kgo.DefaultProduceTopic("archive"))
	defer client.Close()
	result := kgo.AbortingFirstErrPromise(client)
	for range count {
		client.Produce(s.T.Context(), new(record), result.Promise())
	}
	s.Check(result.Err())
}

// reread fetches the beginning of the archive over one connection, without pause. It decodes nothing, so that a small host has CPU
// to spare while node 1 is busy.
func (s stage) reread(inFlight int) (stop func()) {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12) // The last that names topics.
	client := s.client("replay", kgo.MaxVersions(versions))
	s.T.Cleanup(client.Close)

	var stops []func()
	for range inFlight {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 256 << 10
		request := kmsg.NewPtrFetchRequest()
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "archive", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
		stops = append(stops, s.repeat(0, func(ctx context.Context) {
			if _, err := client.Broker(1).Request(ctx, request); err != nil {
				time.Sleep(50 * time.Millisecond) // The node restarts.
			}
		}))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}
