package storage

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
)

// usage is a broker's resource usage.
type usage struct {
	disk, memory      int64 // bytes
	files, goroutines int
}

func (u usage) String() string {
	return fmt.Sprintf("%d MiB on disk, %d MiB of anonymous memory, %d descriptors, %d goroutines",
		u.disk>>20, u.memory>>20, u.files, u.goroutines)
}

func (u *usage) raise(to usage) {
	u.disk, u.memory = max(u.disk, to.disk), max(u.memory, to.memory)
	u.files, u.goroutines = max(u.files, to.files), max(u.goroutines, to.goroutines)
}

func usageOf(t *testing.T, b *bt.Broker) (u usage) {
	t.Helper()
	u.memory, u.files, u.goroutines = b.ResidentBytes(t), b.OpenFiles(t), b.Goroutines(t)
	_ = filepath.WalkDir(b.DataDir, func(_ string, d fs.DirEntry, err error) error { // files come and go meanwhile
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil {
				u.disk += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
		}
		return nil
	})
	return u
}

const soakKeys = 200

// soakSeconds returns MILLRACE_TEST_SOAK_SECONDS, or a few seconds by default.
func soakSeconds(t *testing.T) time.Duration {
	return time.Duration(bt.Number(t, "MILLRACE_TEST_SOAK_SECONDS", 6)) * time.Second
}

// soak is a broker with all the load that runs against it.
type soak struct {
	load  // of a topic that retention trims
	b     *bt.Broker
	keyed *compacted
}

const soakPartitions = 4

func startSoak(t *testing.T, ctx context.Context, b *bt.Broker) *soak {
	s := &soak{b: b, load: load{expires: true}}
	// These records compress so well that they would not reach the limit within the run.
	s.Workload = checker.NewAlone(t, b, soakPartitions,
		map[string]string{"segment.bytes": "1048576", "retention.bytes": "1048576", "segment.ms": "3000", bt.CompressAfter: "-1"})
	s.StartBulkyProducer(true, 0)
	s.StartBulkyProducer(true, 0)
	s.startGroups(soakPartitions, 1, 1)
	s.startTopics()

	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "segment.ms": "500", "segment.bytes": "1048576",
		"min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "1000"})
	s.keyed = &compacted{t: t, ctx: ctx, broker: b, topic: topic, client: client, last: map[string]*kgo.Record{}}
	return s
}

// putKeys writes some records of few keys, and deletes some.
func (s *soak) putKeys() {
	for range 50 {
		r := &kgo.Record{Key: fmt.Appendf(nil, "key-%d", rand.IntN(soakKeys)), Value: fmt.Append(nil, s.keyed.count)}
		if rand.IntN(50) == 0 {
			r.Value = nil
		}
		s.keyed.put(r)
	}
}

// trimmedAll reports whether retention has deleted records from every partition.
func (s *soak) trimmedAll(t *testing.T) bool {
	c := bt.Dial(t, s.b.Addr) // a connection from the start of the test would have been idle too long
	defer c.NetConn.Close()   // or the open connections would look like a descriptor leak
	for p := range int32(soakPartitions) {
		if c.LogStart(s.Topic, p) == 0 {
			return false
		}
	}
	return true
}

// check verifies the topics: the trimmed one must hold a suffix of the written records, and the keyed one the last record of
// each key.
func (s *soak) check(t *testing.T) {
	t.Helper()
	s.checkTopics()
	s.VerifyRetained()
	s.keyed.settled("the last record of each key", soakKeys+1)
	if errs := s.b.Metric(t, "millrace_engine_clean_errors_total"); errs != 0 {
		t.Errorf("%v compactions failed", errs)
	}
}

// TestSoak runs retention, compaction, topic creations and deletions, producers, and groups of both protocols together. The
// broker's resource usage must stay within limits and not grow from the second quarter of the run to the last. At the end all
// expected data must be there, also after a restart, and the clients' resources must be released.
func TestSoak(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("looks at the disk and the memory of a broker of its own")
	}
	lasts := soakSeconds(t)
	ctx, stop := context.WithTimeout(t.Context(), lasts+5*time.Minute)
	defer stop()
	b := bt.Start(t, bt.ConsumerSettings("log.retention.check.interval.ms", "500", "log.cleaner.backoff.ms", "100",
		"log.segment.delete.delay.ms", "500", "auto.create.topics.enable", "false"))
	bt.Dial(t, b.Addr).Alive()
	fresh := usageOf(t, b)
	s := startSoak(t, ctx, b)
	defer s.Close()
	var quarters [4]usage
	for q, began := 0, time.Now(); q < len(quarters); {
		s.FailOnAnomaly()
		s.putKeys()
		quarters[q].raise(usageOf(t, b))
		if time.Since(began) >= lasts*time.Duration(q+1)/4 && (q < 3 || s.trimmedAll(t)) {
			q++ // Only by one, so that each quarter has a sample on a slow host too.
		}
	}
	s.finishReading()
	s.check(t)
	b.Stop(t)
	b.Restart(t)
	s.check(t)
	s.keyed.client.Close()
	t.Logf("fresh: %s", fresh)
	for i, u := range quarters {
		t.Logf("quarter %d: %s", i+1, u)
	}
	last := quarters[3]
	defer func() {
		t.Logf("at the end: %s; %d and %d records, %d topics came and went",
			last, s.Mark().Acked, s.keyed.count, len(s.exists))
	}()
	bt.Eventually(t, "clients' goroutines and descriptors are given back", func() bool {
		last = usageOf(t, b)
		return last.goroutines <= fresh.goroutines+8 && last.files <= fresh.files+64
	})
	was, is := quarters[1], quarters[3]
	if is.disk > 256<<20 || is.disk > was.disk*5/4+(32<<20) {
		t.Errorf("disk grows: %s, before %s", is, was)
	}
	if is.memory > 192<<20 || is.memory > was.memory*5/4+(32<<20) {
		t.Errorf("memory grows: %s, before %s", is, was)
	}
	if is.files > was.files+64 || is.goroutines > was.goroutines+64 {
		t.Errorf("descriptors or goroutines grow: %s, before %s", is, was)
	}
}
