package protocol

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// backlog is a topic of two partitions, each far longer than a reply, whose records vary in size.
type backlog struct {
	broker *bt.Broker
	conn   *bt.Conn
	topic  bt.Topic
}

const backlogRecords = 40_000

func backlogValue(offset int64) string {
	return fmt.Sprintf("<%d>", offset) + strings.Repeat("v", int(offset/3000%3*300+offset%50))
}

func newBacklog(t *testing.T) backlog {
	b := bt.Start(t, nil)
	b.SkipOnKafka(t, "it sends from its files")
	l := backlog{b, bt.Dial(t, b.Addr), b.NewTopic(t, 2, nil)}
	values := make([]string, 500)
	for offset := int64(0); offset < backlogRecords; offset += int64(len(values)) {
		for i := range values {
			values[i] = backlogValue(offset + int64(i))
		}
		l.conn.MustProduce(l.topic, 0, bt.BatchOf(values...))
		l.conn.MustProduce(l.topic, 1, bt.BatchOf(values...))
	}
	for range 5 { // replies grow with the bytes that the connection has read
		l.conn.FetchParts(l.request(12, [2]int64{}))
	}
	return l
}

const backlogFetchBytes = 4 << 20

func (l backlog) request(version int16, offsets [2]int64) *kmsg.FetchRequest {
	return bt.FetchRequest(version, 0, l.topic, bt.FetchFrom{Partition: 0, Offset: offsets[0], BytesMax: backlogFetchBytes},
		bt.FetchFrom{Partition: 1, Offset: offsets[1], BytesMax: backlogFetchBytes})
}

// take checks the records of a partition from offset next on, and returns the offset after them and the bytes of a cut batch.
func (l backlog) take(t *testing.T, p kmsg.FetchResponseTopicPartition, next int64) (after int64, cut int) {
	t.Helper()
	cut = len(p.RecordBatches)
	if cut > backlogFetchBytes {
		t.Errorf("%d bytes exceed the limit", cut)
	}
	for _, batch := range decoded(t, "records", p.RecordBatches) {
		cut -= 12 + int(*batch.Length)
		for _, r := range batch.Records {
			if offset := batch.BaseOffset + int64(r.OffsetDelta); offset != next || string(r.Value) != backlogValue(next) {
				t.Fatalf("offset %d with value %.20q, want offset %d", offset, r.Value, next)
			}
			next++
		}
	}
	return next, cut
}

// advance fetches once from next, and returns the offsets after the records and the most bytes of a cut batch.
func (l backlog) advance(t *testing.T, version int16, next [2]int64) (after [2]int64, wasted int) {
	t.Helper()
	for i, p := range l.conn.FetchParts(l.request(version, next)) {
		var cut int
		after[i], cut = l.take(t, p, next[i])
		if p.ErrorCode != bt.ErrNone || after[i] == next[i] && after[i] < backlogRecords {
			t.Fatalf("offset %d: error %d, records up to %d", next[i], p.ErrorCode, after[i])
		}
		wasted = max(wasted, cut)
	}
	return after, wasted
}

func TestE27LargeRepliesOfABacklogAreWhole(t *testing.T) {
	const wasteMax, tries = 4 << 10, 10
	l, streamed := newBacklog(t), false
	for _, version := range []int16{4, 12, 4, 12} {
		for next := [2]int64{0, 777}; next != [2]int64{backlogRecords, backlogRecords}; {
			after, wasted := l.advance(t, version, next)
			for try := 1; wasted > wasteMax; try++ { // the kernel evicted a page, which the next fetch loads
				if try == tries {
					t.Fatalf("offsets %v: %d bytes wasted", next, wasted)
				}
				l.advance(t, version, after)
				after, wasted = l.advance(t, version, next)
			}
			next, streamed = after, streamed || wasted > 0
		}
	}
	if !streamed {
		t.Error("no reply was encoded while it was sent")
	}
}

func TestE28DamageUnderALargeReply(t *testing.T) {
	l := newBacklog(t)
	const damaged = 6000
	segments, _ := filepath.Glob(filepath.Join(l.broker.DataDir, fmt.Sprintf("%x-0", l.topic.ID), "*.msg"))
	if l.broker.DataDir == "" {
		t.Skip("needs a data directory")
	}
	if len(segments) != 1 {
		t.Fatalf("segments are %v, want one", segments)
	}
	stored, err := os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(segments[0], os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := file.WriteAt([]byte("!"), int64(bytes.Index(stored, []byte(backlogValue(damaged))))); err != nil {
		t.Fatal(err)
	}
	var next [2]int64
	for next[0] < damaged { // one reply, unless the kernel evicts a page
		next, _ = l.advance(t, 12, next)
	}
	bt.Want(t, "end of the records before the damage", next[0], damaged)
	bt.Want(t, "error at the damage", l.conn.FetchParts(l.request(12, [2]int64{damaged, 0}))[0].ErrorCode, bt.ErrCorruptMessage)
}

func TestE28TopicIsDeletedUnderALargeReply(t *testing.T) {
	l := newBacklog(t)
	request := l.request(12, [2]int64{})
	correlation := l.conn.Send(request, 12)
	deletion := kmsg.NewPtrDeleteTopicsRequest()
	deletion.TopicNames, deletion.TimeoutMillis = []string{l.topic.Name}, 10_000
	bt.Want(t, "deletion", bt.Dial(t, l.broker.Addr).Request(deletion, 5).(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, bt.ErrNone)
	for _, p := range l.conn.Receive(request, correlation).(*kmsg.FetchResponse).Topics[0].Partitions {
		l.take(t, p, 0)
	}
	l.conn.Alive()
}
