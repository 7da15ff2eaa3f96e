package brokertest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ShareConsumer fetches and acknowledges one topic for a share group, on a connection of its own. It sends no heartbeats.
// Results are text: "0-4#2" is the offsets 0 to 4 at their second delivery, "p1:" a partition other than the first,
// "error 122" the code of the request, "!3" that of a partition and "ack!121" that of its acknowledgements.
type ShareConsumer struct {
	*Conn
	Topic      Topic
	Group, ID  string
	Partitions []int32 // the partitions to fetch; acknowledgements are for the first
	Epoch      int32   // the session epoch of its next request
	Records    []Record
	Last       *kmsg.ShareFetchResponse
}

// ShareOption changes a ShareFetch.
type ShareOption = func(*kmsg.ShareFetchRequest)

// NewShareConsumer returns a consumer that has no share session yet.
func (b *Broker) NewShareConsumer(t testing.TB, group string, topic Topic) *ShareConsumer {
	t.Helper()
	return &ShareConsumer{Conn: Dial(t, b.Addr), Topic: topic, Group: group, ID: FreshName("m"), Partitions: []int32{0}}
}

// NewQueue creates a share group that consumes a topic from its start. configs are group configs of the form name=value.
func (b *Broker) NewQueue(t testing.TB, topic Topic, configs ...string) (group string, member *ShareMember) {
	t.Helper()
	b.SkipOnKafka(t, "it hands out whole batches")
	member = b.NewShareMember(t, FreshName("queue"), topic.Name)
	for _, config := range append([]string{"share.auto.offset.reset=earliest"}, configs...) {
		name, value, _ := strings.Cut(config, "=")
		if code := member.SetGroupConfig(member.Group, name, value); code != ErrNone {
			t.Fatalf("set %s: error %d", config, code)
		}
	}
	return member.Group, member.Join()
}

// Limit asks for the given number of records, in record_limit mode.
func Limit(records int32) ShareOption {
	return func(q *kmsg.ShareFetchRequest) { q.MaxRecords, q.ShareAcquireMode = records, 1 }
}

// Acking adds acknowledgements, written as for Ack.
func Acking(acks string) ShareOption {
	return func(q *kmsg.ShareFetchRequest) {
		p := &q.Topics[0].Partitions[0]
		for _, batch := range parseAcks(acks) {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(batch))
		}
	}
}

// FetchRequest returns the next ShareFetch, which does not wait.
func (c *ShareConsumer) FetchRequest(options ...ShareOption) *kmsg.ShareFetchRequest {
	q := &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &c.Group, MemberID: &c.ID, ShareSessionEpoch: c.Epoch, MinBytes: 1, MaxBytes: 50 << 20,
		MaxRecords: 500, Topics: []kmsg.ShareFetchRequestTopic{{TopicID: c.Topic.ID}},
	}
	for _, p := range c.Partitions {
		q.Topics[0].Partitions = append(q.Topics[0].Partitions, kmsg.ShareFetchRequestTopicPartition{Partition: p})
	}
	for _, option := range options {
		option(q)
	}
	return q
}

// Poll sends one ShareFetch that does not wait.
func (c *ShareConsumer) Poll(options ...ShareOption) string {
	c.t.Helper()
	return c.Begin(options...)()
}

// Take sends one ShareFetch that waits for records.
func (c *ShareConsumer) Take(options ...ShareOption) string {
	c.t.Helper()
	return c.Poll(append([]ShareOption{Waiting}, options...)...)
}

// Waiting makes a ShareFetch wait for longer than any test runs.
func Waiting(q *kmsg.ShareFetchRequest) { q.MaxWaitMillis = 600_000 }

// Begin sends a ShareFetch, and returns a function that reads its result. That function fails the test unless the response
// holds each acquired record once, and others only in compressed batches.
func (c *ShareConsumer) Begin(options ...ShareOption) func() string {
	c.t.Helper()
	q := c.FetchRequest(options...)
	correlation := c.Send(q, q.Version)
	return func() string {
		c.t.Helper()
		c.Last, c.Records = c.Receive(q, correlation).(*kmsg.ShareFetchResponse), nil
		if c.Last.ErrorCode != ErrNone {
			return fmt.Sprint("error ", c.Last.ErrorCode)
		}
		c.Epoch = q.ShareSessionEpoch + 1
		var words []string
		for _, t := range c.Last.Topics {
			for _, p := range t.Partitions {
				words = append(words, c.read(p)...)
			}
		}
		return cmp.Or(strings.Join(words, " "), "nothing")
	}
}

func (c *ShareConsumer) read(p kmsg.ShareFetchResponseTopicPartition) (words []string) {
	c.t.Helper()
	if p.AcknowledgeErrorCode != ErrNone {
		words = append(words, fmt.Sprint("ack!", p.AcknowledgeErrorCode))
	}
	if p.ErrorCode != ErrNone {
		words = append(words, fmt.Sprint("!", p.ErrorCode))
	}
	var acquired, sent []int64
	for _, a := range p.AcquiredRecords {
		words = append(words, fmt.Sprintf("%d-%d#%d", a.FirstOffset, a.LastOffset, a.DeliveryCount))
		for offset := a.FirstOffset; offset <= a.LastOffset; offset++ {
			acquired = append(acquired, offset)
		}
	}
	batches, err := DecodeBatches(p.Records)
	for _, b := range batches {
		for _, r := range b.Records {
			if _, own := slices.BinarySearch(acquired, r.Offset); own || b.Codec == None {
				sent, c.Records = append(sent, r.Offset), append(c.Records, r)
			}
		}
	}
	if err != nil || !slices.Equal(acquired, sent) {
		c.t.Fatalf("acquired %v, and sent %v: %v", words, sent, err)
	}
	if p.Partition != 0 && len(words) > 0 {
		words[0] = fmt.Sprintf("p%d:%s", p.Partition, words[0])
	}
	return words
}

// parseAcks parses acknowledgements such as "0-4a 5-7arj 8n". The letters are Gap, Accept, Release, reJect and reNew; x is an
// invalid type.
func parseAcks(acks string) (batches []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch) {
	const types = "garjnx"
	for word := range strings.FieldsSeq(acks) {
		var b kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch
		offsets := strings.TrimRight(word, types)
		if n, _ := fmt.Sscanf(offsets, "%d-%d", &b.FirstOffset, &b.LastOffset); n < 2 {
			b.LastOffset = b.FirstOffset
		}
		for _, letter := range word[len(offsets):] {
			b.AcknowledgeTypes = append(b.AcknowledgeTypes, int8(strings.IndexRune(types, letter)))
		}
		batches = append(batches, b)
	}
	return batches
}

// AckRequest returns the next ShareAcknowledge; see parseAcks.
func (c *ShareConsumer) AckRequest(acks string) *kmsg.ShareAcknowledgeRequest {
	return &kmsg.ShareAcknowledgeRequest{Version: 2, GroupID: &c.Group, MemberID: &c.ID, ShareSessionEpoch: c.Epoch,
		IsRenewAck: strings.Contains(acks, "n"),
		Topics: []kmsg.ShareAcknowledgeRequestTopic{{TopicID: c.Topic.ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
			{Partition: c.Partitions[0], AcknowledgementBatches: parseAcks(acks)}}}}}
}

// Ack sends a ShareAcknowledge, and returns "ok" or the error.
func (c *ShareConsumer) Ack(acks string, options ...func(*kmsg.ShareAcknowledgeRequest)) string {
	c.t.Helper()
	q := c.AckRequest(acks)
	for _, option := range options {
		option(q)
	}
	r := c.Request(q, q.Version).(*kmsg.ShareAcknowledgeResponse)
	if r.ErrorCode != ErrNone {
		return fmt.Sprint("error ", r.ErrorCode)
	}
	c.Epoch = q.ShareSessionEpoch + 1
	if code := r.Topics[0].Partitions[0].ErrorCode; code != ErrNone {
		return fmt.Sprint("ack!", code)
	}
	return "ok"
}

// AckAll acknowledges all records that the last fetch acquired, with one verdict.
func (c *ShareConsumer) AckAll(verdict string) string {
	c.t.Helper()
	var acks strings.Builder
	for _, a := range c.Last.Topics[0].Partitions[0].AcquiredRecords {
		fmt.Fprintf(&acks, "%d-%d%s ", a.FirstOffset, a.LastOffset, verdict)
	}
	return c.Ack(acks.String())
}

// ShareOffset returns "start 2 lag 5" for a partition of a share group, or the error. It waits for a leader that is still loading it.
func (c *Conn) ShareOffset(group, topic string, partition int32) string {
	c.t.Helper()
	var g kmsg.DescribeShareGroupOffsetsResponseGroup
	Eventually(c.t, "the leader describes the share-partition", func() bool {
		g = c.Request(describeShareOffsetsRequest(group, topic, partition), 1).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0]
		return g.ErrorCode != ErrNone || g.Topics[0].Partitions[0].ErrorCode != kerr.LeaderNotAvailable.Code
	})
	if g.ErrorCode != ErrNone {
		return fmt.Sprint("error ", g.ErrorCode)
	}
	p := g.Topics[0].Partitions[0]
	if p.ErrorCode != ErrNone {
		return fmt.Sprint("!", p.ErrorCode)
	}
	return fmt.Sprintf("start %d lag %d", p.StartOffset, p.Lag)
}

func describeShareOffsetsRequest(group, topic string, partition int32) kmsg.Request {
	return &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group,
		Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: topic, Partitions: []int32{partition}}}}}}
}

// Offset is ShareOffset for the consumer's first partition.
func (c *ShareConsumer) Offset() string {
	c.t.Helper()
	return c.ShareOffset(c.Group, c.Topic.Name, c.Partitions[0])
}

// Numbered returns a batch of records whose keys and values are their numbers from first on.
func Numbered(first, count int) *Batch {
	records := make([]Record, count)
	for i := range records {
		records[i] = Record{Key: fmt.Append(nil, first+i), Value: fmt.Append(nil, "value ", first+i), Timestamp: Now()}
	}
	return NewBatch(records...)
}
