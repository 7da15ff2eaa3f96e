package limits

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// TestWideFetches sends a Fetch with more partitions than an event loop handles itself. It must wait for records, with and
// without a session, and later requests on its connection must keep their order.
func TestWideFetches(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	const all = 17_000
	topic := b.NewTopic(t, all, nil)
	producer := bt.Dial(t, b.Addr)
	end := int64(0)
	for _, partitions := range []int{5000, all} {
		for _, epoch := range []int32{-1, 0} {
			what := fmt.Sprintf("%d partitions, epoch %d", partitions, epoch)
			req := fetchOf(12, topic, partitions, epoch)
			session := int32(0)
			if epoch == 0 {
				resp := c.Request(req, 12).(*kmsg.FetchResponse)
				bt.Want(t, what+": partitions", len(resp.Topics[0].Partitions), partitions)
				session = resp.SessionID
				req = fetchOf(12, topic, 1, 1)
				req.SessionID = session
			}
			req.MaxWaitMillis, req.MinBytes = 60_000, 1
			if epoch == 0 {
				p := &req.Topics[0].Partitions[0]
				p.Partition, p.FetchOffset = 4321, end
			} else {
				req.Topics[0].Partitions[4321].FetchOffset = end
			}
			correlation := c.Send(req, 12)
			behind := bt.FetchRequest(12, 0, topic, bt.FetchFrom{Partition: 4321, Offset: end})
			second := c.Send(behind, 12)
			producer.MustProduce(topic, 4321, bt.BatchOf("woken"))
			end++
			resp := c.Receive(req, correlation).(*kmsg.FetchResponse)
			bt.Want(t, what+": code", resp.ErrorCode, bt.ErrNone)
			found := 0
			for _, p := range resp.Topics[0].Partitions {
				if len(p.RecordBatches) > 0 {
					bt.Want(t, what+": partition", p.Partition, 4321)
					found++
				}
			}
			bt.Want(t, what+": partitions with records", found, 1)
			bt.Want(t, what+": session", resp.SessionID, session)
			c.Receive(behind, second)
		}
	}
}
