// Package producecmd has the command produce, with the readers of its input.
package producecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/cmd/cli/base"
	"millrace/cmd/cli/remote"
)

const (
	// batchBytesMin is the smallest batch size limit that the client accepts.
	batchBytesMin = 512
	// messageBytesDefault is the default of max.message.bytes.
	messageBytesDefault = 1_048_588
	requestOverheadMax  = 1 << 10
	// bufferedBytesMax limits the bytes of buffered records, unless a single record is larger. It keeps a request with many
	// partitions below the default of socket.request.max.bytes.
	bufferedBytesMax = 96_000_000
)

var errInputInterrupted = errors.New("interrupted")

// produceFlags are the options of produce.
type produceFlags struct {
	client        remote.Flags
	format        string
	file          string
	key           string
	keySeparator  string
	headers       []string
	partition     int32
	partitionBy   string
	timestamp     string
	acks          string
	codec         string
	notIdempotent bool
	linger        time.Duration
	batchBytes    int32
	quiet         bool
	raw           bool
	skip          uint64
}

// Produce returns the command `millrace produce`.
func Produce(a *base.App) *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use:   "produce TOPIC",
		Short: "Produce records from standard input or a file",
		Long: `Produce records from standard input or a file to any broker that speaks the Kafka protocol.

With --format lines each line is the value of a record; with --key-separator the text before the separator is the key.
With --format json each JSON object is a record, as consume --format json writes it:
  {"key":"k","value":"v","headers":[{"key":"h","value":"x"}],"partition":0,"timestamp":1700000000000}
Bytes that are not UTF-8 are given in base64 as key_base64, value_base64. null is a null key or value.
A timestamp is in milliseconds; one that looks like seconds is written as it is, with a warning. So is one that the
topic's retention has already passed. Records that consume has written keep their partition: for a topic with another
number of partitions, give --partition-by key. The page's export has that number, and is refused without the flag.

A file is checked completely before anything is written; of a pipe, only the beginning. Trailing empty lines are not
records. After a failure, the error says how many records were written and which --skip continues from there.`,
		Example: `  echo hello | millrace produce greetings
  millrace produce orders --key-separator : --codec zstd --file orders.txt`,
		Args: base.OneTopic,
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.client.BlameAddresses(cmd.Context(), produce(cmd.Context(), a, args[0], &f))
		},
	}
	f.client.Add(cmd)
	flags := cmd.Flags()
	flags.StringVarP(&f.format, "format", "f", "lines", "lines or json")
	flags.StringVar(&f.file, "file", "-", "file to read; - is standard input")
	flags.StringVarP(&f.key, "key", "k", "", "the key of every record that has none of its own")
	flags.StringVarP(&f.keySeparator, "key-separator", "K", "", `separator between the key and the value of a line; \t is a tab`)
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "NAME=VALUE added to every record; repeatable")
	flags.Int32VarP(&f.partition, "partition", "p", -1, "partition to produce to; chosen by key if not given")
	flags.StringVar(&f.partitionBy, "partition-by", "",
		"for records that name a partition: key chooses it anew as Java's producer does, input keeps it in any topic")
	flags.StringVar(&f.timestamp, "timestamp", "",
		"time of records that have none of their own: milliseconds since 1970 or ISO 8601, UTC if it has no zone; now if not given")
	flags.StringVar(&f.acks, "acks", "all", "acknowledgements to wait for: all (the in-sync replicas), 1 (the leader) or 0 (none)")
	flags.StringVarP(&f.codec, "codec", "z", "none", "none, gzip, snappy, lz4 or zstd")
	flags.BoolVar(&f.notIdempotent, "no-idempotence", false, "disable idempotence; a retry may then write a record twice")
	flags.DurationVar(&f.linger, "linger", 5*time.Millisecond, "how long a batch waits for more records")
	flags.Int32Var(&f.batchBytes, "batch-bytes", 1_000_000,
		"largest batch in bytes, before compression; by default it grows with the topic's max.message.bytes")
	flags.Uint64Var(&f.skip, "skip", 0, "skip this many records of the input, to continue after a failure")
	flags.BoolVar(&f.raw, "raw", false, "keep a byte order mark and empty lines at the end, do not convert UTF-16, and accept a compressed file")
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "print neither progress nor totals")
	return cmd
}

// template holds the record fields that are given by flags.
type template struct {
	key       []byte
	headers   []kgo.RecordHeader
	partition int32
	byKey     bool // The partitions that records name are ignored.
	timestamp time.Time
}

// apply fills in the fields that the record lacks, adds the headers, and overrides the partition if a flag says so.
func (t *template) apply(topic string, r *kgo.Record) {
	r.Topic = topic
	if r.Key == nil {
		r.Key = t.key
	}
	if t.partition >= 0 || t.byKey {
		r.Partition = t.partition
	}
	if r.Timestamp.IsZero() {
		r.Timestamp = t.timestamp
	}
	r.Headers = append(r.Headers, t.headers...)
}

func (f *produceFlags) template() (*template, error) {
	t := &template{partition: f.partition, byKey: f.partitionBy == "key"}
	switch {
	case f.partition < -1:
		return nil, base.Usagef("--partition %d must be 0 or more", f.partition)
	case f.partitionBy != "" && f.partitionBy != "key" && f.partitionBy != "input":
		return nil, base.Usagef("--partition-by %q is neither key nor input", f.partitionBy)
	case f.partitionBy != "" && f.partition >= 0:
		return nil, base.Usagef("--partition and --partition-by both choose the partition: give one")
	}
	if f.key != "" {
		t.key = []byte(f.key)
	}
	for _, pair := range f.headers {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, base.Usagef("--header %q is not NAME=VALUE", pair)
		}
		t.headers = append(t.headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	if f.timestamp != "" {
		var err error
		t.timestamp, err = base.ParseTime(f.timestamp)
		if err != nil {
			return nil, base.Usagef("--timestamp: %w", err)
		}
	}
	return t, nil
}

func (f *produceFlags) options() ([]kgo.Opt, error) {
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	codec, ok := codecs[f.codec]
	if !ok {
		return nil, base.Usagef("--codec %q must be none, gzip, snappy, lz4 or zstd", f.codec)
	}
	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(f.linger), kgo.BrokerMaxWriteBytes(remote.RequestBytesMax),
		kgo.UnknownTopicRetries(1), kgo.AllowAutoTopicCreation(),
		// A retry waits for new metadata, and records can be abandoned only between two attempts.
		kgo.MetadataMinAge(250 * time.Millisecond),
		// The client's own delivery timeout counts from a record's timestamp, which may be years ago; see watch.
		kgo.AllowIdempotentProduceCancellation(),
	}
	switch f.acks {
	case "all", "-1":
		opts = append(opts, kgo.RequiredAcks(kgo.AllISRAcks()))
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	default:
		return nil, base.Usagef("--acks %q must be all, 1 or 0", f.acks)
	}
	// Idempotence requires acks=all.
	if f.notIdempotent || (f.acks != "all" && f.acks != "-1") {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	return opts, nil
}

// partitioner sends a record to the partition that it names, and delegates other records to the embedded partitioner.
type partitioner struct {
	kgo.Partitioner
	beyond *atomic.Pointer[error] // The error for the first record that names a nonexistent partition.
}

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return &topicPartitioner{TopicPartitioner: p.Partitioner.ForTopic(topic), beyond: p.beyond}
}

type topicPartitioner struct {
	kgo.TopicPartitioner
	beyond *atomic.Pointer[error]
	// named reports whether the current record names its partition. It is saved because the client may call Partition twice,
	// the second time with its own first choice stored in the record.
	named bool
}

func (p *topicPartitioner) RequiresConsistency(r *kgo.Record) bool {
	p.named = r.Partition >= 0
	return p.named || p.TopicPartitioner.RequiresConsistency(r)
}

// Partition returns a named partition even if it does not exist. The client then fails the record.
func (p *topicPartitioner) Partition(r *kgo.Record, n int) int {
	if !p.named {
		return p.TopicPartitioner.Partition(r, n)
	}
	if int(r.Partition) >= n {
		err := remote.NoPartition(r.Topic, r.Partition, n)
		p.beyond.CompareAndSwap(nil, &err)
	}
	return int(r.Partition)
}

// OnNewBatch forwards the event to a sticky partitioner.
func (p *topicPartitioner) OnNewBatch() {
	if n, ok := p.TopicPartitioner.(kgo.TopicPartitionerOnNewBatch); ok {
		n.OnNewBatch()
	}
}

func (f *produceFlags) checkFormat() error {
	switch {
	case f.format != "lines" && f.format != "json":
		return base.Usagef("--format %q is neither lines nor json", f.format)
	case f.format == "json" && f.keySeparator != "":
		return base.Usagef("--key-separator is for --format lines")
	}
	return nil
}

func produce(parent context.Context, a *base.App, topic string, f *produceFlags) error {
	t, err := f.template()
	if err != nil {
		return err
	}
	opts, err := f.options()
	if err != nil {
		return err
	}
	in := a.In
	if f.file != "-" {
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	if err := f.checkFormat(); err != nil {
		return err
	}
	a.WarnOfSeconds("timestamp", t.timestamp.UnixMilli())
	ctx, stop := base.Interruptible(parent)
	defer stop()
	complaint, beyond := &complaint{}, &atomic.Pointer[error]{}
	f.client.Traffic().Tap = complaint.tap
	batchBytes := f.batchBytes // Set below, before the first record makes the client read it.
	opts = append(opts, kgo.ProducerBatchMaxBytesFn(func(string) int32 { return batchBytes }),
		kgo.WithHooks(complaint), kgo.WithLogger(complaint),
		kgo.RecordPartitioner(partitioner{kgo.StickyKeyPartitioner(nil), beyond}))
	client, err := f.client.Client(ctx, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	if t.partition >= 0 {
		if err := checkPartition(ctx, client, topic, t.partition); err != nil {
			return err
		}
	}
	limits := &topicLimits{session: f.client.Session(client), topic: topic, batchBytes: int(f.batchBytes), compressed: f.codec != "none"}
	batchBytes = limits.sizeBatches(ctx, f.client.Cmd.Flags().Changed("batch-bytes"))
	typed := a.InTerminal && f.file == "-"
	if typed && !f.quiet {
		fmt.Fprintln(a.Err, "Type one record per line; Ctrl-D ends.")
	}
	p := &production{client: client, topic: topic, skipped: f.skip, timeout: f.client.Timeout, traffic: f.client.Traffic(),
		complaint: complaint, beyond: beyond,
		progress: base.StartProgress(a.Err, "produced", a.Terminal && !f.quiet && !typed)}
	var once sync.Once // the input is parsed twice
	warn := func(text string) { once.Do(func() { fmt.Fprintln(a.Err, "warning:", text) }) }
	err = p.run(ctx, &input{in: in, flags: f, template: t, limits: limits, warn: warn})
	p.progress.Finish(!f.quiet && (err == nil || p.sent > 0))
	return err
}

// checkPartition fails early for a nonexistent partition, which the client would report only after its retries.
func checkPartition(ctx context.Context, client *kgo.Client, topic string, partition int32) error {
	details, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	d := details[topic]
	if d.Err != nil {
		return remote.Explain(topic, d.Err)
	}
	if _, ok := d.Partitions[partition]; !ok {
		return remote.NoPartition(topic, partition, len(d.Partitions))
	}
	return nil
}

// production is one run of produce.
type production struct {
	client    *kgo.Client
	topic     string
	skipped   uint64
	sent      uint64
	progress  *base.Progress
	timeout   time.Duration
	traffic   *remote.Transfers
	complaint *complaint
	beyond    *atomic.Pointer[error]
	finished  atomic.Int64 // records that were acknowledged or given up

	mu        sync.Mutex
	failed    error  // the first error of a record
	lost      int64  // records that were not acknowledged
	firstLost uint64 // how many were sent before the first of them
	// run produces records until the input ends, an error occurs or the user interrupts, then waits for the acknowledgements.
}

// run reads until the end, an error or an interrupt, and waits for what was read to be acknowledged.
func (p *production) run(ctx context.Context, in *input) error {
	reading, stopReading := context.WithCancel(ctx)
	defer stopReading()
	// Records already read are delivered even after an interrupt, as long as the broker keeps accepting them.
	sending, giveUp := context.WithCancelCause(context.WithoutCancel(ctx))
	var watching sync.WaitGroup
	watching.Go(func() { p.watch(sending, giveUp) })
	readErr := in.feed(reading, func(r *kgo.Record) {
		if p.client.BufferedProduceBytes()+int64(payloadBytes(r)) > bufferedBytesMax {
			_ = p.client.Flush(sending) // failures reach the records' callbacks
		}
		index := p.sent
		p.sent++
		p.client.Produce(sending, r, func(r *kgo.Record, err error) {
			if errors.Is(err, context.Canceled) {
				err = context.Cause(sending)
			}
			if err != nil {
				stopReading()
			}
			p.finishRecord(index, r, err)
		})
	})
	// Records that are given up count as flushed.
	flushErr := p.client.Flush(context.WithoutCancel(ctx))
	giveUp(nil)
	watching.Wait()
	if flushErr != nil {
		return flushErr
	}
	return p.outcome(readErr)
}

// outcome adds to a failure how much was written and how to continue.
func (p *production) outcome(readErr error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	written := p.progress.Records.Load()
	switch {
	case p.failed != nil:
		cause := p.complaint.explain(p.topic, p.failed)
		if beyond := p.beyond.Load(); beyond != nil {
			cause = *beyond
		}
		advice := ""
		if written > 0 {
			advice = fmt.Sprintf("; to continue, repeat the command with --skip %d", p.skipped+p.firstLost)
		}
		if again := written - int64(p.firstLost); again > 0 {
			advice += fmt.Sprintf(", which writes %s a second time", base.Count(again, "acknowledged record"))
		}
		refused := new(kerr.Error)
		definite := errors.As(p.failed, &refused) && (!refused.Retriable || refused == kerr.UnknownTopicOrPartition)
		if p.beyond.Load() == nil && !definite {
			advice += " (the broker may have stored records that it did not acknowledge)"
		}
		return fmt.Errorf("%w; %s not acknowledged, %d acknowledged%s", cause, base.Count(p.lost, "record"), written, advice)
	case readErr == nil:
		return nil
	case written == 0:
		return fmt.Errorf("%w; nothing was written", readErr)
	}
	return fmt.Errorf("%w; %s written; to continue, repeat the command with --skip %d",
		readErr, base.Count(written, "record"), p.skipped+p.sent)
}

// watch calls giveUp if records are buffered and, for the whole timeout, none is acknowledged and no bytes are transferred.
func (p *production) watch(sending context.Context, giveUp context.CancelCauseFunc) {
	tick := time.NewTicker(max(p.timeout/8, 10*time.Millisecond))
	defer tick.Stop()
	finished, since := p.finished.Load(), time.Now()
	for {
		select {
		case <-sending.Done():
			return
		case now := <-tick.C:
			if n := p.finished.Load(); n != finished || p.client.BufferedProduceRecords() == 0 {
				finished, since = n, now
			} else if p.traffic.Idle(since) >= p.timeout {
				giveUp(p.complaint.reason())
				return
			}
		}
	}
}

func (p *production) finishRecord(index uint64, r *kgo.Record, err error) {
	p.finished.Add(1)
	if err == nil {
		p.progress.Add(len(r.Key) + len(r.Value))
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lost++
	if p.failed == nil {
		p.failed, p.firstLost = err, index
	}
	p.firstLost = min(p.firstLost, index)
}
