package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func wantShare(t *testing.T, want string, got ...string) {
	t.Helper()
	bt.Want(t, "share consumer", strings.Join(got, ", "), want)
}

// startWithLongLocks runs a broker on which no acquisition lock expires during a test.
func startWithLongLocks(t *testing.T) *bt.Broker {
	return bt.Start(t, map[string]string{
		"group.share.record.lock.duration.ms":     "3600000",
		"group.share.max.record.lock.duration.ms": "3600000",
	})
}

func TestW35AcknowledgementsSurviveRestarts(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	group, _ := b.NewQueue(t, topic, "errors.deadletterqueue.topic.name=dlq.later")
	a := b.NewShareConsumer(t, group, topic)
	a.MustProduce(topic, 0, bt.Numbered(0, 10))
	wantShare(t, "0-9#1, ok, 2-2#2 5-5#2", a.Take(), a.Ack("0-1a 2-5rjar 8a"), a.Take())
	b.Kill(t)
	b.Restart(t)

	// The dead letter is written even though nobody fetches.
	dead := b.CreateTopic(t, "dlq.later", 1, map[string]string{"errors.deadletterqueue.group.enable": "true"})
	a.Conn = bt.Dial(t, b.Addr)
	bt.Eventually(t, "the letter", func() bool { return a.LogEnd(dead, 0) == 1 && a.Offset() == "start 2 lag 5" })
	wantShare(t, "error 122", a.Ack("6a"))
	a.Epoch = 0
	wantShare(t, "2-2#2 5-5#2 6-7#1 9-9#1, ok", a.Take(), a.AckAll("a"))

	for end := 10; end < 12; end++ { // a clean stop keeps the leader epoch
		b.Stop(t)
		b.Restart(t)
		a = b.NewShareConsumer(t, group, topic)
		a.MustProduce(topic, 0, bt.Numbered(end, 1))
		a.Take()
		bt.Want(t, "records", len(a.Records), 1)
		wantShare(t, "ok", a.AckAll("a"))
	}
}

func TestW33SkippedRecordsAreStored(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	group, _ := b.NewQueue(t, topic, "share.isolation.level=read_committed")
	a := b.NewShareConsumer(t, group, topic)
	a.MustProduce(topic, 0, bt.Numbered(0, 1))
	wantShare(t, "0-0#1, ok", a.Take(), a.Ack("0a"))
	x := a.NewTransactor(topic)
	bt.Want(t, "abort", x.Produce(12, "aborted")+x.End(5, false), 0)
	x.AwaitState("CompleteAbort")
	bt.Eventually(t, "no lag after a restart", func() bool {
		a = b.NewShareConsumer(t, group, topic)
		wantShare(t, "nothing", a.Poll(func(q *kmsg.ShareFetchRequest) { q.MaxWaitMillis = 200 }))
		b.Kill(t)
		b.Restart(t)
		return bt.Dial(t, b.Addr).ShareOffset(group, topic.Name, 0) == "start 3 lag 0"
	})
}

func TestW46StateBeyondATruncatedLogIsForgotten(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	group, _ := b.NewQueue(t, topic)
	a := b.NewShareConsumer(t, group, topic)
	a.MustProduce(topic, 0, bt.Numbered(0, 3))
	a.MustProduce(topic, 0, bt.BatchOf("lost in a power cut", "too"))
	wantShare(t, "0-4#1, ok", a.Take(), a.AckAll("a"))
	b.Kill(t)
	cut := 0
	_ = filepath.WalkDir(b.DataDir, func(path string, _ os.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); strings.Contains(string(content), "lost in a power cut") {
			cut++
			bt.Want(t, "truncate", os.Truncate(path, int64(strings.Index(string(content), "lost in a power cut"))), nil)
		}
		return nil
	})
	bt.Want(t, "segments", cut, 1)
	b.Restart(t)
	a = b.NewShareConsumer(t, group, topic)
	bt.Want(t, "offset", a.MustProduce(topic, 0, bt.Numbered(3, 4)), 3)
	wantShare(t, "3-6#1", a.Take())
}

func TestW47DeletedStateTopicIsMadeAgain(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	group, _ := b.NewQueue(t, topic)
	a := b.NewShareConsumer(t, group, topic)
	a.MustProduce(topic, 0, bt.Numbered(0, 3))
	wantShare(t, "0-2#1, ok", a.Take(), a.Ack("0a"))
	a.Request(bt.DeleteTopicsRequest("__share_group_state"), 5)
	bt.Eventually(t, "a stored acknowledgement", func() bool { return a.Ack("1a") == "ok" })
	b.Kill(t)
	b.Restart(t)
	wantShare(t, "2-2#1", b.NewShareConsumer(t, group, topic).Take())
}

func TestW38DeletedGroupLeavesTombstones(t *testing.T) {
	b := startWithLongLocks(t)
	topic := b.NewTopic(t, 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.Numbered(0, 2))
	kept, _ := b.NewQueue(t, topic)
	gone, member := b.NewQueue(t, topic)
	for _, group := range []string{kept, gone} {
		c := b.NewShareConsumer(t, group, topic)
		wantShare(t, "0-1#1, ok", c.Take(), c.Ack("0a"))
	}
	bt.Want(t, "delete", member.Leave()+member.DeleteGroup(gone), 0)
	state := bt.Topic{Name: "__share_group_state"}
	lookup := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &state.Name}}}
	state.ID = member.Request(lookup, 12).(*kmsg.MetadataResponse).Topics[0].TopicID
	for p := range int32(8) {
		bt.Eventually(t, "one tombstone", func() bool {
			live := map[string]bool{}
			for _, r := range member.Records(state, p, 0) {
				live[string(r.Key[20:])] = r.Value != nil
			}
			return live[kept] && !live[gone]
		})
	}
}
