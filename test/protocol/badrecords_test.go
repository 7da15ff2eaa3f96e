package protocol

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

func TestEveryBadRecordIsNamed(t *testing.T) {
	b := bt.Start(t, nil)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.after.max.ms": "3600000"})
	// In kinds, k is a record without a key, t one from the future, and a dot a good one.
	f := func(version, codec int16, kinds string, code int16) {
		t.Helper()
		records := bt.Values(time.Now().UnixMilli(), strings.Split(kinds, "")...)
		var bad, named []int32
		for i, kind := range kinds {
			if kind != 'k' {
				records[i].Key = []byte("key")
			}
			if kind == 't' {
				records[i].Timestamp += (24 * time.Hour).Milliseconds()
			}
			if kind != '.' {
				bad = append(bad, int32(i))
			}
		}
		answer := c.ProduceParts(version, -1, topic, bt.Part{Records: bt.NewBatch(records...).Compressed(codec).Encode()})[0]
		bt.Want(t, "error code", answer.ErrorCode, code)
		for i, e := range answer.ErrorRecords {
			named = append(named, e.RelativeOffset)
			reason := map[byte]string{'k': "key", 't': "imestamp"}[kinds[e.RelativeOffset]]
			if i < 1000 && (e.ErrorMessage == nil || !strings.Contains(*e.ErrorMessage, reason)) {
				t.Fatalf("the message of record %d lacks %q", e.RelativeOffset, reason)
			}
		}
		if !slices.Equal(named, bad) {
			t.Errorf("v%d, codec %d, %.10s: the %d records named are not the %d bad ones", version, codec, kinds, len(named), len(bad))
		}
	}
	for codec := bt.None; codec <= bt.Zstd; codec++ {
		f(8, codec, "k.kk.k", bt.ErrInvalidRecord)
		f(9, codec, ".t.t.", bt.ErrInvalidTimestamp)
		f(13, codec, ".k.tk", bt.ErrInvalidTimestamp)
	}
	f(9, bt.None, strings.Repeat("kk.", 23_000), bt.ErrInvalidRecord) // on a worker
	bt.Want(t, "log end", c.LogEnd(topic, 0), 0)
}

func TestNamedBadRecordsAreBounded(t *testing.T) {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "the list has a limit")
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact"})
	batch := bt.BatchOf(make([]string, 50_000)...).Compressed(bt.Zstd).Encode()
	parts := slices.Repeat([]bt.Part{{Records: batch}}, 25)
	response := bt.Dial(t, b.Addr).Request(bt.ProduceRequest(9, -1, topic, parts...), 9).(*kmsg.ProduceResponse)
	for i, answer := range response.Topics[0].Partitions {
		listed := 50_000
		if i >= 20 {
			listed = 1
		}
		bt.Want(t, "records listed", len(answer.ErrorRecords), listed)
		bt.Want(t, "the message counts all", strings.Contains(*answer.ErrorMessage, "50000 bad records"), true)
	}
}
