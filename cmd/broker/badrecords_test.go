package broker_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/cmd/broker/brokertest"
)

func TestEveryBadRecordIsNamed(t *testing.T) {
	b := brokertest.Start(t, nil)
	c := brokertest.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact", "message.timestamp.after.max.ms": "3600000"})
	// In kinds, k is a record without a key, t one from the future, and a dot a good one.
	f := func(version, codec int16, kinds string, code int16) {
		t.Helper()
		records := brokertest.Values(time.Now().UnixMilli(), strings.Split(kinds, "")...)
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
		answer := c.ProduceParts(version, -1, topic, brokertest.Part{Records: brokertest.NewBatch(records...).Compressed(codec).Encode()})[0]
		want(t, "error code", answer.ErrorCode, code)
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
	for codec := brokertest.None; codec <= brokertest.Zstd; codec++ {
		f(8, codec, "k.kk.k", errInvalidRecord)
		f(9, codec, ".t.t.", errInvalidTimestamp)
		f(13, codec, ".k.tk", errInvalidTimestamp)
	}
	f(9, brokertest.None, strings.Repeat("kk.", 23_000), errInvalidRecord) // on a worker
	want(t, "log end", c.LogEnd(topic, 0), 0)
}

func TestNamedBadRecordsAreBounded(t *testing.T) {
	b := brokertest.Start(t, nil)
	b.SkipOnKafka(t, "the list has a limit")
	topic := b.NewTopic(t, 1, map[string]string{"cleanup.policy": "compact"})
	batch := batchOf(make([]string, 50_000)...).Compressed(brokertest.Zstd).Encode()
	parts := slices.Repeat([]brokertest.Part{{Records: batch}}, 25)
	response := brokertest.Dial(t, b.Addr).Request(brokertest.ProduceRequest(9, -1, topic, parts...), 9).(*kmsg.ProduceResponse)
	for i, answer := range response.Topics[0].Partitions {
		listed := 50_000
		if i >= 20 {
			listed = 1
		}
		want(t, "records listed", len(answer.ErrorRecords), listed)
		want(t, "the message counts all", strings.Contains(*answer.ErrorMessage, "50000 bad records"), true)
	}
}
