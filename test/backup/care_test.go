package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/objstore"
	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestOutageIsToldEverywhere(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	s.bucket.Calm()
	dir := t.TempDir()
	b := s.start(dir)
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, tiered())
	doctor := func() string { return millrace(t, withStore(s.bucket, dir, "doctor")...) }
	page := func(path string) func() string {
		return func() string {
			_, body := b.AskAdmin(t, "GET", path)
			return body
		}
	}
	healthy := func(end int) {
		t.Helper()
		await(t, ask(t, b, "topic", "describe", topic.Name),
			`B in the object store for [\d.]+ kB of records, nothing to upload`, fmt.Sprintf(`(?m)^0 +0 +%d .* 0 B +0s`, end))
		await(t, ask(t, b, "cluster", "status"), "object store s3://.*1 tiered partition.*cluster state backed up")
		await(t, metrics(t, b), "store_failing 0", `store_requests_total{operation="PUT"} [1-9]`)
		await(t, doctor, `ok +object store: .*PUT, GET, LIST and DELETE`, `ok +owner of`, `ok +uploads`)
	}
	produce(c, topic, 0, 100)
	healthy(100)

	s.bucket.SetFault(objstoretest.Down())
	produce(c, topic, 100, 200)
	await(t, ask(t, b, "cluster", "status", "--check"), "fails on node 1, which has [\\d.]+ kB to upload .*unavailable", "exit 0")
	await(t, ask(t, b, "topic", "describe", "--json", topic.Name),
		`"tiered_end_offset": ?100`, `"pending_bytes": ?[1-9]`, `"error": ?"PUT s3://`)
	await(t, page("/api/topic?name="+topic.Name), `"tiered_end_offset":100`, `"pending_bytes":[1-9]`, `"error":"PUT s3://`)
	await(t, page("/readyz"), "^ok\nobject store: ")
	await(t, metrics(t, b), "store_failing 1", `store_state_age_seconds [1-9]`)
	await(t, b.Log, "object store is failing")
	await(t, doctor, `serious +object store`, `serious +uploads`, "exit 1")

	s.bucket.SetFault()
	healthy(200)
	await(t, b.Log, "object store works again")
	bt.Want(t, "objects that doctor left", len(s.bucket.Objects(t, "doctor")), 0)
}

func TestBadStoreSettings(t *testing.T) {
	s := newSite(t, objstoretest.NewS3)
	s.bucket.Calm()
	doctor := func(more ...string) string {
		return millrace(t, append(withStore(s.bucket, t.TempDir(), "doctor"), more...)...)
	}
	for _, op := range objstore.Ops() {
		s.bucket.SetFault(objstoretest.Only(objstoretest.Fail(objstore.ErrDenied), op))
		want(t, doctor(), "serious +object store.*\n +"+string(op)+" s3://.*lacks the permission", "exit 1")
	}
	s.bucket.SetFault()
	badURL := map[string]string{"millrace.tier.url": "s3:/bucket"}
	if _, err := bt.Launch(t.TempDir(), badURL); !strings.Contains(fmt.Sprint(err), "s3://BUCKET/PREFIX") {
		t.Errorf("a malformed URL: %v", err)
	}

	// A wrong key does not prevent the start, and correcting it needs no restart.
	key, err := os.ReadFile(s.bucket.Credentials)
	if err != nil {
		t.Fatal(err)
	}
	writeKey := func(text string) {
		if err := os.WriteFile(s.bucket.Credentials, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writeKey(strings.Replace(string(key), objstoretest.KeyID, "WRONG", 1))
	b := s.start(t.TempDir())
	await(t, b.Log, "object store is failing.*key id is unknown")
	want(t, doctor(), "key id is unknown", "exit 1")
	writeKey(string(key))
	s.awaitBackup("exit 0")
	if strings.Contains(b.Log(), objstoretest.KeySecret) {
		t.Error("the log shows the secret key")
	}
}

func TestStoreInTheDataDirectory(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	dir := t.TempDir()
	b := launch(t, dir, map[string]string{"remote.log.storage.system.enable": "true", "millrace.tier.upload.interval.ms": "50"})
	topic := b.NewTopic(t, 1, tiered())
	produce(bt.Dial(t, b.Addr), topic, 0, 100)
	await(t, ask(t, b, "topic", "describe", topic.Name), `(?m)^0 +0 +100 .* 0 B +0s`)
	last := b.NewTopic(t, 1, nil)
	b.Stop(t)
	const noBackup = `warning +backup: the object store is inside the data directory\n.*is no backup`
	want(t, millrace(t, "doctor", "--data-dir", b.DataDir), noBackup)
	s.bucket = &objstoretest.Bucket{URL: "file://" + filepath.Join(b.DataDir, "tier")}
	want(t, millrace(t, withStore(s.bucket, dir, "doctor")...), noBackup)

	// Follow the advice of doctor.
	moved := filepath.Join(t.TempDir(), "moved")
	if err := os.Rename(filepath.Join(b.DataDir, "tier"), moved); err != nil {
		t.Fatal(err)
	}
	s.bucket.URL = "file://" + moved
	want(t, millrace(t, withStore(s.bucket, dir, "doctor")...), "on the data directory's file system", "ok +owner of")
	produce(bt.Dial(t, s.start(dir).Addr), topic, 100, 200)
	s.awaitBackup(row(topic, 200), last.Name)
}

func TestOnlyTheNewestStatesAreKept(t *testing.T) {
	s := newSite(t, objstoretest.NewBucket)
	b := s.start(t.TempDir())
	s.awaitBackup("exit 0")
	first, c := s.bucket.Objects(t, "/state/")[0].Name, bt.Dial(t, b.Addr)
	for n := 51; len(s.bucket.Objects(t, first)) > 0; n++ {
		// A change of the brokers' configs is backed up at once.
		before := s.bucket.Objects(t, "/state/")
		bt.Want(t, "alter", c.AlterBroker("", "millrace.tier.upload.interval.ms", new(fmt.Sprint(n))), bt.ErrNone)
		bt.Eventually(t, "another backup", func() bool {
			now := s.bucket.Objects(t, "/state/")
			return now[len(now)-1].Name != before[len(before)-1].Name
		})
		if n == 200 {
			t.Fatal("no backup is deleted")
		}
	}
	bt.Eventually(t, "ten are kept", func() bool { return len(s.bucket.Objects(t, "/state/")) == 10 })
}
