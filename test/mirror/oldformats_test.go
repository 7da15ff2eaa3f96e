package mirror

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// wrapped compresses a message. For magic 0 it uses lz4, with the wrong header checksum that Kafka writes there (KIP-57).
func wrapped(m bt.Message) bt.Message {
	if m.Magic > 0 {
		return bt.Wrapped(bt.Gzip, m)
	}
	wrapper := bt.Wrapped(bt.LZ4, m)
	wrapper.Value = bt.CompressLZ4(bt.MessageSet(m), lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false))
	wrapper.Value[6] = 0x1a
	return wrapper
}

// asMessages rewrites a Fetch response as from a log of Kafka 0.10. Batches become plain and compressed messages of both magics in turn.
func asMessages(t *testing.T, version int16, frame []byte) []byte {
	resp, head := &kmsg.FetchResponse{Version: version}, 8
	if resp.IsFlexible() {
		head++
	}
	if err := resp.ReadFrom(frame[head:]); err != nil {
		t.Error(err)
	}
	for _, topic := range resp.Topics {
		for i := range topic.Partitions {
			batches, _ := bt.DecodeBatches(topic.Partitions[i].RecordBatches)
			set := []byte{}
			for _, b := range batches {
				for _, r := range b.Records {
					m := bt.Message{Magic: byte(r.Offset / 3 % 2), Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
					if r.Offset/6%2 == 1 {
						m.Offset *= int64(1 - m.Magic) // Inner offsets of magic 1 are relative.
						m = wrapped(m)
						m.Offset = r.Offset
					}
					set = append(set, bt.MessageSet(m)...)
				}
			}
			topic.Partitions[i].RecordBatches = set
		}
	}
	frame = resp.AppendTo(frame[:head:head])
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func TestX28OldFormatsAreCopied(t *testing.T) {
	ownSource(t)
	src, x := proxiedSource(t)
	x.rewriteFetch.Store(new(func(version int16, frame []byte) []byte { return asMessages(t, version, frame) }))
	p := newPair(src, 1)
	name := p.topic("old", 1)
	for i := range 14 {
		p.src.produce(name, 0, fmt.Sprint(i))
	}
	p.start()
	p.caughtUp(name)
	p.dst.kill(0) // The copy's tail is then compared with the source's.
	p.dst.revive()
	p.src.produce(name, 0, "14")
	p.caughtUp(name)
	records := p.dst.read(name, 0, false)
	for i, r := range records {
		if r.Offset != int64(i) || string(r.Value) != fmt.Sprint(i) || (r.Timestamp == -1) != (i/3%2 == 0) {
			t.Errorf("record %d is %+v", i, r)
		}
	}
	bt.Want(t, "records", len(records), 15)
	p.want(0, "verified: 15 records", "status", "--verify")
}
