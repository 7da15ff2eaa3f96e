package operations

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"millrace/admin"
	"millrace/engine/model"
	"millrace/perf/forecast"
	bt "millrace/test/brokertest"
)

// feed is a topic with one partition, whose producer compresses.
type feed struct {
	bt.Topic
	broker  *bt.Broker
	records int      // In a batch.
	batches [][]byte // Sent in turn. They fill more than a chunk, so none is there twice.
	sent    int
}

func newFeed(t *testing.T, b *bt.Broker, name string, configs map[string]string, codec int16, records int) *feed {
	f := &feed{Topic: b.CreateTopic(t, name, 1, configs), broker: b, records: records}
	random := rand.New(rand.NewPCG(1, 2))
	for range 16_000 / records {
		lines := make([]string, records)
		for i := range lines {
			const line = `{"level":"info","service":"checkout","region":"eu-%d","path":"/orders/%d","status":%d,"millis":%d,"message":"served"}`
			lines[i] = fmt.Sprintf(line, random.IntN(4), random.IntN(100_000), 200+100*random.IntN(4), random.IntN(900))
		}
		f.batches = append(f.batches, bt.BatchOf(lines...).Compressed(codec).Encode())
	}
	return f
}

// fillTo writes until the topic has got so many records.
func (f *feed) fillTo(t *testing.T, c *bt.Conn, records int) {
	for ; f.sent*f.records < records; f.sent++ {
		bt.RequireCode(t, "produce", c.Produce(f.Topic, 0, f.batches[f.sent%len(f.batches)]).ErrorCode, bt.ErrNone)
	}
}

// storedFrom returns the size of the batches from an offset on, each with the header of an append for its own.
func (f *feed) storedFrom(offset int64) (bytes float64) {
	const batchHeaderBytes = 61
	for i := int(offset) / f.records; i < f.sent; i++ {
		bytes += float64(len(f.batches[i%len(f.batches)]) - batchHeaderBytes + model.HeaderSize)
	}
	return bytes
}

// du returns the size of the partition's files.
func (f *feed) du(t *testing.T) (bytes float64) {
	dir := filepath.Join(f.broker.DataDir, model.ShardID{Topic: f.ID}.String())
	out, _ := exec.Command("du", "--bytes", "--summarize", dir).Output() // It fails if a file goes meanwhile, but has the sum of the others.
	if _, err := fmt.Sscan(string(out), &bytes); err != nil {
		t.Fatalf("du %s: %q: %v", dir, out, err)
	}
	return bytes
}

func (f *feed) space(t *testing.T) *admin.TopicSpace {
	var topics admin.List[admin.TopicRow]
	bt.Eventually(t, "the topic has sizes", func() bool {
		f.broker.AdminJSON(t, "topics", &topics, "filter", f.Name)
		return len(topics.Rows) == 1 && topics.Rows[0].Space != nil
	})
	return topics.Rows[0].Space
}

func (f *feed) wantNear(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	t.Logf("%s: %s is %.4g; really %.4g", f.Name, what, got, want)
	if math.Abs(got-want) > tolerance*want {
		t.Errorf("%s: %s is %.4g, but really %.4g", f.Name, what, got, want)
	}
}

func TestLevelAndRatioOfCompressedBatchesAgreeWithDu(t *testing.T) {
	bt.Long(t)
	const (
		recordsPerSecond = 8000
		retention        = time.Minute
		segmentAge       = 10 * time.Second
	)
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "500"})
	b.SkipOnKafka(t, "it has no forecast")
	c := bt.Dial(t, b.Addr)
	configs := map[string]string{"retention.ms": fmt.Sprint(retention.Milliseconds()), "segment.ms": fmt.Sprint(segmentAge.Milliseconds()),
		bt.CompressAfter: "1000", "file.delete.delay.ms": "0", "message.timestamp.type": "LogAppendTime"}
	feeds := []*feed{newFeed(t, b, "lz4", configs, bt.LZ4, 200), newFeed(t, b, "zstd", configs, bt.Zstd, 500)}

	// The level is forecast well before it is reached, and the peak is taken from the first deletions on.
	levels, peaks := make([]float64, len(feeds)), make([]float64, len(feeds))
	began := time.Now()
	for range time.Tick(250 * time.Millisecond) {
		elapsed := time.Since(began)
		if elapsed > retention+3*segmentAge {
			break
		}
		for i, f := range feeds {
			f.fillTo(t, c, int(elapsed.Seconds()*recordsPerSecond))
			if levels[i] == 0 && elapsed > retention*2/3 {
				space := f.space(t)
				bt.Require(t, "the trend", space.Trend, forecast.Levels)
				levels[i] = float64(space.LevelBytes)
			}
			if elapsed > retention {
				peaks[i] = max(peaks[i], f.du(t)) // not in blocks, which XFS allocates ahead and takes back when needed
			}
		}
	}
	for i, f := range feeds {
		f.wantNear(t, "the level", levels[i], peaks[i], 0.2)
		bt.Want(t, "alter", c.AlterTopic(f.Name, bt.Change("retention.ms", 0, new("-1"))), bt.ErrNone)
	}

	for _, when := range []string{"at rest", "after a kill"} {
		for _, f := range feeds {
			bt.Eventually(t, "all is compressed", func() bool { return f.space(t).PendingBytes == 0 })
			sent := f.storedFrom(c.LogStart(f.Topic, 0))
			space := f.space(t)
			f.wantNear(t, "the size of the records "+when, float64(space.ArrivedBytes), sent, 0.02)
			f.wantNear(t, "the ratio "+when, space.Ratio, sent/f.du(t), 0.05)
			bt.Want(t, "whether the batches were unpacked", space.Ratio > 1.3, true)
		}
		b.Kill(t)
		b.Restart(t)
		c = bt.Dial(t, b.Addr)
	}
}
