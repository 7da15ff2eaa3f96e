package legacy

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/errcode"
)

// Fetch is a Fetch request of a version below FetchVersion.
type Fetch struct {
	version    int16
	request    *kmsg.FetchRequest
	partitions map[topicPartition]*kmsg.FetchRequestTopicPartition // If one is named twice, the last entry counts.
	places     map[topicPartition]int                              // in the request as it was sent; a topic has that of its partition wholeTopic
	codecs     map[topicPartition]model.Codec                      // see NoteCodec
	deadline   time.Time
}

type topicPartition struct {
	topic     string
	partition int32
}

const wholeTopic = math.MinInt32

// NewFetch takes ownership of a request.
func NewFetch(req *kmsg.FetchRequest, now time.Time) *Fetch {
	f := &Fetch{version: req.Version, request: req, partitions: map[topicPartition]*kmsg.FetchRequestTopicPartition{},
		codecs: map[topicPartition]model.Codec{}, deadline: now.Add(time.Duration(req.MaxWaitMillis) * time.Millisecond)}
	if req.Version < 3 {
		// These consumers do not take turns among their partitions, and the current version lets only the first exceed a limit.
		req.MaxBytes = math.MaxInt32
		f.places = map[topicPartition]int{}
		for i, t := range req.Topics {
			f.places[topicPartition{t.Topic, wholeTopic}] = i
			for j, p := range t.Partitions {
				f.places[topicPartition{t.Topic, p.Partition}] = j
			}
		}
		shuffle(req.Topics)
		for _, t := range req.Topics {
			shuffle(t.Partitions)
		}
	}
	req.Version = FetchVersion
	for _, t := range req.Topics {
		for i := range t.Partitions {
			f.partitions[topicPartition{t.Topic, t.Partitions[i].Partition}] = &t.Partitions[i]
		}
	}
	return f
}

func shuffle[T any](list []T) {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}

// Request returns the body of a request of FetchVersion for the same records.
func (f *Fetch) Request(now time.Time) []byte {
	left := max(f.deadline.Sub(now), 0)
	f.request.MaxWaitMillis = int32((left + time.Millisecond - 1).Milliseconds()) // Rounding down would end the wait early.
	return f.request.AppendTo(nil)
}

// NoteCodec records how the producer had compressed a partition's first batch in the response to Request. A batch that is stored
// decoded no longer says so itself.
func (f *Fetch) NoteCodec(topic string, partition int32, codec model.Codec) {
	f.codecs[topicPartition{topic, partition}] = codec
}

// Response converts the body of the response to Request, into at most bytesMax bytes of messages, apart from a first one that is larger.
// They are built in scratch as far as it has room.
//
// A message set cannot tell a consumer to skip offsets without records, such as transaction markers, so the consumer asks for them
// again and again. Where they fill the response, it is nil, and Request then begins behind them.
func (c *Converter) Response(
	f *Fetch, body, scratch []byte, bytesMax int, now time.Time,
) (resp *kmsg.FetchResponse, messageBytes int, err error) {
	resp = &kmsg.FetchResponse{Version: FetchVersion}
	if err := resp.ReadFrom(body); err != nil {
		return nil, 0, err
	}
	resp.Version, bytesMax = f.version, min(bytesMax, int(f.request.MaxBytes))
	skipped, hidden := false, false
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			key := topicPartition{t.Topic, p.Partition}
			asked := f.partitions[key]
			set, next, waits, err := c.messages(scratch[:0], p.RecordBatches, f.wanted(key, bytesMax-messageBytes, messageBytes == 0))
			scratch = scratch[min(len(set), cap(scratch)):cap(scratch)]
			if err != nil {
				p.ErrorCode = errcode.Of(err)
			} else if len(set) == 0 && next > asked.FetchOffset {
				asked.FetchOffset, skipped, hidden = next, true, hidden || next < p.HighWatermark && !waits
			}
			p.ErrorCode, p.RecordBatches, messageBytes = knownCode(p.ErrorCode), set, messageBytes+len(set)
			if set == nil {
				p.RecordBatches = []byte{} // Old clients do not expect null.
			}
		}
	}
	if hidden || skipped && messageBytes == 0 && now.Before(f.deadline) && !failed(resp) {
		return nil, 0, nil
	}
	if f.places != nil {
		f.unshuffle(resp.Topics)
	}
	return resp, messageBytes, nil
}

func (f *Fetch) unshuffle(topics []kmsg.FetchResponseTopic) {
	slices.SortStableFunc(topics, func(a, b kmsg.FetchResponseTopic) int {
		return f.places[topicPartition{a.Topic, wholeTopic}] - f.places[topicPartition{b.Topic, wholeTopic}]
	})
	for _, t := range topics {
		slices.SortStableFunc(t.Partitions, func(a, b kmsg.FetchResponseTopicPartition) int {
			return f.places[topicPartition{t.Topic, a.Partition}] - f.places[topicPartition{t.Topic, b.Partition}]
		})
	}
}

func (f *Fetch) wanted(key topicPartition, left int, first bool) wanted {
	p := f.partitions[key]
	w := wanted{from: p.FetchOffset, bytesMax: max(min(int(p.PartitionMaxBytes), left), 0)}
	if f.version >= 2 {
		w.magic = 1
	}
	if f.version < 3 {
		w.messageBytesMax = int(p.PartitionMaxBytes)
		w.producerCodec = f.codecs[key]
	}
	if f.version < 3 && left >= int(p.PartitionMaxBytes) { // The broker's own limit must not look like the consumer's.
		w.oversize = cut
	} else if first {
		w.oversize = whole
	}
	return w
}

func failed(resp *kmsg.FetchResponse) bool {
	return slices.ContainsFunc(resp.Topics, func(t kmsg.FetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.FetchResponseTopicPartition) bool { return p.ErrorCode != errcode.None })
	})
}
