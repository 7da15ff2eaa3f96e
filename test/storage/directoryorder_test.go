package storage

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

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
