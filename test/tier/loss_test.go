package tier

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// restore kills the broker, empties its directory and starts it again from the store, once that has the topic.
func (f *fixture) restore() {
	f.Helper()
	binary, err := bt.Binary()
	bt.Want(f.T, "binary", err, nil)
	run := func(dir string, flags ...string) ([]byte, error) {
		args := append([]string{"cluster", "restore", "--from", f.bucket.URL, "--data-dir", dir}, flags...)
		for _, setting := range f.bucket.Settings()[1:] {
			args = append(args, "--set", setting)
		}
		return exec.CommandContext(f.Context(), binary, args...).CombinedOutput()
	}
	f.bucket.Calm()
	f.await("the backup has the topic", func() bool {
		out, _ := run(f.TempDir())
		return strings.Contains(string(out), f.topic.Name)
	})
	f.broker.Kill(f)
	bt.Want(f.T, "wipe", os.RemoveAll(f.broker.DataDir), nil)
	if out, err := run(f.broker.DataDir, "--dry-run=false"); err != nil {
		f.Fatalf("restore: %v\n%s", err, out)
	}
	f.restart(func(testing.TB) {})
}

// lastValues returns the last value of each key, as a read_committed consumer sees a compacted topic.
func (f *fixture) lastValues() map[string]string {
	last := map[string]string{}
	for _, r := range f.read(f.offset(-2), 1) {
		last[string(r.Key)] = strings.TrimRight(string(r.Value), ".")
		if r.Value == nil {
			delete(last, string(r.Key))
		}
	}
	return last
}

func TestO21CompactedTopicComesBackFromItsBackup(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, "log.cleaner.backoff.ms=50").
		with(1, "cleanup.policy=compact", "delete.retention.ms=1", "segment.ms=1", "min.cleanable.dirty.ratio=0", evictAll)
	set := func(key string, value []byte) {
		f.conn.MustProduce(f.topic, 0, bt.NewBatch(bt.Record{Key: []byte(key), Value: value, Timestamp: bt.Now()}))
	}
	holds := func(key string) bool {
		return slices.ContainsFunc(f.read(0, 0), func(record bt.Record) bool { return string(record.Key) == key })
	}
	set("deleted early", []byte("1"))
	for i := range 30 {
		set("overwritten", fmt.Append(nil, i, strings.Repeat(".", 100_000)))
	}
	set("deleted early", nil)
	set("deleted late", []byte("1"))
	f.await("the backup is uploaded anew", func() bool {
		set("ticks", []byte("on"))
		return f.metric("remote_bytes") < 1<<20 && f.offset(earliestPending) > 33 && !holds("deleted early")
	})
	f.awaitUploaded()

	f.bucket.SetFault(objstoretest.Down())
	set("deleted late", nil)
	cleaned := f.broker.Metric(t, "millrace_engine_cleanings_total")
	f.await("compactions", func() bool {
		set("ticks", []byte("on"))
		return f.broker.Metric(t, "millrace_engine_cleanings_total") > cleaned+3
	})
	bt.Want(t, "the tombstone waits for its upload", holds("deleted late"), true)
	f.bucket.SetFault()

	committed, aborted, open := f.transactor(), f.transactor(), f.transactor()
	f.write(committed, "committed")
	f.write(aborted, "aborted")
	f.write(open, "open")
	end := f.offset(-1) - 1
	f.finish(committed, true)
	f.finish(aborted, false)
	f.await("the upload stops before the markers", func() bool { return f.offset(earliestPending) == end })
	bt.Want(t, "nothing is evicted", f.offset(earliestLocal), 0)

	f.restore()
	set("after", []byte("1"))
	bt.Want(t, "last values", fmt.Sprint(f.lastValues()), "map[after:1 committed:committed overwritten:29 ticks:on]")
	bt.Want(t, "all is local", f.offset(earliestLocal), 0)
}

func TestO29TheStoreWinsOverALogThatLostItsEnd(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	f.fill(100)
	retry := f.idempotent()
	f.awaitUploaded()
	f.broker.Kill(t)
	segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", f.broker.DataDir, f.topic.ID))
	bt.Want(t, "as after a power cut", os.Truncate(segments[0], 5000), nil)
	f.restart(func(testing.TB) {})
	bt.Want(t, "local start", f.offset(earliestLocal), 101)
	retry()
	f.wantLog(0, f.fillObjects(1, 10))
}

func TestO30LeaderRollsForwardToWhatTheStoreHas(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	f.fillObjects(2, 100)
	f.await("a backup of the state with the topic", func() bool {
		return slices.ContainsFunc(f.bucket.Objects(t, "/state/"), func(o objstore.Object) bool {
			state, _ := objstore.Get(t.Context(), f.bucket.Store, o)
			return bytes.Contains(state, []byte(f.topic.Name))
		})
	})
	f.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
		return r.Op == objstore.OpPut && strings.Contains(r.Name, "/state/")
	}, objstoretest.Down()))
	f.deleteRecords(120)
	end := f.fillObjects(3, 100)
	f.awaitSwept(120, end)
	f.restore()
	f.bucket.SetFault()
	f.wantLog(120, end)
	end = f.fillObjects(1, 100)
	f.awaitSwept(120, end)
	f.wantLog(120, end)
}

func TestO33CompactedPartitionGoesOnWithoutLostObjectsOnlyIfAllowed(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, "cleanup.policy=compact")
	for _, key := range []string{"a", "b", "c", "d"} {
		f.conn.MustProduce(f.topic, 0, bt.NewBatch(bt.Record{Key: []byte(key), Value: []byte(key), Timestamp: bt.Now()}))
		f.awaitUploaded()
	}
	f.awaitSwept(0, 4)
	f.broker.Kill(t)
	segments, _ := filepath.Glob(fmt.Sprintf("%s/%x-0/*.msg", f.broker.DataDir, f.topic.ID))
	objects := f.objects()
	bt.Want(t, "loss", errors.Join(os.Truncate(segments[0], 300), f.bucket.Store.Delete(t.Context(), objects[1].name),
		f.bucket.Store.Delete(t.Context(), objects[3].name)), nil)
	f.broker.Restart(t)
	f.use(f.broker)
	f.await("the log names the way out", func() bool { return strings.Contains(f.broker.Log(), "offsets 1 to 1 are lost") })
	f.awaitOutput([]string{"cluster", "status"}, "offsets 1 to 1 are lost", "Still being restored")
	off := []string{"remote.storage.enable=false", "remote.log.delete.on.disable=true"}
	bt.Want(t, "tiering off, which would give offsets out again", f.alter(off...), bt.ErrInvalidConfig)
	bt.Want(t, "together with the consent", f.alter(append(off, "unclean.leader.election.enable=true")...), bt.ErrInvalidConfig)
	f.mustAlter("unclean.leader.election.enable=true")
	f.awaitServed()
	f.mustAlter("unclean.leader.election.enable=false")
	f.mustAlter(off...)
	bt.Want(t, "next offset",
		f.conn.MustProduce(f.topic, 0, bt.NewBatch(bt.Record{Key: []byte("e"), Value: []byte("e"), Timestamp: bt.Now()})), 4)
	bt.Want(t, "values", values(f.read(0, 1)), "a c e")
}
