package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

// eager holds settings that upload at once, and keep records whatever their timestamps.
var eager = []string{
	"millrace.tier.upload.interval.ms=50",
	"log.retention.check.interval.ms=50",
	"log.retention.ms=-1",
	"group.initial.rebalance.delay.ms=0",
}

// site is an object store, with helpers that run brokers and commands against it.
type site struct {
	*testing.T
	bucket *objstoretest.Bucket
}

func newSite(t *testing.T, newBucket func(testing.TB) *objstoretest.Bucket) *site {
	bt.Long(t)
	t.Parallel()
	return &site{t, newBucket(t)}
}

func tiered(more ...string) map[string]string {
	configs := map[string]string{"remote.storage.enable": "true"}
	for _, config := range more {
		key, value, _ := strings.Cut(config, "=")
		configs[key] = value
	}
	return configs
}

// launch starts a broker on the directory dir/data.
func launch(t testing.TB, dir string, settings map[string]string) *bt.Broker {
	t.Helper()
	b, err := bt.Launch(dir, settings)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.End()
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", b.Addr, b.LogTail(3000))
		}
	})
	return b
}

func (s *site) start(dir string, more ...string) *bt.Broker {
	s.Helper()
	return launch(s.T, dir, s.bucket.SettingsMap(slices.Concat(eager, more)...))
}

// startCluster runs three nodes. A node that exits is fenced at once, but a stalled one must not be.
func (s *site) startCluster(more ...string) *bt.Cluster {
	s.Helper()
	return bt.StartCluster(s.T, 3, s.bucket.Settings(slices.Concat(eager, more, []string{"broker.session.timeout.ms=60000"})...)...)
}

// millrace runs a command without the environment's settings and keys. Its output ends in a line with the exit code.
func millrace(t testing.TB, args ...string) string {
	t.Helper()
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), bt.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env, cmd.Dir = []string{"PATH=" + os.Getenv("PATH")}, os.TempDir()
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	if strings.Contains(string(out), objstoretest.KeySecret) {
		t.Errorf("%v shows the secret key:\n%s", args, out)
	}
	return fmt.Sprintf("%sexit %d", out, cmd.ProcessState.ExitCode())
}

// withStore is the command line of doctor or restore for the directory dir/data.
func withStore(bucket *objstoretest.Bucket, dir string, args ...string) []string {
	args = append(args, "--data-dir", filepath.Join(dir, "data"))
	for _, setting := range bucket.Settings() {
		args = append(args, "--set", setting)
	}
	return args
}

func (s *site) restore(dir string, flags ...string) string {
	s.Helper()
	return millrace(s.T, withStore(s.bucket, dir, append([]string{"cluster", "restore"}, flags...)...)...)
}

// restored restores into a new directory, and returns it for start.
func (s *site) restored(patterns []string, flags ...string) string {
	s.Helper()
	dir := s.TempDir()
	want(s.T, s.restore(dir, append(flags, "--dry-run=false")...), append(patterns, "exit 0")...)
	return dir
}

// awaitBackup waits until a dry run shows the patterns.
func (s *site) awaitBackup(patterns ...string) {
	s.Helper()
	dir := s.TempDir()
	await(s.T, func() string { return s.restore(dir) }, patterns...)
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		s.Errorf("a dry run made %s", entries[0].Name())
	}
}

// row matches a topic in the output of restore.
func row(topic bt.Topic, offsets int) string { return fmt.Sprintf(`%s +\d+ +%d `, topic.Name, offsets) }

func lacking(text string, patterns []string) int {
	return slices.IndexFunc(patterns, func(p string) bool { return !regexp.MustCompile(p).MatchString(text) })
}

func want(t testing.TB, text string, patterns ...string) {
	t.Helper()
	if i := lacking(text, patterns); i >= 0 {
		t.Fatalf("no match of %s in:\n%s", patterns[i], text)
	}
}

func await(t testing.TB, get func() string, patterns ...string) {
	t.Helper()
	text := get()
	for deadline := time.Now().Add(bt.Patience); lacking(text, patterns) >= 0 && time.Now().Before(deadline); text = get() {
		time.Sleep(100 * time.Millisecond)
	}
	want(t, text, patterns...)
}

// ask returns a function that runs a command against a broker.
func ask(t testing.TB, b *bt.Broker, args ...string) func() string {
	return func() string { return millrace(t, append(args, "--broker", b.Addr)...) }
}

func metrics(t testing.TB, b *bt.Broker) func() string { return func() string { return b.Metrics(t) } }

// produce appends batches of 100 numbered lines to partition 0.
func produce(c *bt.Conn, topic bt.Topic, from, to int64) {
	for n := from; n < to; n += 100 {
		c.MustProduce(topic, 0, bt.LogBatch(bt.None, n))
	}
}

// wantLines waits until partition 0 is served, and expects what produce wrote.
func wantLines(t *testing.T, c *bt.Conn, topic bt.Topic, count int) {
	t.Helper()
	bt.Eventually(t, topic.Name+" is served", func() bool { return c.ListOffset(topic, 0, -1).ErrorCode == 0 })
	var records []bt.Record
	bt.Eventually(t, topic.Name+" is read", func() bool {
		part := c.FetchParts(bt.FetchRequest(12, 100, topic, bt.FetchFrom{Offset: int64(len(records))}))[0]
		batches, err := bt.DecodeBatches(part.RecordBatches)
		if part.ErrorCode != 0 || err != nil {
			t.Fatalf("fetch at %d: error %d, %v", len(records), part.ErrorCode, err)
		}
		for _, b := range batches {
			records = append(records, b.Records...)
		}
		return int64(len(records)) >= part.HighWatermark
	})
	bt.Want(t, "records of "+topic.Name, len(records), count)
	for i, r := range records {
		if r.Offset != int64(i) || string(r.Key) != fmt.Sprint("key ", i) {
			t.Fatalf("record %d has offset %d and key %q", i, r.Offset, r.Key)
		}
	}
}

func commit(t *testing.T, b *bt.Broker, group string, topic bt.Topic, offset int64) {
	t.Helper()
	m := b.NewMember(t, group)
	m.Generation = -1
	bt.Want(t, "commit", m.Commit(8, topic, offset, nil), bt.ErrNone)
}
