package storage

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// backUp copies a path in a broker's data directory between a stop and a start. putBack kills the broker, and starts it on the copy.
func backUp(t *testing.T, b *bt.Broker, name string) (putBack func()) {
	path, backup := filepath.Join(b.DataDir, name), filepath.Join(t.TempDir(), "backup")
	replace := func(to, from string) {
		bt.Want(t, "remove", os.RemoveAll(to), nil)
		bt.Want(t, "copy", exec.Command("cp", "-a", from, to).Run(), nil)
	}
	b.Stop(t)
	replace(backup, path)
	b.Restart(t)
	return func() {
		b.Kill(t)
		replace(path, backup)
		b.Restart(t)
	}
}

// loseState kills a broker and repairs it from the copy of the cluster state that it made at startup.
func loseState(t *testing.T, b *bt.Broker) {
	b.Kill(t)
	bt.Want(t, "remove", os.RemoveAll(filepath.Join(b.DataDir, "meta")), nil)
	(&stoppedLog{Broker: b}).inspect(t, 0, "rebuilt from", "--repair", "--dry-run=false")
	b.Restart(t)
}

func TestK26RepairedStateGivesOutNoProducerIDTwice(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	b.Stop(t)
	b.Restart(t)
	produce := func(value string) int64 {
		c := bt.Dial(t, b.Addr)
		id, epoch := c.ProducerID()
		return c.MustProduce(topic, 0, bt.BatchOf(value).Idempotent(id, epoch, 0))
	}
	produce("first")
	loseState(t, b)
	bt.Want(t, "offset of another producer's record", produce("second"), 1)
}

func TestK26RestoredDirectoryAvoidsTheIDsOfRunningProducers(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, nil)
	putBack := backUp(t, b, ".")
	running, _ := bt.Dial(t, b.Addr).ProducerID()
	putBack()
	if id, _ := bt.Dial(t, b.Addr).ProducerID(); id == running { // by chance once in a million runs
		t.Errorf("two producers have the id %d", id)
	}
}

func TestK27LostConfigChangeHoldsRetentionAndCompaction(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"log.retention.check.interval.ms": "20", "log.cleaner.backoff.ms": "20"})
	expiring := b.NewTopic(t, 1, map[string]string{"retention.ms": "1"})
	compacted := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "max.compaction.lag.ms": "1"})
	b.Stop(t)
	b.Restart(t)
	c := bt.Dial(t, b.Addr)
	bt.Want(t, "longer retention", c.AlterTopic(expiring.Name, bt.Change("retention.ms", 0, new("-1"))), 0)
	bt.Want(t, "no compaction", c.AlterTopic(compacted.Name, bt.Change("cleanup.policy", 0, new("delete"))), 0)
	record := bt.Record{Key: []byte("k"), Value: []byte("v"), Timestamp: bt.Now()}
	c.MustProduce(expiring, 0, bt.NewBatch(record))
	c.MustProduce(compacted, 0, bt.NewBatch(record, record))

	loseState(t, b)
	for range 2 { // the hold outlasts a restart
		c = bt.Dial(t, b.Addr)
		bt.Eventually(t, "retention has had its turns", func() bool {
			return b.Metric(t, "millrace_engine_retention_held_total") >= 10 || c.LogStart(expiring, 0) > 0
		})
		bt.Want(t, "log start", c.LogStart(expiring, 0), 0)
		bt.Want(t, "records of one key", len(c.Records(compacted, 0, 0)), 2)
		b.Stop(t)
		b.Restart(t)
	}

	hold := filepath.Join(b.DataDir, "retention.hold")
	bt.Want(t, "the log names the file", strings.Contains(b.Log(), hold), true)
	b.Stop(t)
	bt.Want(t, "remove", os.Remove(hold), nil)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	bt.Eventually(t, "both go on", func() bool { return c.LogStart(expiring, 0) == 1 && len(c.Records(compacted, 0, 0)) == 1 })
}

func TestG26OffsetBeyondARestoredLogIsReported(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, nil)
	topic := b.NewTopic(t, 1, nil)
	commit := func(group string, offset int64) {
		m := b.NewMember(t, group)
		m.Generation = -1
		bt.Want(t, "commit", m.Commit(8, topic, offset, nil), 0)
	}
	c := bt.Dial(t, b.Addr)
	c.MustProduce(topic, 0, bt.BatchOf("kept"))
	c.MustProduce(topic, 0, bt.BatchOf("lost in a power cut"))
	commit("at-the-end", 1)
	commit("beyond-the-end", 2)
	b.Kill(t)
	segments, _ := filepath.Glob(filepath.Join(b.DataDir, "*-0", "*.msg"))
	content, err := os.ReadFile(segments[0])
	bt.Want(t, "read", err, nil)
	bt.Want(t, "truncate", os.Truncate(segments[0], int64(strings.Index(string(content), "lost in a power cut"))), nil)
	b.Restart(t)
	bt.Want(t, "the group beyond the end is named", strings.Contains(b.Log(), `"group":"beyond-the-end","topic"`), true)
	bt.Want(t, "the other is named", strings.Contains(b.Log(), `"group":"at-the-end","topic"`), false)
}
