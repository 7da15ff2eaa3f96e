//go:build sim

package scenario

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestE35StreamedRecordSurvivesColdPagesButNoWrongBit(t *testing.T) {
	const size = 3_000_000
	exactly(t, 1, func(e *exact) {
		e.begin("queued.max.request.bytes=5500000", "socket.request.max.bytes=4000000", "message.max.bytes=3900000",
			"millrace.produce.decoded.bytes.max=4000000")
		topic := e.newTopic(1, fsyncEach)
		e.conn.MustProduce(topic, 0, bt.BatchOf("0"+strings.Repeat(" ", size)))
		stalled := func(meanwhile func(*bt.Conn)) (kmsg.Response, error) {
			c, q := e.dial(e.node), bt.FetchRequest(12, 0, topic, bt.FetchFrom{})
			correlation := c.Send(q, q.Version)
			time.Sleep(100 * time.Millisecond) // The socket fills.
			meanwhile(c)
			return c.TryReceive(q, correlation, time.Second)
		}

		response, err := stalled(func(*bt.Conn) { e.evict() })
		e.Check(err)
		e.sees("the records from cold pages", "1", e.numberedIn(response.(*kmsg.FetchResponse).Topics[0].Partitions[0], 0))

		_, _ = stalled(e.reset) // It must leave nothing behind.

		_, err = stalled(func(*bt.Conn) { e.Check(e.node.Disk().FlipBit(segmentsOf(e.node)[0], size-100, 0, false)) })
		e.sees("whether the response with a wrong bit is complete", "false", err == nil)
	})
}
