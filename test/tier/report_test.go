package tier

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"testing"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// awaitText waits until a text matches all patterns.
func (f *fixture) awaitText(get func() string, patterns ...string) {
	f.Helper()
	for deadline := time.Now().Add(bt.Patience); ; time.Sleep(100 * time.Millisecond) {
		text := get()
		i := slices.IndexFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(text) })
		if i < 0 {
			return
		} else if time.Now().After(deadline) {
			f.Fatalf("no match of %s in:\n%s", patterns[i], text)
		}
	}
}

// awaitOutput runs a command at the broker, without the environment's settings, until its output matches all patterns.
func (f *fixture) awaitOutput(args []string, patterns ...string) {
	f.Helper()
	binary, err := bt.Binary()
	bt.Want(f.T, "binary", err, nil)
	f.awaitText(func() string {
		ctx, cancel := context.WithTimeout(f.Context(), bt.Patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, binary, append(args, "--broker", f.broker.Addr)...)
		cmd.Env, cmd.Dir = []string{"PATH=" + os.Getenv("PATH")}, f.TempDir()
		out, _ := cmd.CombinedOutput()
		return string(out)
	}, patterns...)
}

func TestO34RecordsThatAreNotUploadedAreToldWithTheReason(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1)
	told := func(backlog, column, level string) {
		t.Helper()
		f.awaitOutput([]string{"topic", "describe", f.topic.Name}, backlog, `(?m)^0 .* `+column+`$`)
		f.awaitOutput([]string{"cluster", "status"}, backlog)
		f.awaitOutput([]string{"doctor", "--data-dir", f.broker.DataDir}, level+` +uploads.*`+backlog)
	}
	f.fillObjects(1, 10)
	open := f.transactor()
	f.write(open, "open")
	f.fill(100)
	told(`1\d\d\.\d kB to upload \([1-9]\w+ behind; 1 partition held by an open transaction\)`,
		`kB +[1-9]\w+, held by an open transaction`, "note")
	f.awaitMetric("pending_seconds", 1)
	f.finish(open, true)
	told(`(?m)nothing to upload(;|$)`, `0 B +0s`, "ok")

	f.mustAlter("remote.log.copy.disable=true")
	f.fill(200)
	told(`2\d\d\.\d kB to upload \(uploads are disabled for 1 partition by remote.log.copy.disable\)`,
		`2\d\d\.\d kB +uploads are disabled`, "note")
	bt.Want(t, "the age, which an alert watches", f.metric("pending_seconds"), 0)
}

func TestO35LostObjectIsToldWithItsOffsets(t *testing.T) {
	bt.Long(t)
	f := start(t, objstoretest.NewBucket).with(1, evictAll)
	end := f.fillObjects(4, 100)
	f.awaitEvicted()
	f.awaitSwept(0, end)
	objects := f.objects()
	told := func(o object, cause error) {
		t.Helper()
		if cause != nil {
			t.Fatal(cause)
		}
		offsets := fmt.Sprintf("offsets %d to %d", o.Base, o.End-1)
		f.awaitOutput([]string{"consume", f.topic.Name, "--from", fmt.Sprint(o.Base), "--timeout", "1s"},
			"KAFKA_STORAGE_ERROR; these records are only in the object store, which fails: .*"+offsets,
			o.Name(o.Shard), "millrace cluster status")
		f.awaitOutput([]string{"cluster", "status"}, "object store fails on node 1.*"+offsets, o.Name(o.Shard))
	}
	told(objects[0], f.bucket.Store.Delete(t.Context(), objects[0].name)) // its footer is in memory
	f.restart(f.broker.Stop)
	told(objects[1], f.bucket.Store.Delete(t.Context(), objects[1].name))
	objects[2].data[objects[2].Chunks[0].Size/2] ^= 4
	told(objects[2], objstore.PutBytes(t.Context(), f.bucket.Store, objects[2].name, objects[2].data))
}

func TestO36ReadersAreToldOfAnOutageOnEveryNode(t *testing.T) {
	// The session timeout also bounds a forwarded request. A stall may outlast it, so these steps retry.
	r := startReplicatedWith(t, objstoretest.NewS3, "broker.session.timeout.ms=2000", []int32{1}, evictAll)
	r.await("a record is taken", func() bool { return r.conn.Produce(r.topic, 0, bt.BatchOf("a").Encode()).ErrorCode == 0 })
	r.await("and evicted", func() bool { return r.conn.ListOffset(r.topic, 0, earliestLocal).Offset > 0 })
	r.bucket.SetFault(objstoretest.Down())
	r.awaitOutput([]string{"consume", r.topic.Name, "--timeout", "1s"},
		"only in the object store, which fails: .*unavailable", "millrace cluster status")
	for _, target := range []string{"records?offset=0", "records?time=1", "topic/records?order=oldest"} {
		r.awaitText(func() string {
			_, body := r.cluster.Node(2).AskAdmin(t, "GET", "/api/"+target+"&topic="+r.topic.Name)
			return body
		}, "object store", "the store is unavailable")
	}
}
