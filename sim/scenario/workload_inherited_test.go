//go:build sim

package scenario

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
	"millrace/test/checker"
	"millrace/test/lab"
)

// sourceRetention is a default of a mirror's source that keeps agedValues, which the cluster's own default would delete.
const sourceRetention = "log.retention.hours=720"

func agedValues() []string { return []string{"a", "b", "c"} }

func (s *simulation) expireOften() { s.Set("log.retention.check.interval.ms", "500") }

// newAgedTopic creates a topic without configs on the source, with records that are 20 days old.
func (s *simulation) newAgedTopic(source *lab.Lab) bt.Topic {
	replicas := []int32{1, 2, 3}[:len(source.Nodes)]
	topic := source.NewTopic(s.T, nil, replicas)
	records := bt.Values(time.Now().Add(-20*checker.OneDay).UnixMilli(), agedValues()...)
	bt.Dial(s.T, source.Nodes[0].Addr).MustProduce(topic, 0, bt.NewBatch(records...))
	return topic
}

// redeclare replaces all configs of a promoted topic with none, as a tool does whose declaration has none.
func (s *simulation) redeclare(topic bt.Topic) {
	request := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic.Name}}}
	s.Await("the configs are replaced", func() bool {
		resp, _ := s.ask(bt.Pick(s.Nodes...), request).(*kmsg.AlterConfigsResponse)
		return resp != nil && resp.Resources[0].ErrorCode == 0
	})
}

// verifyAged checks that retention has left the records of newAgedTopic.
func (s *simulation) verifyAged(topic bt.Topic) {
	time.Sleep(2 * time.Second) // several retention checks
	offset := func(timestamp int64) (found int64) {
		s.Await("the leader of the aged topic answers", func() bool {
			resp, _ := s.ask(bt.Pick(s.Nodes...), bt.ListOffsetsRequest(topic, 0, timestamp)).(*kmsg.ListOffsetsResponse)
			if resp == nil {
				return false
			}
			found = resp.Topics[0].Partitions[0].Offset
			return found >= 0
		})
		return found
	}
	if start, end := offset(-2), offset(-1); start != 0 || end != int64(len(agedValues())) {
		s.T.Errorf("the promoted topic %s has the offsets from %d to %d of those that the source's default keeps", topic.Name, start, end)
	}
}
