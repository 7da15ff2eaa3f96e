package storage

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

// TestK10SegmentIsCutUnderReaders truncates, and then removes, a segment that is mapped and being read. Reads of the lost
// records get an error, everything else is served, and the process survives.
func TestK10SegmentIsCutUnderReaders(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.segment.bytes": "4194304"})
	if b.DataDir == "" {
		t.Skip("needs a data directory")
	}
	c := bt.Dial(t, b.Addr)
	topic, other := b.NewTopic(t, 1, nil), b.NewTopic(t, 1, nil)
	value := strings.Repeat("v", 100_000)
	const records = 100
	for range records {
		c.MustProduce(topic, 0, bt.BatchOf(value))
	}
	c.MustProduce(other, 0, bt.BatchOf("other"))
	segments, err := filepath.Glob(filepath.Join(b.DataDir, fmt.Sprintf("%x-0", topic.ID), "*.msg"))
	if err != nil || len(segments) < 3 {
		t.Fatalf("%d segments, %v", len(segments), err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	var fetched atomic.Int64
	for range 2 {
		readers.Go(func() {
			for ctx.Err() == nil {
				r, err := kgo.NewClient(kgo.SeedBrokers(b.Addr),
					kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic.Name: {0: kgo.NewOffset().AtStart()}}))
				if err != nil {
					t.Error(err)
					return
				}
				for n := 0; n < 20 && ctx.Err() == nil; {
					r.PollFetches(ctx).EachRecord(func(k *kgo.Record) {
						n++
						fetched.Add(1)
						if string(k.Value) != value {
							t.Errorf("offset %d: a wrong value", k.Offset)
						}
					})
				}
				r.Close()
			}
		})
	}
	got := func(n int64) {
		t.Helper()
		bt.Eventually(t, "readers go on", func() bool { return fetched.Load() >= n })
	}
	got(40)
	if err := os.Truncate(segments[1], 1_000_000); err != nil {
		t.Fatal(err)
	}
	got(fetched.Load() + 40)
	bad := 0
	for offset := range int64(records) {
		switch code := c.Fetch(topic, 0, offset).ErrorCode; code {
		case bt.ErrNone:
		case bt.ErrKafkaStorage, bt.ErrCorruptMessage:
			bad++
		default:
			t.Errorf("offset %d: code %d", offset, code)
		}
	}
	if bad < 10 || bad > 45 {
		t.Errorf("%d offsets cannot be read", bad)
	}
	if err := os.Remove(segments[1]); err != nil {
		t.Fatal(err)
	}
	got(fetched.Load() + 40)
	stop()
	readers.Wait()
	c.MustProduce(topic, 0, bt.BatchOf("after"))
	bt.Want(t, "the last record", len(c.Records(topic, 0, records)), 1)
	bt.Want(t, "another topic", len(c.Records(other, 0, 0)), 1)
	c.Alive()
}
