package tier

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// preview is the part of a dry run's JSON that these tests compare.
type preview struct {
	Records int64 `json:"records"`
	AtMost  bool  `json:"at_most"`
}

// dryRun returns the preview of a change of configs.
func (f *fixture) dryRun(changes ...string) (p preview) {
	f.Helper()
	binary, err := bt.Binary()
	bt.Want(f.T, "binary", err, nil)
	cmd := exec.CommandContext(f.Context(), binary, "topic", "alter", f.topic.Name, "--dry-run", "--json", "--timeout", "2m",
		"--broker", f.broker.Addr)
	for _, change := range changes {
		cmd.Args = append(cmd.Args, "-c", change)
	}
	var complaint strings.Builder
	cmd.Env, cmd.Dir, cmd.Stderr = []string{"PATH=" + os.Getenv("PATH")}, f.TempDir(), &complaint
	if out, err := cmd.Output(); err != nil || json.Unmarshal(out, &p) != nil {
		f.Fatalf("the dry run of %v: %v: %s%s", changes, err, out, &complaint)
	}
	return p
}

// wantAsPreviewed makes a change, and expects that exactly the records go that its preview has counted, which are some.
func (f *fixture) wantAsPreviewed(changes ...string) {
	f.Helper()
	start, p := f.offset(-2), f.dryRun(changes...)
	if p.Records == 0 || p.AtMost {
		f.Fatalf("the preview of %v is %+v", changes, p)
	}
	f.mustAlter(changes...)
	f.await(fmt.Sprint(changes, " deletes ", p.Records), func() bool { return f.offset(-2) >= start+p.Records })
	time.Sleep(400 * time.Millisecond) // Retention runs ten more times.
	bt.Want(f.T, fmt.Sprint("the records that ", changes, " has deleted"), f.offset(-2)-start, p.Records)
}

func TestPreviewCountsTheObjectsThatRetentionTakes(t *testing.T) {
	r := startReplicated(t, objstoretest.NewS3, []int32{1, 2, 3}, evictAll)
	for hours, records := range []int64{100, 700, 100, 300, 100, 900, 200, 100} { // An even spread would miss their ends.
		r.fillAt(0, records, func(int64) int64 { return bt.Now() - int64(8-hours)*3600_000 })
		r.awaitUploaded()
	}
	r.awaitEvicted()

	bt.Want(t, "a limit that all fit", r.dryRun("retention.bytes=100000000"), preview{})
	r.wantAsPreviewed(fmt.Sprint("retention.ms=", 6*3600_000+1800_000))
	r.wantAsPreviewed("retention.bytes=350000")
	old := r.cluster.Node(1)
	old.Stop(t)
	r.failOver(old)
	r.wantAsPreviewed("retention.bytes=50000")
	r.wantAsPreviewed("remote.storage.enable=false", "remote.log.delete.on.disable=true")
}

func TestPreviewBoundsWhatHasYetToBeUploaded(t *testing.T) {
	f := start(t, objstoretest.NewS3).with(1)
	f.fillObjects(2, 200)
	f.bucket.SetFault(objstoretest.Only(objstoretest.Down(), objstore.OpPut))
	end := f.fill(2000)
	p := f.dryRun("retention.bytes=500000")
	if !p.AtMost || p.Records < 400 || p.Records > end-400 {
		t.Fatalf("the preview is %+v", p)
	}

	f.bucket.SetFault()
	f.awaitUploaded()
	f.mustAlter("retention.bytes=500000")
	f.await("retention deletes", func() bool { return f.offset(-2) > 0 })
	time.Sleep(400 * time.Millisecond) // It runs ten more times.
	if gone := f.offset(-2); gone > p.Records {
		t.Errorf("%d records have gone, and the preview has said at most %d", gone, p.Records)
	}
}

func TestPreviewThatNeedsAFailingStoreSaysSo(t *testing.T) {
	f := start(t, objstoretest.NewS3).with(1, evictAll)
	f.fillObjects(4, 200)
	f.awaitEvicted()
	f.restart(func(t testing.TB) { // It forgets the manifests, and must not read them again.
		f.broker.Stop(t)
		f.bucket.SetFault(objstoretest.Down())
	})
	f.awaitOutput([]string{"topic", "alter", f.topic.Name, "-c", "retention.bytes=100000", "--dry-run"},
		`millrace: .*partition 0: .*the store is unavailable`)
	f.bucket.SetFault()
}
