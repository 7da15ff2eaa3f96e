package accesstest

import (
	"testing"

	"millrace/cmd/broker/brokertest"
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
