//go:build sim

package scenario

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// Recovery makes up for a checkpoint that is missing, and nothing for one that is not needed.

func TestCheckpointFollowsAHighWatermarkAndNoRetry(t *testing.T) {
	exactly(t, 3, func(e *exact) {
		p := e.beginPair("replica.lag.time.max.ms=600000")
		e.troubled = true
		topic := p.newTopic(1)
		write := func() { produce(e.conn, toAll(topic, 1, 1, bt.BatchOf("v").Idempotent(7, 0, 0))) }
		checkpointsAfter := func(do func()) float64 {
			return e.increases(e.node, func() {
				do()
				time.Sleep(65 * time.Second) // A checkpoint falls due.
			}, "millrace_engine_checkpoints_total")[0]
		}
		thaw := hang(p.follower, folderOf(topic, 0))
		e.sees("the checkpoints for a record, for its commit and for its retry", "1 1 0",
			checkpointsAfter(write), checkpointsAfter(thaw), checkpointsAfter(write))
	})
}

func TestCheckpointReplacesAShardFileThatIsTorn(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.troubled = true
		e.begin()
		topic := e.newTopic(1)
		e.node.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: ondisk.ShardFileName, WrittenBytes: 10, Err: syscall.ENOSPC})
		e.sees("the first code", fmt.Sprint(bt.ErrKafkaStorage), produce(e.conn, toAll(topic, 1, -1, numbered(0, 10)))[0].ErrorCode)
		e.fill(topic, 0, 1, 10)
		time.Sleep(65 * time.Second) // A checkpoint falls due.
		path := filepath.Join(filepath.Dir(segmentsOf(e.node)[0]), ondisk.ShardFileName)
		e.sees("whether the file is whole", "true", json.Valid(e.contentOf(e.node, path)))
	})
}

// A partition that is years old has thousands of segments.
func TestCheckpointWritesOnlyTheSegmentsThatHaveChanged(t *testing.T) {
	const segments = 300
	exactly(t, 1, func(e *exact) {
		e.begin()
		topic := e.newTopic(1, smallSegments)
		indexBytesFor := func(records int) float64 {
			size := func() (bytes int) {
				for _, path := range filesIn(e.node, "index", ".log") {
					bytes += e.sizeOf(path)
				}
				return bytes
			}
			before := size()
			e.fill(topic, 0, records, 300)
			time.Sleep(65 * time.Second) // A checkpoint falls due.
			return float64(size() - before)
		}
		e.between("the bytes for many new segments", indexBytesFor(3*segments), 20*segments, 500*segments)
		e.between("those for one", indexBytesFor(1), 1, 2000)
	})
}

// Recovery scans nothing below a checkpoint, so entries that are missing there would stay missing.
func TestCheckpointStoresTheIndexEntriesBelowIt(t *testing.T) {
	exactly(t, 1, func(e *exact) {
		e.node.FixedStores = false // A checkpoint is then due after 1 MiB at most.
		e.begin()
		topic := e.newTopic(1)
		for range 3 {
			grown := e.increases(e.node, func() {
				e.fill(topic, 0, 5, 300_000)
				time.Sleep(20 * time.Millisecond) // The checkpoint is committed.
			}, "millrace_engine_checkpoints_total", "millrace_engine_index_entries_total")
			e.sees("whether there are checkpoints, and entries", "true true", grown[0] > 0, grown[1] > 0)
		}
	})
}
