package kafka

import (
	"hash/crc32"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/kafka/errcode"
)

func produceOneRecord(topic string, acks int16) *kmsg.ProduceRequest {
	record := kmsg.Record{Length: 7, Value: []byte("v")}
	batch := kmsg.RecordBatch{Length: 49 + 8, Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: 1, Records: record.AppendTo(nil)}
	batch.CRC = int32(crc32.Checksum(batch.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	req := produceToNone(1)
	req.Acks, req.Topics[0].Topic, req.Topics[0].Partitions[0].Records = acks, topic, batch.AppendTo(nil)
	return req
}

func TestClientsWaitForTheHighWatermark(t *testing.T) {
	n := newNetworkTest(t)
	h := n.handlerTest
	sh := n.s.node.Replica(n.create("t", 1), 0)
	acknowledged := func(offset int64) {
		t.Helper()
		resp := kmsg.ProduceResponse{Version: 9}
		if err := resp.ReadFrom(n.receive(1)[5:]); err != nil {
			t.Fatal(err)
		}
		equal(h, "code", resp.Topics[0].Partitions[0].ErrorCode, errcode.None)
		equal(h, "offset", resp.Topics[0].Partitions[0].BaseOffset, offset)
	}
	readable := func(want int64) {
		t.Helper()
		p := n.fetch(fetchOften("t", 1, 0)).Topics[0].Partitions[0]
		equal(h, "high watermark", p.HighWatermark, want)
		var batch kmsg.RecordBatch
		records := int64(0)
		for b := p.RecordBatches; batch.ReadFrom(b) == nil; b = b[12+batch.Length:] {
			records += int64(batch.NumRecords)
		}
		equal(h, "records", records, want)
	}
	sh.SetReplicatedEnd(0)
	n.send(produceOneRecord("t", 1))
	acknowledged(0)
	readable(0)

	n.send(produceOneRecord("t", -1), produceOneRecord("t", 1))
	answered := &n.s.Metrics().Requests[keyProduce].Count
	for poll := time.Tick(time.Millisecond); answered.Load() < 2; <-poll { // the later acks=1 is done
	}
	equal(h, "finished requests", answered.Load(), 2)
	sh.SetReplicatedEnd(2)
	acknowledged(1)
	acknowledged(2)
	readable(2)
}
