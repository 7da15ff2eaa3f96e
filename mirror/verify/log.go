package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
)

const (
	fetchBytes = 4 << 20
	// patience is long enough for an election and a few rounds of a mirror.
	patience   = 15 * time.Second
	retryPause = 250 * time.Millisecond
)

// eventually retries check until it passes, and returns its last error if that does not happen within patience. The time is
// counted from the first failure, since the transfer before it may have taken arbitrarily long.
func eventually(ctx context.Context, check func() error) error {
	for deadline := (time.Time{}); ; {
		err := check()
		if deadline.IsZero() {
			deadline = time.Now().Add(patience)
		}
		if err == nil || errors.Is(err, kerr.OffsetOutOfRange) || time.Now().After(deadline) {
			return err
		}
		if !sleep.For(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// side is one of the two clusters.
type side struct {
	name         string
	client       *kgo.Client
	admin        *kadm.Client
	decompressor kgo.Decompressor
}

func newSide(name string, client *kgo.Client) side {
	return side{name, client, kadm.NewClient(client), decompressor{kgo.DefaultDecompressor()}}
}

type topicInfo struct {
	name                 string
	id                   [16]byte
	compacted            bool
	leaders              map[int32]int32
	starts, stable, ends kadm.ListedOffsets
}

func (s side) describe(ctx context.Context, name string) (t topicInfo, err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s: %w", s.name, err)
		}
	}()
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}}).RequestWith(ctx, s.client)
	if err != nil || len(metadata.Topics) != 1 {
		return t, cmp.Or(err, errors.New("it does not list the topic"))
	}
	if err := kerr.ErrorForCode(metadata.Topics[0].ErrorCode); err != nil {
		return t, err
	}
	t = topicInfo{name: name, id: metadata.Topics[0].TopicID, leaders: map[int32]int32{}}
	for _, p := range metadata.Topics[0].Partitions {
		t.leaders[p.Partition] = p.Leader
	}
	configs, err := s.configs(ctx, []string{name})
	if err != nil {
		return t, err
	}
	policy := configs[name]["cleanup.policy"]
	t.compacted = strings.Contains(policy.MaybeValue(), "compact")
	for into, list := range map[*kadm.ListedOffsets]func(context.Context, ...string) (kadm.ListedOffsets, error){
		&t.starts: s.admin.ListStartOffsets, &t.stable: s.admin.ListCommittedOffsets, &t.ends: s.admin.ListEndOffsets} {
		*into, err = list(ctx, name)
		if cmp.Or(err, into.Error()) != nil {
			return t, cmp.Or(err, into.Error())
		}
		if len((*into)[name]) < len(t.leaders) {
			return t, errors.New("it does not report the offsets of all partitions")
		}
	}
	return t, nil
}

// log reads one partition.
type log struct {
	side
	topic     topicInfo
	partition int32
	// committed omits markers and aborted records, which compaction removes at different times on the two sides.
	committed bool

	start, end, next int64
	records          []*kgo.Record
}

func (s side) open(t topicInfo, partition int32, committed bool) *log {
	l := &log{side: s, partition: partition, committed: committed}
	l.adopt(t)
	l.next = l.start
	return l
}

func (l *log) adopt(t topicInfo) {
	l.topic, l.start, l.end = t, t.starts[t.name][l.partition].Offset, t.ends[t.name][l.partition].Offset
	if l.committed {
		l.end = t.stable[t.name][l.partition].Offset
	}
}

func (l *log) refresh(ctx context.Context) error {
	return eventually(ctx, func() error {
		t, err := l.describe(ctx, l.topic.name)
		if err == nil {
			l.adopt(t)
		}
		return err
	})
}

// seek skips forward to offset. It never moves backwards.
func (l *log) seek(offset int64) {
	for l.next = max(l.next, offset); len(l.records) > 0 && l.records[0].Offset < offset; {
		l.take()
	}
}

// peek returns the next record below an offset, or nil.
func (l *log) peek(ctx context.Context, below int64) (*kgo.Record, error) {
	for len(l.records) == 0 && l.next < below {
		err := eventually(ctx, func() error {
			err := l.fetch(ctx)
			if err != nil {
				err = cmp.Or(l.refresh(ctx), err)
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("read %s at offset %d: %w", l.name, l.next, err)
		}
	}
	if len(l.records) == 0 || l.records[0].Offset >= below {
		return nil, nil
	}
	return l.records[0], nil
}

func (l *log) take() *kgo.Record {
	r := l.records[0]
	l.records = l.records[1:]
	return r
}

// fetch sends a raw Fetch request, because a franz-go consumer does not report when it has passed the last offsets of a
// compacted log.
func (l *log) fetch(ctx context.Context) error {
	options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: !l.committed, Offset: l.next, Topic: l.topic.name, Partition: l.partition}
	request, asked := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	if l.committed {
		options.IsolationLevel, request.IsolationLevel = kgo.ReadCommitted(), 1
	}
	asked.Partition, asked.FetchOffset, asked.PartitionMaxBytes = l.partition, l.next, fetchBytes
	request.MaxBytes, request.SessionEpoch = fetchBytes, -1
	request.Topics = []kmsg.FetchRequestTopic{
		{Topic: l.topic.name, TopicID: l.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{asked}},
	}
	response, err := request.RequestWith(ctx, l.client.Broker(int(l.topic.leaders[l.partition])))
	if err == nil && response.ThrottleMillis > 0 && len(response.Topics) == 0 {
		return nil // throttled: the client waits out the quota, and peek retries
	}
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return cmp.Or(err, errors.New("the response lacks the partition"))
	}
	fetched, next := kgo.ProcessFetchPartition(options, &response.Topics[0].Partitions[0], l.decompressor, nil)
	if fetched.Err != nil || next <= l.next && response.ThrottleMillis == 0 {
		return cmp.Or(fetched.Err, errors.New("the broker sends nothing"))
	}
	l.records, l.next = fetched.Records, next
	return nil
}
