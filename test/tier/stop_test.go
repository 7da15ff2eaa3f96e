package tier

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// seldom is an upload interval so long that records stay waiting for their upload.
const seldom = "millrace.tier.upload.interval.ms=3600000"

// millrace runs a command without the environment's settings, and returns its output and exit code.
func (f *fixture) millrace(args ...string) (string, int) {
	f.Helper()
	binary, err := bt.Binary()
	bt.Want(f.T, "binary", err, nil)
	cmd := exec.CommandContext(f.Context(), binary, args...)
	cmd.Env, cmd.Dir = []string{"PATH=" + os.Getenv("PATH")}, f.TempDir()
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// drill returns the topic at a broker that is restored from the store as it is now.
func (f *fixture) drill() *fixture {
	f.Helper()
	dir := f.TempDir()
	args := []string{"cluster", "restore", "--from", f.bucket.URL, "--data-dir", filepath.Join(dir, "data"), "--drill", "--dry-run=false"}
	for _, setting := range f.bucket.Settings()[1:] {
		args = append(args, "--set", setting)
	}
	if out, code := f.millrace(args...); code != 0 {
		f.Fatalf("restore: exit %d\n%s", code, out)
	}
	b, err := bt.Launch(dir, f.bucket.SettingsMap(brisk()...))
	bt.Want(f.T, "start", err, nil)
	f.Cleanup(b.End)
	restored := *f
	restored.use(b)
	restored.awaitServed()
	return &restored
}

// fillWaiting appends records that are not due for an upload, as the first of a leader epoch may be. It returns the log end.
func (f *fixture) fillWaiting(records int64) int64 {
	f.Helper()
	f.await("the cluster owns the store", func() bool { return len(f.bucket.Objects(f, "/state/")) > 0 })
	f.await("records wait", func() bool {
		f.fill(1)
		return f.metric("pending_seconds") > 1.5
	})
	return f.fill(records)
}

// queue returns a share group that has accepted the first 40 records.
func (f *fixture) queue() (group string) {
	f.Helper()
	group, _ = f.broker.NewQueue(f, f.topic, "share.record.lock.duration.ms=60000")
	consumer := f.broker.NewShareConsumer(f, group, f.topic)
	bt.Want(f.T, "records", consumer.Take(bt.Limit(40)), "0-39#1")
	bt.Want(f.T, "acknowledgement", consumer.Ack("0-39a"), "ok")
	return group
}

func (f *fixture) wantQueueAt40(group string) {
	f.Helper()
	f.broker.NewShareMember(f, group, f.topic.Name).Join()
	consumer := f.broker.NewShareConsumer(f, group, f.topic)
	for offset := 40; offset < 50; offset++ { // A fetch may return fewer records than its limit, so each asks for one.
		wantMatch(f.T, consumer.Take(bt.Limit(1)), fmt.Sprintf("^%d(-%[1]d)?#1$", offset))
	}
}

func wantMatch(t *testing.T, text, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		t.Fatalf("no match of %s in:\n%s", pattern, text)
	}
}

func TestO65StopUploadsWhatWaits(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket, seldom).with(1)
	end := f.fillWaiting(300)
	group := f.queue()
	f.broker.Stop(t)
	restored := f.drill()
	restored.wantLog(0, end)
	restored.wantQueueAt40(group)
}

func TestO65StopRetriesTheBackupOfTheState(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, seldom).with(1)
	f.fillWaiting(300)
	f.bucket.Calm()
	var puts atomic.Int32
	f.bucket.SetFault(objstoretest.When(func(r objstore.Request) bool {
		return r.Op == objstore.OpPut && strings.Contains(r.Name, "state/") && puts.Add(1) <= 2
	}, objstoretest.Fail(objstore.ErrThrottled)))
	group := f.queue() // The state changes after the fault is set, so no earlier backup can have it.
	f.broker.Stop(t)
	if log := f.broker.Log(); puts.Load() < 3 || strings.Contains(log, "not backed up at the stop") {
		t.Fatalf("the state was sent %d times:\n%s", puts.Load(), log)
	}
	f.drill().wantQueueAt40(group)
}

func TestO65StopSaysWhatItLeaves(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, seldom).with(1)
	held := f.with(1)
	held.write(held.transactor(), "open")
	f.fillWaiting(100)
	f.bucket.SetFault(objstoretest.Down())
	f.broker.Stop(t)
	log := f.broker.Log()
	wantMatch(t, log, "records are left without an upload.*"+f.topic.Name+".*"+objstore.ErrUnavailable.Error())
	wantMatch(t, log, "records are left without an upload.*"+held.topic.Name+".*open transaction")
	wantMatch(t, log, `the stop leaves records.*partitions\W+2`)
}

func TestO66LastNodeOfAClusterUploadsWhatWaits(t *testing.T) {
	for name, replicas := range map[string][]int32{"without a majority": {1, 2, 3}, "only replica": {1}} {
		t.Run(name, func(t *testing.T) {
			r := startReplicatedWith(t, objstoretest.NewBucket, seldom, replicas)
			end := r.fillWaiting(300)
			for _, n := range r.cluster.Nodes {
				n.Stop(t)
			}
			if len(replicas) > 1 {
				bt.Want(t, "a node with a successor uploads", strings.Contains(r.cluster.Node(1).Log(), "before the stop"), false)
			}
			r.drill().wantLog(0, end)
		})
	}
}

func TestO66NodesThatStopTogetherUploadWhatWaits(t *testing.T) {
	r := startReplicatedWith(t, objstoretest.NewBucket, seldom, []int32{1, 2, 3})
	end := r.fillWaiting(300)
	var stops sync.WaitGroup
	for _, n := range r.cluster.Nodes {
		stops.Go(func() { n.Stop(t) })
	}
	stops.Wait()
	r.drill().wantLog(0, end)

	for _, n := range r.cluster.Nodes {
		n.Spawn(t)
	}
	for _, n := range r.cluster.Nodes {
		n.AwaitReady(t)
	}
	r.follow(r.cluster.Nodes[0], bt.InSync)
	end = r.fill(100)
	out, code := r.millrace("cluster", "upload", "--broker", r.broker.Addr)
	bt.Want(t, out, code, 0)
	r.awaitSwept(0, end)
}

func TestO67CommandUploadsOnDemand(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, seldom).with(1)
	other, plain := f.with(2), f.broker.NewTopic(t, 1, nil)
	end := f.fillWaiting(300)
	other.fill(100)
	group := f.queue()
	upload := func(code int, pattern string, args ...string) {
		t.Helper()
		out, got := f.millrace(append([]string{"cluster", "upload", "--broker", f.broker.Addr}, args...)...)
		wantMatch(t, out, pattern)
		bt.Want(t, out, got, code)
	}
	upload(0, "all records of 1 tiered partition, and the cluster state", f.topic.Name)
	bt.Want(t, "uploaded of the other topic", other.offset(earliestPending) > 0, false)
	restored := f.drill()
	restored.wantLog(0, end)
	restored.wantQueueAt40(group)

	upload(1, "is not tiered", plain.Name)
	f.bucket.SetFault(objstoretest.When(ofTopics(objstore.OpPut), objstoretest.Down()))
	upload(1, `(?s)100 records in 1 of 3 partitions to go.*not uploaded: \S+:0, offsets 0 to 99: the object store fails`, "--wait", "3s")
	f.bucket.SetFault()
	upload(0, `"partitions": 3,\s+"left": \[\],\s+"state_backed_up": true`, "--json")
	other.mustAlter(copyOff)
	other.fill(1)
	upload(1, "offsets 100 to 100: uploads are disabled")
}

func TestO68DownloadOnASlowLinkDoesNotBeginAgain(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewS3, "remote.list.offsets.request.timeout.ms=50").with(1, "cleanup.policy=compact")
	for _, key := range []string{"a", "b", "c"} {
		f.conn.MustProduce(f.topic, 0, bt.NewBatch(keyed(key, []byte(key))))
		f.awaitUploaded()
	}
	f.bucket.SetFault(objstoretest.When(ofTopics(objstore.OpGet), objstoretest.Delay(200*time.Millisecond)))
	f.restore()
	bt.Want(t, "values", values(f.read(0, 1)), "a b c")
	bt.Want(t, "an attempt has failed", strings.Contains(f.broker.Log(), "deadline exceeded"), false)
}
