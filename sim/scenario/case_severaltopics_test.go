//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/hotpath"
	bt "millrace/test/brokertest"
)

// Most clients of the seeds use one topic each. Here every request names several, in any order and in every version.
func TestRequestsForSeveralTopics(t *testing.T) {
	const partitions = 3
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.Thresholds = hotpath.Defaults()
		n.Thresholds.WideRequest = bt.Pick(2, n.Thresholds.WideRequest)
		s.StartAlone()
		conn, topics := bt.Dial(s.T, n.Addr), map[string]bt.Topic{}
		for i := range 4 {
			name := strings.Repeat("t", 1+3*i)
			created := conn.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, partitions, nil)), 7).(*kmsg.CreateTopicsResponse)
			topics[name] = bt.Topic{Name: name, ID: created.Topics[0].TopicID}
		}
		produceVersions, fetchVersions := conn.Versions()[kmsg.Produce.Int16()], conn.Versions()[kmsg.Fetch.Int16()]
		for offset := range int64(fetchVersions[1] - fetchVersions[0] + 1) {
			produce, fetch := kmsg.NewPtrProduceRequest(), bt.FetchRequest(0, 0, bt.Topic{})
			produce.Acks, fetch.Topics = -1, nil
			var want []string
			for _, topic := range topics {
				var parts []bt.Part
				var from []bt.FetchFrom
				for _, p := range rand.Perm(partitions) {
					value := fmt.Sprint(topic.Name, " ", p, " ", offset)
					parts = append(parts, bt.Part{Partition: int32(p), Records: bt.BatchOf(value).Encode()})
					from, want = append(from, bt.FetchFrom{Partition: int32(p), Offset: offset}), append(want, value+": "+value)
				}
				produce.Topics = append(produce.Topics, bt.ProduceRequest(0, 0, topic, parts...).Topics...)
				fetch.Topics = append(fetch.Topics, bt.FetchTopic(topic, from...))
			}
			conn.Request(produce, 3+int16(offset)%(produceVersions[1]-2))

			// A broker that is short of file descriptors leaves some partitions to the next fetch.
			var got []string
			for len(got) < len(want) {
				records := s.fetchAndAdvance(conn, fetch, fetchVersions[0]+int16(offset))
				if len(records) == 0 {
					break
				}
				got = append(got, records...)
			}
			slices.Sort(got)
			slices.Sort(want)
			bt.Want(s.T, fmt.Sprint("the records of Fetch v", fetch.Version), fmt.Sprint(got), fmt.Sprint(want))
		}
	})
}

// fetchAndAdvance describes the records of one response, and moves the request's offsets past them. The response must keep the
// order of the request.
func (s *simulation) fetchAndAdvance(conn *bt.Conn, fetch *kmsg.FetchRequest, version int16) (got []string) {
	for i, topic := range conn.Request(fetch, version).(*kmsg.FetchResponse).Topics {
		for j, p := range topic.Partitions {
			asked := &fetch.Topics[i].Partitions[j]
			bt.Want(s.T, "the partition", p.Partition, asked.Partition)
			bt.Want(s.T, "the error code", p.ErrorCode, 0)

			records, _, err := bt.Delivered(p, asked.FetchOffset)
			if version < 4 {
				var messages []bt.Message
				messages, _, err = bt.DecodeMessages(p.RecordBatches)
				for _, m := range messages {
					records = append(records, bt.Record{Offset: m.Offset, Value: m.Value})
				}
			}
			s.Check(err)

			for _, r := range records {
				got = append(got, fmt.Sprintf("%s %d %d: %s", fetch.Topics[i].Topic, p.Partition, r.Offset, r.Value))
				asked.FetchOffset = r.Offset + 1
			}
		}
	}
	return got
}
