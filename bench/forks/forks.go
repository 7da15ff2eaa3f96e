package main

import (
	"math"
	"slices"
	"time"

	"millrace/bench"
)

// fork is one way of the hot path, with the load that it was made for.
type fork struct {
	name   string
	load   load
	figure figure
	off    func(*variant)
	given  func(*variant) // applies to both sides; may be nil
}

// figure is a cost, so less is better.
type figure struct {
	name string
	cpu  bool
	of   func(*bench.Figures) float64
}

// load is a short run of one part of a workload.
type load struct {
	name      string
	nodes     int
	options   bench.Options
	neighbour *load // runs meanwhile, and is the one that is measured
}

// short returns a load of half a second. Many short pairs see less of the host's drift than a few long ones.
func short(name string, nodes int, workload string, part int) load {
	return load{name: name, nodes: nodes, options: bench.Options{Workload: workload, Parts: []int{part}, FillBytes: 200e6,
		Given: []string{"duration", "warmup"}, Settings: bench.Settings{Duration: 400 * time.Millisecond, Warmup: 100 * time.Millisecond}}}
}

// with returns the load with other values of the named settings.
func (l load) with(change func(*bench.Settings), names ...string) load {
	l.options.Given = slices.Concat(l.options.Given, names)
	change(&l.options.Settings)
	return l
}

// never is a threshold that nothing reaches.
const never = math.MaxInt32

var (
	cpuPerGB      = figure{"CPU, s/GB", true, func(f *bench.Figures) float64 { return f.Broker.CPUSecondsPerGB }}
	cpuPerRequest = figure{"CPU, µs/request", true, func(f *bench.Figures) float64 { return f.Broker.CPUMicrosPerReq }}
	cpuPerRecord  = figure{"CPU, µs/record", true, func(f *bench.Figures) float64 {
		return f.Broker.CPUSeconds * 1e6 / float64(f.Produced.Records)
	}}
	timePerGB = figure{"time, s/GB", false, func(f *bench.Figures) float64 { return 1000 / f.Produced.PayloadMBPerSec }}
	p99       = figure{"p99, ms", false, func(f *bench.Figures) float64 { return f.Latencies[0].P99 }}

	// The light application of O1 sends too few records in a short run for a p99.
	lightP50  = figure{"a light producer's p50, ms", false, func(f *bench.Figures) float64 { return latency(f, bench.LightProduce).P50 }}
	readerP50 = figure{"p50 to a light reader, ms", false, func(f *bench.Figures) float64 { return latency(f, bench.DueToReceived).P50 }}
)

// latency returns one that the load is known to measure.
func latency(f *bench.Figures, name string) bench.Latency {
	return f.Latencies[slices.IndexFunc(f.Latencies, func(l bench.Latency) bool { return l.Of == name })]
}

func set(setting string) func(*variant) {
	return func(v *variant) { v.settings = append(v.settings, setting) }
}

func forks() []fork {
	// Both sides of the control are the same, so its saving shows what the method makes of noise.
	control := fork{"control", short("P1", 1, "P1", 1), cpuPerGB, func(*variant) {}, nil}
	return slices.Concat([]fork{control}, produceForks(), fsyncForks(), replicationForks(), fetchForks(), overloadForks())
}

func produceForks() []fork {
	p1 := short("P1, 900 KB a batch", 1, "P1", 1).with(func(s *bench.Settings) { s.Batch = 900 }, "batch")
	p2 := short("P2", 1, "P2", 1)
	pipelined := short("P3, 16 in flight", 1, "P3", 1).with(func(s *bench.Settings) { s.Window = 16 }, "window")
	p4 := short("P4, 16 partitions", 1, "P4", 1).with(func(s *bench.Settings) { s.Partitions = 16 }, "partitions")
	p9 := short("P9, 200 partitions", 1, "P9", 1).
		with(func(s *bench.Settings) { s.Partitions, s.Connections = 200, 2 }, "partitions", "connections")
	l3 := short("L3, 100 MB records", 1, "L3", 2).with(func(s *bench.Settings) { s.Duration = 1100 * time.Millisecond })
	noKernels := func(v *variant) { v.VectorKernels = false }
	return []fork{
		{"socket: gathered replies", pipelined, cpuPerRequest, func(v *variant) { v.GatheredReplyMax = 0 }, nil},
		{"socket: direct reads", p1, cpuPerGB, func(v *variant) { v.DirectReadMin = never }, nil},
		{"decode: kernel", p2, cpuPerGB, noKernels, nil},
		{"decode: value runs", p2, cpuPerGB, func(v *variant) { v.ValueRuns = false }, noKernels},
		{"decode: on a worker", l3, p99, func(v *variant) { v.LoopWorkMax = math.MaxInt64 }, nil},
		{"write: io_uring", p2, timePerGB, set("millrace.io.ring.bytes.min=2147483647"), nil},
		{"write: split queue", p9, timePerGB, func(v *variant) { v.SplitCostMin = math.MaxInt64 }, nil},
		{"write: padding", p4, cpuPerGB, func(v *variant) { v.PaddedWriteMin = never }, nil},
	}
}

func fsyncForks() []fork {
	p7 := short("P7, 100 partitions", 1, "P7", 2).with(func(s *bench.Settings) { s.Warmup = 300 * time.Millisecond })
	large := p7.with(func(s *bench.Settings) { s.Batch = 500 }, "batch")
	large.name += ", 500 KB a batch"
	// With partitions and rate given, the parts of R1 without fsync become one, so that the part with fsync is the second.
	r1 := short("R1 with fsync, 200 partitions, 3 nodes", 3, "R1", 2).with(func(s *bench.Settings) {
		s.Partitions, s.Rate, s.Duration, s.Warmup = 200, 2000, 2*time.Second, 2*time.Second
	}, "partitions", "rate")
	noJournal, noRing := func(v *variant) { v.JournaledBundleMax = 0 }, set("millrace.io.backend=posix")
	return []fork{
		{"fsync: journal", p7, timePerGB, noJournal, nil},
		{"fsync: large bundles bypass it", large, timePerGB, func(v *variant) { v.JournaledBundleMax = never }, nil},
		{"fsync: direct journal writes", r1, cpuPerRecord, noRing, nil},
		{"fsync: batches in io_uring", p7, cpuPerRequest, noRing, noJournal},
	}
}

func replicationForks() []fork {
	p1 := short("P1, 900 KB a batch, 3 nodes", 3, "P1", 1).with(func(s *bench.Settings) { s.Batch = 900 }, "batch")
	p9 := short("P9, 48 partitions, 3 nodes", 3, "P9", 1).
		with(func(s *bench.Settings) { s.Partitions, s.Connections = 48, 3 }, "partitions", "connections")
	noCache := set("millrace.cache.bytes=0")
	return []fork{
		{"replicate: from the cache", p9, cpuPerGB, noCache, nil},
		{"replicate: large appends by writev", p1, cpuPerGB, func(v *variant) { v.CopiedAppendMax = never }, nil},
		{"replicate: small ranges copied", p9, cpuPerGB, func(v *variant) { v.CopiedRangeMax = 0 }, noCache},
	}
}

func fetchForks() []fork {
	small, large, f6 := short("F1, 100 B", 1, "F1", 1), short("F1, 1 KB", 1, "F1", 3), short("F6", 1, "F6", 1)
	f5 := short("F5, 1 KB, 5 readers", 1, "F5", 6)
	f3 := short("F3, 1 reader", 1, "F3", 1).with(func(s *bench.Settings) { s.Readers = 1 }, "readers")
	r1 := short("R1, 400 partitions", 1, "R1", 1).with(func(s *bench.Settings) { s.Partitions, s.Rate = 400, 1000 }, "partitions", "rate")
	beside := short("L1 beside F6", 1, "F6", 1).with(func(s *bench.Settings) { s.Duration = bench.DurationMin })
	beside.neighbour = new(short("L1", 1, "L1", 1))
	noKernels, noStreams := func(v *variant) { v.VectorKernels = false }, func(v *variant) { v.StreamSpanMin = never }
	return []fork{
		{"encode: kernel", small, cpuPerGB, noKernels, nil},
		{"encode: value runs", small, cpuPerGB, func(v *variant) { v.ValueRuns = false }, noKernels},
		{"encode: verified while copied", large, cpuPerGB, func(v *variant) { v.FusedRecordMin = never }, nil},
		{"encode: while it is sent", f6, cpuPerGB, noStreams, nil},
		{"encode: in turns", beside, p99, func(v *variant) { v.LoopReplyMax = never }, noStreams},
		{"reply: from the cache", f5, cpuPerGB, set("millrace.cache.bytes=0"), nil},
		{"reply: Produce fills the cache", f3, cpuPerGB, func(v *variant) { v.Relays = false }, nil},
		{"reply: splices", f5, cpuPerGB, func(v *variant) { v.SpliceBytesMin = never }, nil},
		{"wake: parked partitions", r1, cpuPerRecord, func(v *variant) { v.Parks = false }, nil},
	}
}

// overloadForks are there for the latency of some clients while others saturate the nodes.
func overloadForks() []fork {
	// A follower takes half a second to find the heavy topics.
	longer := func(s *bench.Settings) { s.Warmup, s.Duration = time.Second, time.Second }
	flood := short("O1, 3 nodes", 3, "O1", 1).with(longer)
	// A part of this length would first fault in gigabytes, for up to all of runTimeout.
	flood.options.ColdMemory = true
	// Large batches and one reader leave replication as the bottleneck, if the network is slower than loopback.
	bulk := flood.with(func(s *bench.Settings) { s.Partitions, s.PerRequest, s.Batch, s.Readers = 12, 4, 200, 1 },
		"partitions", "per-request", "batch", "readers")
	bulk.name = "O1, 200 KB a batch, 3 nodes"
	return []fork{
		{"overload: no yield while clients wait", flood, readerP50, func(v *variant) { v.SkipsYields = false }, nil},
		{"overload: window", flood, lightP50, func(v *variant) { v.WindowsFrom = math.MaxInt64 }, nil},
		{"overload: heavy links", bulk, lightP50, func(v *variant) { v.HeavyLinks = false }, nil},
	}
}
