package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	bt "millrace/test/brokertest"
)

// Regression test: the compaction process outlived a killed broker and wrote to a data directory that was no longer locked.
func TestCompactorDoesNotOutliveTheLock(t *testing.T) {
	b := bt.Start(t, map[string]string{"log.cleaner.backoff.ms": "20", "log.cleaner.io.max.bytes.per.second": "1024"})
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "1048576", "min.cleanable.dirty.ratio": "0"})
	c := bt.Dial(t, b.Addr)
	const records = 12
	for range records {
		c.MustProduce(topic, 0, bt.NewBatch(bt.Record{Key: []byte("k"), Value: bytes.Repeat([]byte("v"), 900_000)}))
	}
	var orders *os.File
	pid := 0
	bt.Eventually(t, "a compaction process that holds both locks", func() bool {
		pid = compactorOf(b.Pid)
		held := map[string]bool{}
		descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, descriptor := range descriptors {
			target, _ := os.Readlink(descriptor)
			held[filepath.Base(target)] = true
		}
		if held["broker.lock"] && held["LOCK"] {
			// With its input kept open the process cannot notice the broker's death by itself.
			orders, _ = os.OpenFile(fmt.Sprintf("/proc/%d/fd/0", pid), os.O_WRONLY|syscall.O_NONBLOCK, 0)
		}
		return orders != nil
	})
	defer orders.Close()
	b.Kill(t)
	b.Restart(t)
	if open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)); len(open) > 0 {
		t.Errorf("the old compaction process still has open files: %v", open)
	}
	bt.Want(t, "log end", bt.Dial(t, b.Addr).LogEnd(topic, 0), records)
}
