package backup

import (
	"strings"
	"testing"

	"millrace/objstore/objstoretest"
	bt "millrace/test/brokertest"
)

func TestTopicsThatWouldComeBackEmptyAreNamed(t *testing.T) {
	const warning = "would come back empty"
	s := newSite(t, objstoretest.NewBucket)
	b := s.start(t.TempDir())
	c, kept, plain := bt.Dial(t, b.Addr), b.NewTopic(t, 1, tiered()), b.NewTopic(t, 2, nil)
	produce(c, kept, 0, 100)
	// The internal topic of share groups is not tiered either, but the backup has their state.
	group, _ := b.NewQueue(t, kept)
	consumer := b.NewShareConsumer(t, group, kept)
	bt.Want(t, "records", consumer.Take(bt.Limit(100)), "0-99#1")
	bt.Want(t, "acknowledgement", consumer.Ack("0-99a"), "ok")

	named := `(?m)1 topic without remote.storage.enable ` + warning + ` from a restore: ` + plain.Name + `$`
	listed := `"untiered_topics": \[\s*"` + plain.Name + `"\s*\]`
	await(t, ask(t, b, "cluster", "status", "--check"), named, "exit 0")
	want(t, ask(t, b, "cluster", "status", "--json")(), listed)
	want(t, ask(t, b, "cluster", "upload")(), named, "exit 0")
	want(t, ask(t, b, "cluster", "upload", "--json")(), listed)
	want(t, s.restore(t.TempDir()), named, "exit 0")

	silent := func(out string) {
		t.Helper()
		if strings.Contains(out, warning) || !strings.HasSuffix(out, "exit 0") {
			t.Errorf("want success without a warning, got:\n%s", out)
		}
	}
	silent(ask(t, b, "cluster", "upload", kept.Name)())
	bt.Want(t, "tier the topic", c.AlterTopic(plain.Name, bt.Change("remote.storage.enable", 0, new("true"))), bt.ErrNone)
	silent(ask(t, b, "cluster", "upload")())
	silent(ask(t, b, "cluster", "status")())
	silent(s.restore(t.TempDir()))

	storeless := launch(t, t.TempDir(), nil)
	storeless.NewTopic(t, 1, nil)
	silent(ask(t, storeless, "cluster", "status")())
}
