package storage

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"

	bt "millrace/test/brokertest"
)

// TestRetention lets records age and pile up. Idle partitions lose records by age, busy ones by size, and the files are
// deleted.
func TestRetention(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "50", "log.segment.delete.delay.ms": "100",
		bt.CompressAfter: "-1"})
	c := bt.Dial(t, b.Addr)
	files := func() int {
		names, err := filepath.Glob(filepath.Join(b.DataDir, "*", "*.msg*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(names)
	}
	megabyte := bt.BatchOf(string(bytes.Repeat([]byte("x"), 500_000)), string(bytes.Repeat([]byte("x"), 500_000)))

	aged := b.NewTopic(t, 1, map[string]string{"retention.ms": "300"})
	for range 5 {
		c.MustProduce(aged, 0, bt.BatchOf("a", "b"))
	}
	bt.Eventually(t, "an idle partition is empty", func() bool { return c.LogStart(aged, 0) == 10 })
	bt.Want(t, "log end", c.LogEnd(aged, 0), 10)
	bt.Want(t, "a read below", c.Fetch(aged, 0, 3).ErrorCode, bt.ErrOffsetOutOfRange)
	bt.Want(t, "next offset", c.MustProduce(aged, 0, bt.BatchOf("c")), 10)

	large := b.NewTopic(t, 1, map[string]string{"retention.bytes": "2000000", "segment.bytes": "1048576"})
	for range 8 {
		c.MustProduce(large, 0, megabyte)
	}
	bt.Eventually(t, "not more than the setting and a segment", func() bool {
		return c.LogEnd(large, 0)-c.LogStart(large, 0) <= 6
	})
	if start := c.LogStart(large, 0); start < 10 || start > 12 {
		t.Errorf("log start %d: the setting should be kept at least", start)
	}
	emptied := b.NewTopic(t, 1, map[string]string{"retention.bytes": "0"})
	c.MustProduce(emptied, 0, bt.BatchOf("a", "b"))
	bt.Eventually(t, "0 bytes keep nothing", func() bool { return c.LogStart(emptied, 0) == 2 })
	if b.DataDir != "" {
		bt.Eventually(t, "files are gone", func() bool { return files() <= 5 })
	}

	// With both policies, the last record of each key is kept until it expires.
	both := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "600000", "segment.bytes": "1048576"})
	keyed := func(key string, age time.Duration) *bt.Batch {
		return bt.NewBatch(bt.Record{Timestamp: time.Now().Add(-age).UnixMilli(), Key: []byte(key), Value: make([]byte, 600_000)})
	}
	c.MustProduce(both, 0, keyed("old", time.Hour))
	c.MustProduce(both, 0, keyed("new", 0))
	bt.Eventually(t, "the old segment is gone", func() bool { return c.LogStart(both, 0) == 1 })
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	if c.LogStart(both, 0) == 0 || c.LogStart(aged, 0) < 10 || c.LogStart(large, 0) < 10 {
		t.Errorf("log starts %d %d %d after a kill", c.LogStart(both, 0), c.LogStart(aged, 0), c.LogStart(large, 0))
	}

	// An empty policy keeps records forever.
	none := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "", "retention.ms": "1", "segment.ms": "1"})
	c.MustProduce(none, 0, bt.BatchOf("a"))
	short := b.NewTopic(t, 1, map[string]string{"retention.ms": "1"})
	c.MustProduce(short, 0, bt.BatchOf("a"))
	bt.Eventually(t, "another topic's record is gone", func() bool { return c.LogStart(short, 0) == 1 })
	bt.Want(t, "what has no policy stays", c.LogStart(none, 0), 0)
	if got := c.Records(none, 0, 0); len(got) != 1 || !strings.EqualFold(string(got[0].Value), "a") {
		t.Errorf("records %+v", got)
	}
}
