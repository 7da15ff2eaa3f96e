//go:build sim

package scenario

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// Each of these batches is too much work for an event loop, so it is a worker that finds the partition outside the transaction.
func TestT54TransactionBeginsWithABatchForAWorker(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		conn := bt.Dial(s.T, s.Nodes[0].Addr)
		f := func(codec int16, size int, configs map[string]string) {
			x := conn.NewTransactor(s.Nodes[0].NewTopic(s.T, 1, configs))
			batch := bt.BatchOf(strings.Repeat("v", size)).Idempotent(x.ProducerID, x.Epoch, 0).Compressed(codec)
			batch.Attributes |= bt.TransactionalBit
			req := x.ProduceRequest("")
			req.Topics[0].Partitions[0].Records = batch.Encode()
			bt.RequireCode(s.T, "Produce", lab.ProducedPart(conn.Request(req, 12)).ErrorCode, bt.ErrNone)
			bt.RequireCode(s.T, "EndTxn", x.End(5, true), bt.ErrNone)
			x.AwaitState("CompleteCommit")
			bt.Require(s.T, "the end after the record and its marker", conn.LogEnd(x.Topic, 0), 2)
		}
		f(bt.None, 100, map[string]string{"compression.type": "lz4"})
		f(bt.Snappy, 2<<20, nil)
		f(bt.None, 5<<20, map[string]string{"max.message.bytes": "8000000"})
	})
}
