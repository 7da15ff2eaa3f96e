package bench

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// This file turns the settings of real clients, which R1, R2 and workload files use, into options of franz-go. Users give them with
// --client-set under the names of the Java client.

// ClientSettings are the settings that only real clients have. Zero stands for a default.
type ClientSettings struct {
	BatchBytes          int    `json:"batch_bytes,omitempty"`
	BufferBytes         int    `json:"buffer_bytes,omitempty"`
	FetchMinBytes       int    `json:"fetch_min_bytes,omitempty"`
	FetchMaxBytes       int    `json:"fetch_max_bytes,omitempty"`
	PartitionFetchBytes int    `json:"partition_fetch_bytes,omitempty"`
	FetchWaitMs         int    `json:"fetch_wait_ms,omitempty"`
	CommitMs            int    `json:"commit_interval_ms,omitempty"`
	RequestTimeoutMs    int    `json:"request_timeout_ms,omitempty"`
	CommitEachPoll      bool   `json:"commit_each_poll,omitempty"`
	ReadCommitted       bool   `json:"read_committed,omitempty"`
	Rack                string `json:"rack,omitempty"`
}

// FetchWaitMsDefault is the default of fetch.max.wait.ms.
const FetchWaitMsDefault = 500

const (
	// batchOverheadBytes is more than a batch of one record adds to its value.
	batchOverheadBytes = 512
	commitMsMin        = 100 // franz-go allows no less.
	settingInFlight    = "max.in.flight.requests.per.connection"
)

// hasClients reports whether real clients generate the load.
func (s *Settings) hasClients() bool { return s.Role == RoleProduction || s.Role == RoleFile }

// clientSetters returns a function for each supported setting of the Java client, by its name in lower case. The function parses a
// value and stores it in s.
func (s *Settings) clientSetters() map[string]func(value string) error {
	number := func(low, high int, set func(int)) func(string) error {
		return func(value string) error {
			n, err := strconv.Atoi(value)
			if err != nil || n < low || n > high {
				return fmt.Errorf("must be a whole number between %d and %d", low, high)
			}
			set(n)
			return nil
		}
	}
	choice := func(set func(int), values ...string) func(string) error {
		return func(value string) error {
			i := slices.Index(values, strings.ToLower(value))
			if i < 0 {
				return fmt.Errorf("must be one of %s", strings.Join(values, ", "))
			}
			set(i)
			return nil
		}
	}
	into := func(field *int) func(int) { return func(n int) { *field = n } }

	c := &s.Client
	return map[string]func(string) error{
		"acks":               choice(func(i int) { s.Acks = max(i-2, -1) }, "all", "-1", "0", "1"),
		"compression.type":   choice(func(i int) { s.Codec = Codecs()[i] }, Codecs()...),
		"enable.idempotence": choice(func(i int) { s.Idempotent = i == 1 }, "false", "true"),
		"linger.ms":          number(0, 10_000, func(n int) { s.Linger = time.Duration(n) * time.Millisecond }),
		"batch.size":         number(1, requestBytesMax, into(&c.BatchBytes)),
		"buffer.memory":      number(1, 1<<40, into(&c.BufferBytes)),
		settingInFlight:      number(1, windowMax, into(&s.Window)),

		"fetch.min.bytes":           number(1, requestBytesMax, into(&c.FetchMinBytes)),
		"fetch.max.bytes":           number(1, 100<<20, into(&c.FetchMaxBytes)),
		"max.partition.fetch.bytes": number(1, 100<<20, into(&c.PartitionFetchBytes)),
		"fetch.max.wait.ms":         number(10, 10_000, into(&c.FetchWaitMs)),
		"auto.commit.interval.ms":   number(commitMsMin, 10_000, into(&c.CommitMs)),
		"enable.auto.commit":        choice(func(i int) { c.CommitEachPoll = i == 0 }, "false", "true"),
		"isolation.level":           choice(func(i int) { c.ReadCommitted = i == 1 }, "read_uncommitted", "read_committed"),
		"request.timeout.ms":        number(1000, 1_800_000, into(&c.RequestTimeoutMs)),
		"client.rack":               func(value string) error { c.Rack = value; return nil },
	}
}

// setClients applies the pairs of --client-set, whose keys may have any case, and returns all faults together. Options.Settled calls
// it for each part after the flags, whose names are in given. Only --codec and --acks can set what a pair sets too, and the two must
// then agree.
func (s *Settings) setClients(settings map[string]string, given []string) error {
	setters := s.clientSetters()
	flagged := *s
	idempotenceGiven := false
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if set := setters[strings.ToLower(key)]; set == nil {
			errs = append(errs, fmt.Errorf("--client-set %s is not one of %s", key, strings.Join(slices.Sorted(maps.Keys(setters)), ", ")))
		} else if err := set(settings[key]); err != nil {
			errs = append(errs, fmt.Errorf("--client-set %s=%s %w", key, settings[key], err))
		} else if strings.EqualFold(key, "enable.idempotence") {
			idempotenceGiven = true
		}
	}

	if slices.Contains(given, "codec") && s.Codec != flagged.Codec {
		errs = append(errs, errors.New("--codec and --client-set compression.type contradict each other: give only one"))
	}
	if slices.Contains(given, "acks") && s.Acks != flagged.Acks {
		errs = append(errs, errors.New("--acks and --client-set acks contradict each other: give only one"))
	}

	// As in the Java client, other acks than all turn idempotence off, unless it was asked for.
	if s.Acks != -1 && s.Idempotent && idempotenceGiven {
		errs = append(errs, errors.New("enable.idempotence=true needs acks=all"))
	}
	s.Idempotent = s.Idempotent && s.Acks == -1
	// franz-go does not let an idempotent producer choose the number of requests in flight.
	if s.Idempotent && s.Window != idempotentWindow {
		errs = append(errs, fmt.Errorf("max.in.flight.requests.per.connection is always %d, unless enable.idempotence=false", idempotentWindow))
	}
	return errors.Join(errs...)
}

// batchBytes is the size limit of a batch. As in the Java client, a larger record gets a batch of its own. The default is franz-go's.
// SizeMax is the largest record of a user's sample, or 0.
func (s *Settings) batchBytes() int {
	return max(cmp.Or(s.Client.BatchBytes, 1_000_012), max(s.Size, s.SizeMax)+batchOverheadBytes)
}

// timeoutOptions make a client wait request.timeout.ms for the answer to a produce request. franz-go waits for the sum of the time
// that it grants the broker and of an overhead, so each gets half.
func (s *Settings) timeoutOptions() []kgo.Opt {
	half := time.Duration(s.Client.RequestTimeoutMs) * time.Millisecond / 2
	if half == 0 {
		return nil
	}
	return []kgo.Opt{kgo.ProduceRequestTimeout(half), kgo.RequestTimeoutOverhead(half), kgo.DialTimeout(half)}
}

// producerOptions returns the options of a producer. Its buffer holds at least the largest record, which franz-go would refuse otherwise.
func (s *Settings) producerOptions() []kgo.Opt {
	acks := map[int]kgo.Acks{-1: kgo.AllISRAcks(), 0: kgo.NoAck(), 1: kgo.LeaderAck()}
	options := []kgo.Opt{
		kgo.ProducerLinger(s.Linger),
		kgo.ProducerBatchCompression(clientCodec(s.Codec)),
		kgo.RequiredAcks(acks[s.Acks]),
		kgo.ProducerBatchMaxBytes(int32(s.batchBytes())),
		kgo.MaxBufferedBytes(max(cmp.Or(s.Client.BufferBytes, 32<<20), max(s.Size, s.SizeMax)+batchOverheadBytes)),
	}
	if !s.Idempotent {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(s.Window))
	}
	return options
}

func (s *Settings) consumerOptions() []kgo.Opt {
	c := s.Client
	commit := time.Duration(cmp.Or(c.CommitMs, 5000)) * time.Millisecond
	if s.Backlog > 0 {
		commit = min(commit, backlogEvery) // The committed offsets tell when it is drained.
	}

	options := []kgo.Opt{
		kgo.Balancers(kgo.RangeBalancer()),
		kgo.AutoCommitInterval(commit),
		kgo.Rack(c.Rack),
		kgo.FetchMaxWait(time.Duration(cmp.Or(c.FetchWaitMs, FetchWaitMsDefault)) * time.Millisecond),
		kgo.FetchMinBytes(int32(max(c.FetchMinBytes, 1))),
		kgo.FetchMaxBytes(int32(cmp.Or(c.FetchMaxBytes, 50<<20))),
		kgo.FetchMaxPartitionBytes(int32(cmp.Or(c.PartitionFetchBytes, 1<<20))),
		kgo.BrokerMaxReadBytes(256 << 20),
	}
	if c.ReadCommitted {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return options
}

func clientCodec(name string) kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}[name]
}
