package mirror

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	bt "millrace/test/brokertest"
)

func TestX33CopyThatIsCompressedAtRestNeedsNoFurtherSpace(t *testing.T) {
	ownSource(t)
	p := newPair(newSource(t, 1), 1, bt.CompressAfter+"=0")
	name := p.topic("t", 1)
	client := p.src.newClient(kgo.ProducerBatchCompression(kgo.Lz4Compression()), kgo.ProducerBatchMaxBytes(4<<10))
	defer client.Close()
	var records []*kgo.Record
	for i := range 20_000 {
		records = append(records, &kgo.Record{Topic: name, Value: fmt.Appendf(nil, `{"service":"checkout","path":"/orders","line":%d}`, i)})
	}
	must(t, client.ProduceSync(p.src.ctx(), records...).FirstErr())

	p.start()
	p.caughtUp(name)
	await(t, "compression at rest", func() error { return equal(p.dst.size(name) < p.src.size(name)/2, true) })
	p.want(0, `what is left to copy takes \d+ B with`, "start", p.src.addrs[0])
}
