package storage

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// commandPrints runs a command line and checks its output for texts; those that begin with ! must be absent.
func commandPrints(t *testing.T, line string, texts ...string) {
	t.Helper()
	binary, err := bt.Binary()
	bt.Want(t, "build", err, nil)
	out, _ := exec.CommandContext(t.Context(), binary, strings.Fields(line)...).CombinedOutput()
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(string(out), text) == absent {
			t.Errorf("millrace %s: %q absent: %v, want %v:\n%s", line, text, !absent, absent, out)
		}
	}
}

func TestPackedSearch(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"log.retention.ms": "-1"})
	c := bt.Dial(t, b.Addr)
	kept := b.NewPackedTopic(t)
	for i := range int64(20) {
		c.MustProduce(kept, 0, bt.LogBatch(bt.LZ4, 100*i))
	}
	var found struct{ Records []struct{ Offset int64 } }
	b.AdminJSON(t, "records", &found, "topic", kept.Name, "search", `"line":1234}`)
	if len(found.Records) != 1 || found.Records[0].Offset != 1234 {
		t.Errorf("search: %+v", found)
	}
}

// launchGolden starts a broker on a copy of a golden directory.
func launchGolden(t *testing.T, file string) (*bt.Broker, error) {
	if bt.Outside() != "" {
		t.Skip("needs a directory of its own")
	}
	dir := t.TempDir()
	bt.Want(t, "unpack", unpack(file, filepath.Join(dir, "data")), nil)
	b, err := bt.Launch(dir, map[string]string{"millrace.clock.check": "false", "compression.type": "producer"})
	if err == nil {
		t.Cleanup(b.End)
	}
	return b, err
}

func namedTopic(c *bt.Conn, name string) bt.Topic {
	return bt.Topic{Name: name, ID: c.Request(bt.MetadataRequest(name), 12).(*kmsg.MetadataResponse).Topics[0].TopicID}
}

func TestPackedAppendsFollowThoseOfTheFirstRelease(t *testing.T) {
	t.Parallel()
	b, err := launchGolden(t, "testdata/data-4.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	c := bt.Dial(t, b.Addr)
	topic := namedTopic(c, "sequenced")
	commandPrints(t, "config set brokers compression.type=producer --timeout 60s --broker "+b.Addr)
	bt.WantRoundTrip(t, c, topic, "after the upgrade", bt.LogBatch(bt.Zstd, 0))
	bt.Want(t, "codecs", fetchedCodecs(c, topic), "04")
}

// With MILLRACE_TEST_GOLDEN=FILE this test makes its directory.
func TestPackedGoldenDirectoryAndDamage(t *testing.T) {
	t.Parallel()
	if file := os.Getenv("MILLRACE_TEST_GOLDEN"); file != "" {
		b := bt.Start(t, nil)
		topic := b.CreateTopic(t, "packed", 1, map[string]string{"retention.ms": "-1"})
		for codec := bt.None; codec <= bt.Zstd; codec++ {
			bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.LogBatch(codec, 100*int64(codec)))
		}
		b.Kill(t)
		bt.Want(t, "archive", pack(file, b.DataDir), nil)
		return
	}
	b, err := launchGolden(t, "testdata/packed-1.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	c := bt.Dial(t, b.Addr)
	topic := namedTopic(c, "packed")
	c.MustProduce(topic, 0, bt.LogBatch(bt.Gzip, 500))
	bt.Want(t, "codecs", fetchedCodecs(c, topic), "012341")
	for i, batch := range c.Batches(topic, 0, 0) {
		bt.WantRecords(t, "golden", batch.Records, bt.LogBatch(0, 100*int64(i)).Records, 100*int64(i))
	}
	b.Stop(t)
	commandPrints(t, "inspect --records --data-dir "+b.DataDir, "packed with zstd", "key 437")

	files, _ := filepath.Glob(filepath.Join(b.DataDir, "*-0", "*.msg"))
	raw, err := os.ReadFile(files[0])
	bt.Want(t, "read", err, nil)
	raw[bytes.Index(raw, []byte("SNAPPY"))+60] ^= 1
	bt.Want(t, "write", os.WriteFile(files[0], raw, 0o644), nil)
	commandPrints(t, "inspect --data-dir "+b.DataDir, "checksum does not match", "next good offset is 300")
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	bt.Want(t, "before the damage", c.Fetch(topic, 0, 100).ErrorCode, bt.ErrNone)
	bt.Want(t, "at the damage", c.Fetch(topic, 0, 200).ErrorCode, bt.ErrCorruptMessage)
	bt.Want(t, "behind the damage", len(c.Records(topic, 0, 300)), 300)
}
