package kafka

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"net"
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

// Each batch decompresses to half a round. Another client's request is sent once the loop has begun on them.
func TestRequestThatExpandsIsAppendedInTurns(t *testing.T) {
	const batches = 12
	n := newNetworkTest(t)
	n.create("t", 1)
	large, small := produceZeros("t", hotpath.Defaults().RoundBytes/2), produceZeros("t", 1)
	large.Topics[0].Partitions = slices.Repeat(large.Topics[0].Partitions, batches)

	conn, err := net.Dial("tcp", n.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	other := &networkTest{handlerTest: n.handlerTest, TCPConn: conn.(*net.TCPConn)}
	offsetOf := func(answer []byte) int64 {
		response := small.ResponseKind().(*kmsg.ProduceResponse)
		if err := response.ReadFrom(answer[5:]); err != nil {
			t.Fatal(err)
		}
		return response.Topics[0].Partitions[0].BaseOffset
	}
	other.send(small)
	other.receive(1)

	n.onFrame.Store(new(func(*netio.Exchange) {
		n.onFrame.Store(nil)
		other.send(small)
	}))
	n.send(large, small)
	if offset := offsetOf(other.receive(1)); offset > batches {
		t.Errorf("another client's record has the offset %d, behind all %d batches", offset, batches)
	}
	if offset := offsetOf(n.receive(2)); offset != batches+2 {
		t.Errorf("the connection's next record has the offset %d, and is not the last", offset)
	}
}
