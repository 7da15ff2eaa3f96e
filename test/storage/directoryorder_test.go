package storage

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// Regression test: a new directory listed before the old one was refused, with the advice to empty the old one.
func TestOrderOfLogDirsDoesNotMatter(t *testing.T) {
	old, added, third := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "missing")
	var topics []bt.Topic
	for _, dirs := range [][]string{{old}, {added, old}, {third, old, added}, {old, added, third}} {
		b := bt.Start(t, map[string]string{"log.dirs": strings.Join(dirs, ",")})
		c := bt.Dial(t, b.Addr)
		fresh := b.NewTopic(t, 3, nil)
		topics = append(topics, fresh)
		for p := range int32(3) {
			c.MustProduce(fresh, p, bt.BatchOf("a", "b"))
			for _, topic := range topics {
				bt.Want(t, "records", len(c.Records(topic, p, 0)), 2)
			}
		}
		_, codes := logDirs(c, fresh)
		bt.Want(t, "directories", len(codes), len(dirs))
		b.Kill(t)
	}
}

func TestRefusalsDoNotAdviseRemovingData(t *testing.T) {
	b, second := twoDirs(t, "")
	other := bt.Start(t, nil)
	b.Kill(t)
	other.Kill(t)
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	f := func(wants string, dirs ...string) {
		t.Helper()
		text := serveFails(t, binary, strings.Join(dirs, ","))
		if !strings.Contains(text, wants) || regexp.MustCompile(`\b(remove|delete|empty it)\b`).MatchString(text) {
			t.Errorf("%v: want %q and no advice to remove anything:\n%s", dirs, wants, text)
		}
	}
	f("cluster state was in "+b.DataDir, second)
	f("cluster state was in "+b.DataDir, t.TempDir(), second)
	f("only one of the two", other.DataDir, b.DataDir, second)
	f("put it back", t.TempDir(), b.DataDir)
	unreadable := filepath.Join(t.TempDir(), "loop")
	if err := os.Symlink(unreadable, unreadable); err != nil {
		t.Fatal(err)
	}
	f("may hold the cluster state", t.TempDir(), unreadable)
	b.Restart(t)
	b.Stop(t)
	if err := os.RemoveAll(filepath.Join(b.DataDir, "meta")); err != nil {
		t.Fatal(err)
	}
	f("--repair", second, b.DataDir)
}

func TestMetadataLogDirAppliesOnlyToNewNodes(t *testing.T) {
	data, state, old := t.TempDir(), filepath.Join(t.TempDir(), "new"), t.TempDir()
	f := func(dir, metadataDir, wantState string, wantTopics int) {
		t.Helper()
		b := bt.Start(t, map[string]string{"log.dirs": dir, "metadata.log.dir": metadataDir})
		c := bt.Dial(t, b.Addr)
		bt.Want(t, "topics", len(c.Request(kmsg.NewPtrMetadataRequest(), 9).(*kmsg.MetadataResponse).Topics), wantTopics)
		topic := b.NewTopic(t, 4, nil)
		for p := range int32(4) {
			c.MustProduce(topic, p, bt.BatchOf("a"))
		}
		of, _ := logDirs(c, topic)
		bt.Want(t, "directories of the partitions", strings.Join(slices.Compact(slices.Sorted(maps.Values(of))), ","), dir)
		if _, err := os.Stat(filepath.Join(wantState, "meta")); err != nil {
			t.Error(err)
		}
		b.Kill(t)
	}
	f(data, state, state, 0)
	f(data, state, state, 1)
	f(old, "", old, 0)
	f(old, filepath.Join(old, "unused"), old, 1)
	f(old, state, old, 2)

	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	if text := serveFails(t, binary, data); !strings.Contains(text, "cluster state was in "+state) {
		t.Errorf("without the setting:\n%s", text)
	}
	if err := errors.Join(os.Rename(data, data+".x"), os.Rename(state, data), os.Rename(data+".x", state)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("MILLRACE_METADATA_LOG_DIR", state)
	if text := serveFails(t, binary, data); !strings.Contains(text, "mount each volume where it was") || strings.Contains(text, "replace") {
		t.Errorf("with the volumes swapped:\n%s", text)
	}
}
