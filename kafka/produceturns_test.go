package kafka

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/internal/hotpath"
	"millrace/netio"
)

// produceZeros returns a Produce with one compressed record of the given size.
func produceZeros(topic string, size int) *kmsg.ProduceRequest {
	record := (&kmsg.Record{Value: make([]byte, size)}).AppendTo(nil)[1:] // without its length
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(append(binary.AppendVarint(nil, int64(len(record))), record...))
	_ = w.Close()

	now := time.Now().UnixMilli()
	b := (&kmsg.RecordBatch{Magic: 2, Attributes: int16(model.CodecGzip), FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1, NumRecords: 1, Records: compressed.Bytes()}).AppendTo(nil)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))

	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 9, 1, 60_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}
	return req
}

// roundEnd is posted during a round, and so runs once that has ended.
type roundEnd func()

func (f roundEnd) RunOnLoop(*netio.Loop) { f() }

// One read takes all the requests, each of which decompresses to half a round.
func TestRoundCountsDecompressedBytes(t *testing.T) {
	const requests = 12
	n := newNetworkTest(t)
	n.create("t", 1)

	frames := 0
	inFirstRound := make(chan int, 1)
	n.onFrame.Store(new(func(x *netio.Exchange) {
		if frames++; frames == 1 {
			x.Conn.Loop().Post(roundEnd(func() { inFirstRound <- frames }))
		}
	}))
	n.send(slices.Repeat([]kmsg.Request{produceZeros("t", hotpath.Defaults().RoundBytes/2)}, requests)...)
	n.receive(requests)

	if got := <-inFirstRound; got > requests/2 {
		t.Errorf("the loop took %d of %d requests before it looked for other work", got, requests)
	}
}
