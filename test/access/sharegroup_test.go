package access

import (
	"testing"

	"millrace/test/brokertest"
)

func TestW41ShareGroupHidesItsTopics(t *testing.T) {
	f := start(t)
	topic := f.topic("t")
	m := &brokertest.ShareMember{Conn: f.as("alice"), Group: "g", ID: "a", Topics: []string{topic.Name}}
	f.only("read group", "describe topic")
	f.equal(m.Join().Assigned[topic.ID], []int32{0})
	f.codes(m.DescribeShareGroup("g"), 0)
	f.only("read group")
	f.codes(m.BeatAt(0), 29)
	hidden := m.DescribeShareGroup("g")
	f.equal([]any{hidden.ErrorCode, len(hidden.Members)}, []any{29, 0})
}

func TestW41ShareConsumerNeedsBothRightsEachTime(t *testing.T) {
	f := start(t)
	topic := f.topic("t")
	(&brokertest.ShareMember{Conn: f.root, Group: "g", ID: "a", Topics: []string{topic.Name}}).Join()
	f.root.MustProduce(topic, 0, brokertest.Numbered(0, 2))
	c := &brokertest.ShareConsumer{Conn: f.as("alice"), Topic: topic, Group: "g", ID: "a", Partitions: []int32{0}}
	f.only("read group", "read topic")
	f.equal(c.Take(brokertest.Limit(1)), "0-0#1")
	f.only("read group", "describe topic")
	f.equal([]string{c.Ack("0a"), c.Take(), c.Offset()}, "[ack!29 !29 start 0 lag 2]")
	f.only("describe group", "read topic")
	f.equal([]string{c.Ack("0a"), c.Take()}, "[error 30 error 30]")
	f.only("read group")
	f.equal(c.Offset(), "!29")
}
