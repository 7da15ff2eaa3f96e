package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/bench/omb"
	"millrace/internal/textfile"
)

// RoleFile marks the load of a workload file, which real clients generate. Its rate counts records, and its connections and
// readers are the producers and groups of each topic.
const RoleFile = "file"

const (
	fileBytesMax      = 1 << 20
	poolDefault       = 1000
	clientsMax        = 10_000    // in one process
	filePartitionsMax = 1_000_000 // of all topics, times their groups
	// ProcessesMax bounds Options.Processes.
	ProcessesMax = 1000
)

// workloadFile is what a workload has from its file, beside its settings.
type workloadFile struct {
	omb.Workload
	payload []byte   // The content of PayloadFile, or nil if that was not found.
	ignored []string // Its unknown keys.

	sample        []*kgo.Record // From UseSample, or nil.
	sampleHasKeys bool
}

// ReadFile reads a workload file of the OpenMessaging Benchmark. Such a file has no client settings, so those here are defaults, which
// flags, --client-set and a driver file override (see applyDriver). With lenient, unknown keys are only noted.
func ReadFile(path string, lenient bool) (*Workload, error) {
	text, err := textfile.Read(path, fileBytesMax)
	if err != nil {
		return nil, err
	}

	f := new(workloadFile)
	f.Workload, f.ignored, err = omb.Parse(text, lenient)
	if err == nil && f.PayloadFile != "" {
		err = f.readPayload(filepath.Dir(path))
	}
	if err != nil {
		return nil, inFile(path, err)
	}

	s := Settings{
		Role:        RoleFile,
		Topics:      f.Topics,
		Partitions:  f.Partitions,
		Connections: f.Producers,
		Readers:     f.Subscriptions,
		Members:     f.Consumers,
		Keys:        f.Keys,
		Size:        f.SizeBytes,
		Rate:        f.Rate,
		Backlog:     f.BacklogBytes,
		DrainRatio:  f.DrainRatio,
		Duration:    f.Duration,
		Warmup:      f.Warmup,
		PerRequest:  1, // Real clients batch by themselves; Settings.validate needs this and Batch to be at least 1.
		Batch:       1,
		Window:      idempotentWindow,
		Linger:      time.Millisecond,
		Acks:        -1,
		Codec:       "none",
		Idempotent:  true,
		Client:      ClientSettings{BatchBytes: 1 << 20, PartitionFetchBytes: 10 << 20},
	}

	id := strings.TrimSuffix(filepath.Base(path), filepath.Ext(path))
	if Find(id) != nil || id == "" {
		id = "./" + filepath.Base(path) // A file must not be taken for a built-in workload.
	}
	return &Workload{ID: id, Summary: cmp.Or(f.Name, path), parts: []Settings{s}, run: runFile, file: f,
		accepts: []string{"partitions", "size", "rate", "backlog", "duration", "warmup", "acks", "codec"}}, nil
}

// inFile begins each line of an error with the file's path.
func inFile(path string, err error) error {
	return fmt.Errorf("%s: %s", path, strings.ReplaceAll(err.Error(), "\n", "\n"+path+": "))
}

// readPayload reads PayloadFile. It looks in the working directory as the OpenMessaging Benchmark does, then in dir, which holds the
// workload file, and above it. A missing file is no error here: validate refuses that only if compression depends on it.
func (f *workloadFile) readPayload(dir string) error {
	for _, path := range []string{f.PayloadFile, filepath.Join(dir, f.PayloadFile), filepath.Join(dir, "..", f.PayloadFile)} {
		info, err := os.Stat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case err != nil:
		case !info.Mode().IsRegular():
			err = fmt.Errorf("%s is not a file", path)
		case info.Size() != int64(f.SizeBytes):
			err = fmt.Errorf("%s has %d bytes, line ends included, but messageSize is %d", path, info.Size(), f.SizeBytes)
		default:
			f.payload, err = os.ReadFile(path)
		}
		if err != nil {
			return fmt.Errorf("payloadFile: %w", err)
		}
		break
	}
	return nil
}

// values returns the pool of the records' values, which is the same in every process: those of the sample, or else the payload file, or
// else values of size bytes whose first RandomRatio is random and whose rest is zeros. encodedBytesMax limits the memory that generated
// values take.
func (f *workloadFile) values(size int) [][]byte {
	if f.sample != nil {
		values := make([][]byte, len(f.sample))
		for i, r := range f.sample {
			values[i] = r.Value
		}
		return values
	}
	if f.payload != nil {
		return [][]byte{f.payload}
	}

	random := rand.NewChaCha8([32]byte{})
	values := make([][]byte, min(cmp.Or(f.Pool, poolDefault), encodedBytesMax/size))
	for i := range values {
		values[i] = make([]byte, size)
		_, _ = random.Read(values[i][:int(float64(size)*f.RandomRatio)]) // It never fails.
	}
	return values
}

// valuesSeen returns how many values of a pool one producer sends. The producers take turns, so each steps by their number.
func (s *Settings) valuesSeen(pool int) int {
	if s.WholePool {
		return pool
	}
	return pool / gcd(pool, s.Topics*s.Connections)
}

// validate checks the settings of the file's load, after the flags have changed them.
func (f *workloadFile) validate(s Settings, processes int) error {
	producers := s.Topics * s.Connections
	consumers := s.Topics * s.Readers * s.Members
	clients := producers + consumers

	switch {
	case f.payload != nil && s.Size != len(f.payload):
		return fmt.Errorf("--size %d: the payloadFile has %d bytes", s.Size, len(f.payload))
	case f.payload == nil && f.PayloadFile != "" && s.Codec != "none":
		return fmt.Errorf("payloadFile %s is not in the working directory, beside the workload file or above it, "+
			"and compression depends on it", f.PayloadFile)
	case s.Topics*s.Partitions*max(s.Readers, 1) > filePartitionsMax:
		return fmt.Errorf("topics times partitions times subscriptions must be at most %d", filePartitionsMax)
	case clients > clientsMax*processes:
		return fmt.Errorf("its %d topics have %d producers and consumers, and a process runs at most %d: "+
			"spread them over %d processes with --process", s.Topics, clients, clientsMax, (clients+clientsMax-1)/clientsMax)
	case clients < processes:
		return fmt.Errorf("its %d producers and consumers are too few for %d processes", clients, processes)
	case s.Backlog > 0 && s.Readers == 0:
		return errors.New("a backlog needs subscriptions with consumers")
	case s.Backlog > 0 && s.Rate == 0:
		return errors.New("a backlog needs a fixed rate: set producerRate or --rate")
	case s.Rate == 0 && (producers < processes || (s.Readers > 0 && consumers < processes)):
		return fmt.Errorf("to search for the highest rate, each of the %d processes needs a producer and a consumer: "+
			"use fewer processes, or a fixed --rate", processes)
	}
	return nil
}

// Fingerprint returns a checksum of the load that a file and the options describe. The processes that share a load have it in their
// topics' names, and Merge compares it. The options must be valid and have a File.
func (o *Options) Fingerprint() string {
	parts, _ := o.Settled()
	f := o.File.file
	described, _ := json.Marshal([]any{parts, f.payload, f.Pool, f.RandomRatio, o.Replicas, o.TopicConfigs, o.Processes, o.interval()})
	sum := crc32.ChecksumIEEE(described)
	for _, r := range f.sample {
		sum = crc32.Update(sum, crc32.IEEETable, r.Key)
		sum = crc32.Update(sum, crc32.IEEETable, r.Value)
	}
	return fmt.Sprintf("%08x", sum)
}

// runFile measures the only part of a workload file with real clients, and notes where the run departs from what the files ask for.
func runFile(ctx context.Context, r *runner, s Settings) ([]*Figures, error) {
	file := r.workload.file
	if file.payload == nil && file.PayloadFile != "" {
		r.note("payloadFile %s was not found, so the values are random bytes; without compression that makes no difference", file.PayloadFile)
	}
	if len(file.ignored) > 0 {
		r.note("unknown keys of the workload file were ignored: %.200s", strings.Join(file.ignored, ", "))
	}
	if keys := r.options.unapplied; len(keys) > 0 {
		r.note("these settings of the driver file were not applied: %.200s", strings.Join(keys, ", "))
	}

	values := file.values(s.Size)
	if seen := s.valuesSeen(len(values)); seen < len(values) && s.Codec != "none" {
		r.note("each producer sent only %d of the pool's %d values, which compress better: --whole-pool draws from all, "+
			"as the OpenMessaging Benchmark does", seen, len(values))
	}

	f, err := r.runClients(ctx, s, nil, values)
	if err != nil {
		return nil, err
	}
	if !f.Interrupted { // An interrupted run has no Count.
		f.Verified = f.Count.Received
	}
	return []*Figures{f}, nil
}
