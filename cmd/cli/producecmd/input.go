package producecmd

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/admin/recordjson"
	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
	"millrace/internal/textfile"
)

// batchOverheadMin is the minimum size of a one-record batch, excluding key, value and headers.
const batchOverheadMin = 68

type recordReader interface {
	// Read returns io.EOF at the end.
	Read() (*kgo.Record, error)
	// Place describes where the last record was in the input, for error messages.
	Place() string
	// SourcePartitions returns how many partitions the topic had from which the last record was exported, or 0.
	SourcePartitions() int
}

// input turns the bytes given to produce into complete, checked records.
type input struct {
	in       io.Reader
	flags    *produceFlags
	template *template
	limits   *topicLimits
	warn     func(string)

	warnedOfTime bool
}

// each passes the records after --skip to yield, until the input ends, an error occurs or ctx is cancelled.
func (in *input) each(ctx context.Context, text io.Reader, yield func(*kgo.Record)) error {
	reader, err := in.reader(text)
	if err != nil {
		return err
	}
	for n := uint64(0); ctx.Err() == nil; n++ {
		r, err := reader.Read()
		switch {
		case err == io.EOF && n < in.flags.skip:
			return fmt.Errorf("--skip %d is more than the input's %s", in.flags.skip, base.Count(int64(n), "record"))
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case n < in.flags.skip:
			continue
		}
		if text := base.SecondsWarning(r.Timestamp); text != "" && !in.warnedOfTime {
			in.warnedOfTime = true
			in.warn(reader.Place() + ": " + text + "; retention may delete such records at once")
		}
		in.template.apply(in.limits.topic, r)
		if !in.warnedOfTime && in.limits.expires(r) {
			in.warnedOfTime = true
			in.warn(fmt.Sprintf("%s: its time, %s, is beyond the topic's retention.ms, so it and others as old may be deleted at once; "+
				"to keep them, first run `millrace topic alter %s --config retention.ms=-1`",
				reader.Place(), r.Timestamp.UTC().Format(time.RFC3339), in.limits.topic))
		}

		source := reader.SourcePartitions()
		if in.template.partition >= 0 || r.Partition < 0 || in.flags.partitionBy != "" {
			source = 0
		}
		if err := in.limits.check(ctx, r, source); err != nil {
			return fmt.Errorf("%s: %w", reader.Place(), err)
		}
		yield(r)
	}
	return errInputInterrupted
}

func (in *input) reader(text io.Reader) (recordReader, error) {
	if !in.flags.raw {
		buffered := bufio.NewReader(text)
		if err := refuseCompressed(buffered); err != nil {
			return nil, err
		}
		text = textfile.NewReader(buffered)
	}
	if in.flags.format == "json" {
		return recordjson.NewReader(text), nil
	}
	lines := newLineReader(text, in.flags.keySeparator)
	lines.raw, lines.warn, lines.bytesMax = in.flags.raw, in.warn, max(lineBytesMax, in.limits.batchBytes)
	return lines, nil
}

// checkFile validates the whole input and rewinds it, if it is seekable. It reports whether it was.
func (in *input) checkFile(ctx context.Context) (bool, error) {
	if file, ok := in.in.(*os.File); ok {
		if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
			return false, nil
		}
	}
	seeker, ok := in.in.(io.Seeker)
	if !ok {
		return false, nil
	}
	start, err := seeker.Seek(0, io.SeekCurrent)
	if err != nil {
		return false, nil
	}
	err = in.each(ctx, in.in, func(*kgo.Record) {})
	if err == nil {
		_, err = seeker.Seek(start, io.SeekStart)
	}
	return true, err
}

// feed validates as much of the input as possible up front, then passes each record to send. It returns nil at the end of the
// input.
func (in *input) feed(ctx context.Context, send func(*kgo.Record)) error {
	checked, err := in.checkFile(ctx)
	if err != nil {
		return err
	}
	text := in.in
	if !checked {
		pipe := newPipeReader(ctx, text)
		if err := in.each(ctx, pipe.peek(ctx), func(*kgo.Record) {}); err != nil && !errors.Is(err, errPipeOpen) {
			return err
		}
		text = pipe
	}
	// A read may block forever, so this goroutine is not waited for once ctx has ended.
	records := make(chan *kgo.Record, min(1024, remote.RequestBytesMax/in.limits.batchBytes))
	var readErr error // valid once records is closed
	go func() {
		defer close(records)
		readErr = in.each(ctx, text, func(r *kgo.Record) {
			select {
			case records <- r:
			case <-ctx.Done():
			}
		})
	}()
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case r, ok := <-records:
			if !ok {
				return readErr
			}
			send(r)
		}
	}
	return errInputInterrupted
}

func payloadBytes(r *kgo.Record) int {
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value)
	}
	return n
}

// topicLimits detects records that the broker is certain to refuse. Limits that the broker does not report are not checked.
type topicLimits struct {
	session    *remote.Session
	topic      string
	batchBytes int
	follows    bool // Whether batchBytes was taken from the topic's limit.
	compressed bool

	partitions   int // 0: not asked yet; -1: unknown
	messageBytes int // 0: unknown
	compacted    bool

	retentionMs int64 // 0: unknown; -1: none
	deletes     bool
	appendTime  bool // The broker replaces the records' times.
}

// expires reports whether retention may delete a record as soon as it is written. A time in seconds has a warning of its own.
func (l *topicLimits) expires(r *kgo.Record) bool {
	hasTime := r.Timestamp.UnixMilli() >= 0 && base.SecondsWarning(r.Timestamp) == ""
	return hasTime && l.deletes && !l.appendTime && l.retentionMs > 0 && time.Since(r.Timestamp).Milliseconds() > l.retentionMs
}

// check asks the broker again before it refuses a record, since the topic may have been altered during a long run. source is the
// number of partitions among which the record's was chosen, or 0.
func (l *topicLimits) check(ctx context.Context, r *kgo.Record, source int) error {
	if l.fault(r, source) == nil {
		return nil
	}
	if r.Partition >= 0 {
		l.loadPartitions(ctx)
	}
	l.loadConfigs(ctx)
	return l.fault(r, source)
}

func (l *topicLimits) fault(r *kgo.Record, source int) error {
	switch bytes := payloadBytes(r); {
	case l.partitions >= 0 && source > 0 && source != l.partitions && r.Key != nil:
		return fmt.Errorf("the record is from a topic with %s, but %s has %d, where its key may belong to another partition: "+
			"give --partition-by key, or --partition-by input to keep the numbers", base.Count(int64(source), "partition"), l.topic, l.partitions)
	case l.partitions >= 0 && int(r.Partition) >= l.partitions:
		return fmt.Errorf("%w; --partition-by key lets the keys choose", remote.NoPartition(l.topic, r.Partition, l.partitions))
	case l.compacted && r.Key == nil:
		return fmt.Errorf("topic %s is compacted, so each record needs a key (--key, --key-separator)", l.topic)
	case bytes+batchOverheadMin > l.batchBytes && (!l.follows || bytes+batchOverheadMin <= l.messageBytes):
		return fmt.Errorf("a record of %d bytes does not fit in --batch-bytes %d; "+
			"by default it grows with the topic's max.message.bytes", bytes, l.batchBytes)
	case l.messageBytes > 0 && bytes+batchOverheadMin > l.messageBytes && (!l.compressed || bytes+batchOverheadMin > l.batchBytes):
		return fmt.Errorf("a record of %d bytes does not fit in the topic's limit of %d: "+
			"raise it with `millrace topic alter %s --config max.message.bytes=N`", bytes, l.messageBytes, l.topic)
	}
	return nil
}

func (l *topicLimits) loadPartitions(ctx context.Context) {
	l.partitions = -1
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &l.topic}}, AllowAutoTopicCreation: true}
	if resp, err := req.RequestWith(ctx, l.session); err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == 0 {
		l.partitions = len(resp.Topics[0].Partitions)
	}
}

// sizeBatches returns the batch size limit for the client. Unless --batch-bytes is given, it rises to the topic's limit or, if
// the topic does not exist yet, the broker's.
func (l *topicLimits) sizeBatches(ctx context.Context, given bool) int32 {
	const lengthPrefix = 4 // The client counts the batch's length prefix too.
	l.loadConfigs(ctx)
	if !given && l.messageBytes == 0 {
		if cluster, err := l.session.Brokers(ctx); err == nil && len(cluster.Brokers) > 0 {
			l.describe(ctx, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(cluster.Brokers[0].NodeID)), "message.max.bytes")
		}
	}
	l.follows = !given && l.messageBytes > messageBytesDefault
	if l.follows {
		l.batchBytes = min(l.messageBytes, remote.RequestBytesMax-requestOverheadMax)
		return int32(l.batchBytes + lengthPrefix)
	}
	if !l.compressed && l.messageBytes > 0 { // small records must not add up to a batch that the topic refuses
		compactPrefix := len(binary.AppendUvarint(nil, uint64(l.messageBytes))) // Flexible versions of Produce have this shorter one.
		return int32(min(l.batchBytes, max(l.messageBytes+compactPrefix, batchBytesMin)))
	}
	return int32(l.batchBytes)
}

func (l *topicLimits) loadConfigs(ctx context.Context) {
	l.describe(ctx, kmsg.ConfigResourceTypeTopic, l.topic, "cleanup.policy", "max.message.bytes", "retention.ms", "message.timestamp.type")
}

func (l *topicLimits) describe(ctx context.Context, kind kmsg.ConfigResourceType, name string, configs ...string) {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: configs}
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{resource}}
	resp, err := req.RequestWith(ctx, l.session)
	if err != nil || len(resp.Resources) != 1 {
		return
	}
	for _, c := range resp.Resources[0].Configs {
		switch c.Name {
		case "cleanup.policy":
			l.compacted = strings.Contains(base.Deref(c.Value), "compact")
			l.deletes = strings.Contains(base.Deref(c.Value), "delete")
		case "retention.ms":
			l.retentionMs, _ = strconv.ParseInt(base.Deref(c.Value), 10, 64)
		case "message.timestamp.type":
			l.appendTime = base.Deref(c.Value) == "LogAppendTime"
		case "max.message.bytes", "message.max.bytes":
			l.messageBytes, _ = strconv.Atoi(base.Deref(c.Value))
		}
	}
}
