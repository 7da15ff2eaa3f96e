package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"millrace/bench/wire"
)

// This file lists the built-in workloads. Each has one or more parts; a part is one Settings, which the workload's run function
// measures and reports by itself. docs/contributing/benchmarking.md says what each is for.

// Invariants of a workload:
//
//   - Its parts are valid as they are listed here, and have different names. Parts that flags make alike are merged.
//   - A flag that is not in accepts is refused, never ignored.
//   - Workloads builds the list anew for each caller, who may therefore change it.

// A role selects special handling for a part.
const (
	roleLatency  = "latency"  // L1: at a fixed rate only
	roleIdle     = "idle"     // S1: most connections are idle
	roleEndToEnd = "end2end"  // L2: readers measure from the schedule
	roleCold     = "cold"     // F2: the cold reader alone
	roleAlone    = "producer" // F2: the producer alone
	roleBeside   = "beside"   // F2: both
	roleFew      = "few"      // S3: a broker with much data
	roleMany     = "many"     // S3: a broker with many partitions
	roleAtEnd    = "at end"   // F4, F5: readers keep up
	roleGroup    = "group"    // G1: connections are members

	roleBesideSaturation = "beside saturation"     // L3
	roleBesideLarge      = "beside 100 MB records" // L3
)

// Workload is one kind of load.
type Workload struct {
	ID       string
	Summary  string
	Protocol wire.Protocol
	parts    []Settings
	name     func(s Settings) string // Names a part; nil if there is only one.
	accepts  []string                // The flags that apply to this workload.
	run      func(ctx context.Context, r *runner, s Settings) ([]*Figures, error)
	file     *workloadFile // Nil for a built-in workload.
	reads    bool          // Writes are not what it measures, so it gets no warm memory and no RingFraction.
}

// Find returns the workload, or nil.
func Find(id string) *Workload {
	all := Workloads()
	if i := slices.IndexFunc(all, func(w Workload) bool { return w.ID == id }); i >= 0 {
		return &all[i]
	}
	return nil
}

// partsWith returns the parts with the settings of the named flags taken from given, or an error if a flag does not apply or makes a
// part invalid. Parts that become identical are merged.
func (w *Workload) partsWith(names []string, given Settings) ([]Settings, error) {
	for _, n := range names {
		if !slices.Contains(w.accepts, n) {
			return nil, fmt.Errorf("--%s does not apply to %s (%s), which accepts %v", n, w.ID, w.Summary, w.accepts)
		}
		if n == "readers" && given.Readers < 1 { // validate allows 0, for the workloads that have no readers.
			return nil, fmt.Errorf("--readers %d: %s needs at least one reader", given.Readers, w.ID)
		}
	}

	var parts []Settings
	for _, p := range w.parts {
		p.override(names, given)
		if err := p.validate(); err != nil {
			return nil, fmt.Errorf("%s: %w", w.ID, err)
		}
		// A part's name states what distinguishes it, so equal names mean that the difference was overridden.
		alike := func(o Settings) bool { return o == p || w.partName(o) == w.partName(p) }
		if !slices.ContainsFunc(parts, alike) {
			parts = append(parts, p)
		}
	}
	return parts, nil
}

// Parts returns the settings of the workload's parts at the given scale; see Options.Scale.
func (w *Workload) Parts(scale float64) []Settings {
	parts := slices.Clone(w.parts)
	for i := range parts {
		parts[i].scale(scale)
	}
	return parts
}

func (w *Workload) partName(s Settings) string {
	if w.name == nil {
		return ""
	}
	return w.name(s)
}

const (
	kilobyte = 1024
	gb       = 1_000_000_000
	mb       = 1_000_000
	warm     = 2 * time.Second
)

// with returns a modified copy of base.
func with(base Settings, change func(s *Settings)) Settings {
	change(&base)
	return base
}

// saturated is the load of P1, on which the others are built.
func saturated() Settings {
	return Settings{Partitions: 1, Connections: 1, PerRequest: 1, Window: 4, Batch: 100, Size: kilobyte,
		Bytes: 4 * gb, Warmup: warm, Acks: -1, Codec: "none"}
}

// small is the load of P3.
func small() Settings {
	return Settings{Partitions: 8, Connections: 8, PerRequest: 1, Window: 1, Batch: 1, Size: 100,
		Bytes: 100 * mb, Duration: time.Minute, Warmup: warm, Acks: -1, Codec: "none"}
}

// paced is the load of L1.
func paced() Settings {
	return Settings{Partitions: 4, Connections: 4, PerRequest: 1, Window: 1000, Batch: 10, Size: kilobyte,
		Rate: 2000, Duration: 30 * time.Second, Warmup: warm, Acks: -1, Codec: "none"}
}

// many is the load of P4.
func many() Settings {
	return with(saturated(), func(s *Settings) {
		s.Partitions = 100
		s.Connections = 2
		s.PerRequest = 50
		s.Batch = 16
	})
}

// logs is the load of P8.
func logs(codec string) Settings {
	return with(saturated(), func(s *Settings) {
		s.LogLines = true
		s.Size = logLineBytes
		s.Batch = 500
		s.Bytes = 2 * gb
		s.Codec = codec
	})
}

// Workloads returns all workloads in the order of the documentation.
func Workloads() []Workload {
	return slices.Concat(produceWorkloads(), productionWorkloads(), latencyWorkloads(), fetchWorkloads(), overloadWorkloads(),
		scaleWorkloads(), groupWorkloads(), transactionWorkloads(), shareWorkloads(), tlsWorkloads(), mqttWorkloads())
}

// producing returns the flags of workloads that only produce.
func producing() []string {
	return []string{"partitions", "connections", "per-request", "window", "batch", "size", "rate",
		"bytes", "duration", "warmup", "acks", "codec", "idempotent"}
}

// fetching returns the flags of workloads that only fetch.
func fetching() []string {
	return []string{"partitions", "batch", "size", "bytes", "duration", "warmup", "codec", "readers"}
}

func without(flags []string, names ...string) []string {
	return slices.DeleteFunc(flags, func(f string) bool { return slices.Contains(names, f) })
}

func produceWorkloads() []Workload {
	ways := func(s Settings) string {
		if s.Rate > 0 {
			return fmt.Sprintf("%.0f/s", s.Rate)
		}
		return "saturated"
	}
	codec := func(s Settings) string { return s.Codec }
	partitions := func(s Settings) string { return plural(s.Partitions, "partition") }
	durable := with(saturated(), func(s *Settings) {
		s.Batch = 10
		s.Bytes = 100 * mb
		s.Duration = time.Minute
		s.Flush = true
	})

	return []Workload{
		{ID: "P1", Summary: "produce, saturated, 1 KB x 100 a batch, 1 partition, window 4",
			parts: []Settings{saturated()}, accepts: producing(), run: runProduce},
		{ID: "P2", Summary: "produce, saturated, 100 B x 1000 a batch, 16 partitions, 2 connections",
			accepts: producing(), run: runProduce, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Partitions = 16
					s.Connections = 2
					s.PerRequest = 8
					s.Batch = 1000
					s.Size = 100
				})}},
		{ID: "P3", Summary: "produce one record of 100 B a request, 8 connections, saturated and at 20,000/s",
			name: ways, accepts: producing(), run: runProduce, parts: []Settings{
				small(),
				with(small(), func(s *Settings) {
					s.Rate = 20_000
					s.Bytes = 0
					s.Duration = 30 * time.Second
					s.Window = 1000
				})}},
		{ID: "P4", Summary: "produce, saturated, 1 KB, 16 KB a batch, 100 partitions", parts: []Settings{many()},
			accepts: producing(), run: runProduce},
		{ID: "P5", Summary: "produce lz4 and zstd batches of 1 KB x 100, 1 partition", name: codec,
			accepts: producing(), run: runProduce, parts: []Settings{
				with(saturated(), func(s *Settings) { s.Codec = "lz4" }),
				with(saturated(), func(s *Settings) { s.Codec = "zstd" })}},
		{ID: "P6", Summary: "idempotent producers: as P1, batches numbered",
			accepts: without(producing(), "idempotent", "acks"), run: runProduce, parts: []Settings{
				with(saturated(), func(s *Settings) { s.Idempotent = true })}},
		{ID: "P7", Summary: "durable: fsync before each acknowledgement, 1 KB x 10, 1 and 100 partitions",
			name: partitions, accepts: producing(), run: runProduce, parts: []Settings{
				durable,
				with(durable, func(s *Settings) {
					s.Partitions = 100
					s.Connections = 10
					s.Bytes = 200 * mb
				})}},
		{ID: "P8", Summary: "produce JSON log lines with lz4 and zstd: bytes on disk and to a consumer", name: codec,
			accepts: without(producing(), "size", "partitions"), run: runSizes,
			parts: []Settings{logs("lz4"), logs("zstd")}},
		{ID: "P9", Summary: "produce, saturated, appends of 1 KB to 1,000 partitions, 8 connections",
			accepts: producing(), run: runProduce, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Partitions = 1000
					s.Connections = 8
					s.PerRequest = 125
					s.Batch = 1
					s.Window = 2
				})}},
	}
}

func latencyWorkloads() []Workload {
	groups := func(s Settings) string { return plural(s.Readers, "reader") }
	return []Workload{
		{ID: "L1", Summary: "latency of producing at a fixed rate: 2,000 requests/s of 1 KB x 10",
			parts: []Settings{with(paced(), func(s *Settings) { s.Role = roleLatency })}, accepts: producing(), run: runProduce},
		{ID: "L2", Summary: "latency from producer to reader at 20 MB/s, 1 and 4 independent readers",
			name: groups, accepts: append(producing(), "readers"), run: runTail, parts: []Settings{
				endToEnd(1), endToEnd(4)}},
		{ID: "L3", Summary: "light neighbour: latency of 500 records/s of 1 KB beside P1, and beside a record of 100 MB a second",
			name:    func(s Settings) string { return s.Role },
			accepts: without(producing(), "acks"), run: runNeighbour,
			parts: []Settings{light(roleBesideSaturation), light(roleBesideLarge)}},
	}
}

// endToEnd is the load of L2. Its 1,953 requests per second, each with 10 values of 1 KB, make 20 MB/s.
func endToEnd(readers int) Settings {
	return with(paced(), func(s *Settings) {
		s.Connections = 2
		s.Rate = 1953
		s.Readers = readers
		s.Role = roleEndToEnd
	})
}

// F6 reads 1 MiB from each of widePartitions in one reply.
const (
	roleWide       = "wide replies"
	widePartitions = 16
)

// packedCatchUp is the load of F7, whose batches have about 12 KB.
func packedCatchUp() Settings {
	return with(logs("lz4"), func(s *Settings) {
		s.Role = roleWide
		s.Partitions = 4
		s.PerRequest = 4
		s.Batch = 200
		s.Readers = 1
		s.Bytes = 32 * gb
	})
}

func fetchWorkloads() []Workload {
	reads := func(size, batch, readers int) Settings {
		return with(saturated(), func(s *Settings) {
			s.Size = size
			s.Batch = batch
			s.Readers = readers
		})
	}
	f1 := func(s Settings) string { return fmt.Sprintf("%s, %s", byteCount(s.Size), plural(s.Readers, "reader")) }
	f4 := func(s Settings) string { return cmp.Or(s.Role, "from beginning") + ", " + plural(s.Readers, "reader") }
	f5 := func(s Settings) string { return f1(s) + ", " + plural(s.Partitions, "partition") }
	packed := func(role string, readers int) Settings {
		return with(logs("lz4"), func(s *Settings) {
			s.Role = role
			s.Readers = readers
			s.Bytes = 4 * gb
		})
	}
	atEnd := func(size, batch, partitions int) []Settings {
		one := with(reads(size, batch, 1), func(s *Settings) {
			s.Role = roleAtEnd
			s.Partitions = partitions
			s.PerRequest = partitions
			s.Bytes = 2 * gb
		})
		return []Settings{one, with(one, func(s *Settings) { s.Readers = 5 })}
	}
	cold := func(s Settings) string {
		names := map[string]string{roleCold: "cold reader alone", roleAlone: "producer alone", roleBeside: "producer beside cold reader"}
		return names[s.Role]
	}

	return []Workload{
		{ID: "F1", Summary: "catch-up fetch from page cache, 1 MiB a fetch, 1 and 8 readers, 100 B and 1 KB",
			name: f1, accepts: fetching(), run: runFetch, reads: true, parts: []Settings{
				reads(100, 1000, 1), reads(100, 1000, 8), reads(kilobyte, 100, 1), reads(kilobyte, 100, 8)}},
		{ID: "F2", Summary: "cold fetch, page cache dropped (root, on the broker's host), alone and beside L1",
			name: cold, accepts: []string{"bytes", "duration", "warmup", "rate", "connections"}, run: runCold, parts: []Settings{
				with(paced(), func(s *Settings) {
					s.Role = roleCold
					s.Readers = 1
					s.Bytes = 4 * gb
					s.Duration = 0
				}),
				with(paced(), func(s *Settings) {
					s.Role = roleAlone
					s.Bytes = 4 * gb
				}),
				with(paced(), func(s *Settings) {
					s.Role = roleBeside
					s.Readers = 1
					s.Bytes = 4 * gb
					s.Duration = 0
				})}},
		{ID: "F3", Summary: "tail fan-out: 4 readers behind one saturated producer of 1 KB x 100",
			accepts: append(producing(), "readers"), run: runTail, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Readers = 4
					s.Bytes = 2 * gb
				})}},
		{ID: "F4", Summary: "fetch lz4 log lines, from the beginning and at the end, 1 and 5 readers", name: f4,
			accepts: without(fetching(), "size"), run: runFetch, reads: true,
			parts: []Settings{packed("", 1), packed("", 5), packed(roleAtEnd, 1), packed(roleAtEnd, 5)}},
		{ID: "F5", Summary: "fetch at the end, 1 and 5 readers, 100 B and 1 KB, " +
			"replies of 1 MiB from 1 partition and 16 MiB from 16", name: f5, accepts: fetching(), run: runFetch, reads: true,
			parts: slices.Concat(atEnd(100, 1000, 1), atEnd(100, 1000, 16), atEnd(kilobyte, 100, 1), atEnd(kilobyte, 100, 16))},
		{ID: "F6", Summary: "catch-up fetch from page cache, 100 B in replies of 16 MiB from 16 partitions, 4 readers",
			accepts: fetching(), run: runFetch, reads: true,
			parts: []Settings{with(reads(100, 1000, 4),
				func(s *Settings) {
					s.Role = roleWide
					s.Partitions = widePartitions
					s.PerRequest = widePartitions
				})}},
		{ID: "F7", Summary: "catch-up fetch of lz4 log lines, 1 MiB from each of 4 partitions",
			accepts: without(fetching(), "size"), run: runFetch, reads: true, parts: []Settings{packedCatchUp()}},
		{ID: "F8", Summary: "10 readers at the end of 2,000 batches/s of lz4 log lines",
			accepts: append(without(producing(), "size"), "readers"), run: runTail, parts: []Settings{
				with(endToEnd(10), func(s *Settings) {
					s.LogLines = true
					s.Size = logLineBytes
					s.Batch = 200
					s.Codec = "lz4"
					s.Rate = 2000
				})}},
		{ID: "M1", Summary: "half produce, half fetch, together at 70 % of the bytes/s that P1 reaches first",
			accepts: append(producing(), "readers"), run: runMixed, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Window = 4
					s.Readers = 1
					s.Bytes = 4 * gb
					s.Duration = 30 * time.Second
				})}},
	}
}

func scaleWorkloads() []Workload {
	recovery := func(s Settings) string {
		if s.Role == roleMany {
			return plural(s.Partitions, "partition")
		}
		return fmt.Sprintf("%.3g GB", float64(s.Bytes)/gb)
	}

	return []Workload{
		{ID: "S1", Summary: "1,000 connections of which 100 produce as P3 does; then 10,000 idle ones: bytes each",
			accepts: append(producing(), "idle"), run: runIdle, parts: []Settings{
				with(small(), func(s *Settings) {
					s.Role = roleIdle
					s.Connections = 1000
					s.Partitions = 100
					s.Idle = 10_000
				})}},
		{ID: "S2", Summary: "10,000 partitions: time to make and touch them, memory, P1 and P4 beside them",
			accepts: []string{"partitions", "bytes", "duration", "warmup"}, run: runMany, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Partitions = 10_000
					s.Bytes = 2 * gb
				})}},
		{ID: "S3", Summary: "ready after SIGKILL, with 5 GB and with 10,000 partitions (bench compare only)",
			name: recovery, accepts: []string{"bytes", "partitions"}, run: runRecovery, parts: []Settings{
				with(saturated(), func(s *Settings) {
					s.Role = roleFew
					s.Bytes = 5 * gb
				}),
				with(saturated(), func(s *Settings) {
					s.Role = roleMany
					s.Partitions = 10_000
					s.Bytes = 1 * gb
				})}},
	}
}

func groupWorkloads() []Workload {
	return []Workload{
		{ID: "G1", Summary: "group of 100 members: last join to last assignment, 20 times; then offset commits",
			accepts: []string{"partitions", "connections", "duration", "warmup"}, run: runGroup, parts: []Settings{
				with(small(), func(s *Settings) {
					s.Role = roleGroup
					s.Connections = 100
					s.Partitions = 100
					s.Bytes = 0
					s.Duration = 15 * time.Second
				})}},
	}
}

func tlsWorkloads() []Workload {
	return []Workload{
		{ID: "T1", Summary: "P1 over TLS", Protocol: wire.KafkaTLS, parts: []Settings{saturated()}, accepts: producing(), run: runProduce},
		{ID: "T2", Summary: "F1 over TLS, 1 KB, 1 reader", Protocol: wire.KafkaTLS, accepts: fetching(), run: runFetch, reads: true,
			parts: []Settings{with(saturated(), func(s *Settings) { s.Readers = 1 })}},
		{ID: "T3", Summary: "F7 over TLS", Protocol: wire.KafkaTLS, accepts: without(fetching(), "size"), run: runFetch, reads: true,
			parts: []Settings{with(packedCatchUp(), func(s *Settings) { s.Bytes = 16 * gb })}},
	}
}

func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func byteCount(n int) string {
	if n%kilobyte == 0 {
		return fmt.Sprintf("%d KB", n/kilobyte)
	}
	return fmt.Sprintf("%d B", n)
}
