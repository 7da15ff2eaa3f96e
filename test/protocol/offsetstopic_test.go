package protocol

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/meta/config"
	bt "millrace/test/brokertest"
)

func switchOffsetsTopic(t *testing.T, c *bt.Conn, on string) {
	t.Helper()
	code, _ := c.SetBrokerConfigs(true, map[string]string{config.FillOffsetsTopic: on})
	bt.Want(t, "code of the change", code, bt.ErrNone)
}

func awaitOffsetsTopic(t *testing.T, c *bt.Conn, want string) (records int) {
	t.Helper()
	return bt.AwaitOffsetsTopic(t, want, func() *bt.Conn { return c })
}

func commitAlone(t *testing.T, b *bt.Broker, group string, topic bt.Topic, offset int64) {
	t.Helper()
	m := b.NewMember(t, group)
	m.Generation = -1
	bt.Want(t, "code of the commit", m.Commit(8, topic, offset, nil), bt.ErrNone)
}

func TestOffsetsTopicFollowsGroups(t *testing.T) {
	t.Parallel()
	b := bt.StartForConsumers(t, config.FillOffsetsTopic, "true", "group.initial.rebalance.delay.ms", "0")
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	m := b.NewMember(t, "classic", topic.Name)
	m.JoinAlone(t)
	m.Commit(8, topic, 5, nil)
	awaitOffsetsTopic(t, c, "classic:1 classic=5")
	bt.Want(t, "cleanup.policy", *c.TopicConfig(t, "__consumer_offsets", "cleanup.policy").Value, "compact")
	m.Leave()
	awaitOffsetsTopic(t, c, "classic:0 classic=5")
	c.DeleteGroup("classic")
	awaitOffsetsTopic(t, c, "")

	x := c.NewTransactor(topic)
	x.Init(60_000)
	x.Stage(5, "aborted", 6)
	commitAlone(t, b, "plain", topic, 1)
	awaitOffsetsTopic(t, c, "plain=1")
	x.End(5, false)
	x.Stage(5, "committed", 7)
	x.End(5, true)
	awaitOffsetsTopic(t, c, "committed=7 plain=1")
	c.Request(bt.DeleteTopicsRequest(topic.Name), 5)
	awaitOffsetsTopic(t, c, "")

	member := b.NewConsumer(t, "new", b.NewTopic(t, 1, nil).Name)
	member.Join()
	bt.Settle(t, 1, member)
	awaitOffsetsTopic(t, c, "new#3 new#5 new#6 new#7 new#8")
	member.Leave(-1)
	awaitOffsetsTopic(t, c, "new#3 new#6")
}

func TestOffsetsTopicCatchesUpAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{config.FillOffsetsTopic: "false"})
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	for _, group := range []string{"deleted", "kept", "moved"} {
		commitAlone(t, b, group, topic, 1)
	}
	awaitOffsetsTopic(t, c, "")
	bt.Eventually(t, "the log names the setting", func() bool { return strings.Contains(b.Log(), "unless "+config.FillOffsetsTopic) })
	switchOffsetsTopic(t, c, "true")
	bt.Want(t, "records", awaitOffsetsTopic(t, c, "deleted=1 kept=1 moved=1"), 3)

	switchOffsetsTopic(t, c, "false")
	c.DeleteGroup("deleted")
	commitAlone(t, b, "moved", topic, 2)
	b.Kill(t)
	b.Restart(t)
	c = bt.Dial(t, b.Addr)
	switchOffsetsTopic(t, c, "true")
	bt.Want(t, "records", awaitOffsetsTopic(t, c, "kept=1 moved=2"), 5)

	c.Request(bt.DeleteTopicsRequest("__consumer_offsets"), 5)
	bt.Want(t, "records of the new topic", awaitOffsetsTopic(t, c, "kept=1 moved=2"), 2)
}

func TestG33CreatedOffsetsTopicIsTheInternalOne(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{config.FillOffsetsTopic: "false"})
	c := bt.Dial(t, b.Addr)
	for _, name := range []string{"__consumer_offsets", "__transaction_state"} {
		topic := b.CreateTopic(t, name, 5, nil)
		described := c.Request(bt.MetadataRequest(name), 12).(*kmsg.MetadataResponse).Topics[0]
		bt.Want(t, name, fmt.Sprint(described.IsInternal, len(described.Partitions)), "true 5")
		bt.Want(t, "produce", c.ProduceParts(9, -1, topic, bt.Part{Records: bt.BatchOf("v").Encode()})[0].ErrorCode, 17)
	}
	plain := &bt.Member{Conn: c, Group: "plain", Generation: -1}
	bt.Want(t, "commit", plain.Commit(8, b.NewTopic(t, 1, nil), 1, nil), bt.ErrNone)
	switchOffsetsTopic(t, c, "true")
	awaitOffsetsTopic(t, c, "plain=1")
}

func TestG34OffsetsTopicIsListedOnceAGroupExists(t *testing.T) {
	t.Parallel()
	b := bt.Start(t, map[string]string{"auto.create.topics.enable": "false"})
	c, topic := bt.Dial(t, b.Addr), b.NewTopic(t, 1, nil)
	listed := func(mayCreate bool) bool {
		all := c.Request(&kmsg.MetadataRequest{AllowAutoTopicCreation: mayCreate}, 12).(*kmsg.MetadataResponse).Topics
		return slices.ContainsFunc(all, func(t kmsg.MetadataResponseTopic) bool { return *t.Topic == "__consumer_offsets" && t.IsInternal })
	}
	bt.Want(t, "without a group", listed(true), false)
	bt.Want(t, "commit", (&bt.Member{Conn: c, Group: "g", Generation: -1}).Commit(8, topic, 1, nil), bt.ErrNone)
	bt.Want(t, "without and with creation, and afterwards", fmt.Sprint(listed(false), listed(true), listed(false)), "false true true")
}
