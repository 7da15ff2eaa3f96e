package bench

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/bench/omb"
)

// Settings are the parameters of one part of a workload, which is measured and reported by itself. The comments describe a load of raw
// connections. With real clients (see hasClients), Rate counts records, and Connections and Readers are the producers and groups of
// each topic.
type Settings struct {
	Partitions  int            `json:"partitions"`
	Connections int            `json:"connections"`               // Producer connections; in S1, all connections.
	PerRequest  int            `json:"partitions_per_request"`    // one batch each
	Window      int            `json:"window"`                    // requests in flight on a connection
	Batch       int            `json:"batch_records"`             // records
	Size        int            `json:"record_bytes"`              // of a record's value
	SizeMax     int            `json:"largest_bytes,omitempty"`   // of a sample's records; Size is the mean of their values
	Rate        float64        `json:"rate_per_second,omitempty"` // Total requests per second, or 0 to saturate.
	Bytes       int64          `json:"bytes,omitempty"`           // Payload that ends the measurement, or 0 for no limit.
	Duration    time.Duration  `json:"duration_ns,omitempty"`     // Time that ends the measurement, or 0 for no limit.
	Warmup      time.Duration  `json:"warmup_ns"`
	Linger      time.Duration  `json:"linger_ns,omitempty"`         // of a real client
	Acks        int            `json:"acks"`                        // -1, 0 or 1
	Codec       string         `json:"codec"`                       // none, gzip, snappy, lz4 or zstd
	Idempotent  bool           `json:"idempotent"`                  // Batches carry sequence numbers.
	Readers     int            `json:"readers,omitempty"`           // each reads all partitions
	PerFetch    int            `json:"records_per_fetch,omitempty"` // of a share consumer
	Idle        int            `json:"idle_connections,omitempty"`  // S1
	Flush       bool           `json:"fsync_before_acks,omitempty"` // flush.messages=1
	LogLines    bool           `json:"log_lines,omitempty"`         // values are JSON log lines
	QoS         int            `json:"qos,omitempty"`               // of MQTT
	Many        int            `json:"partitions_beside,omitempty"` // S2
	Topics      int            `json:"topics,omitempty"`            // of a file
	Members     int            `json:"consumers_per_group,omitempty"`
	Keys        string         `json:"keys,omitempty"`         // A constant of package omb, or empty to number the records.
	WholePool   bool           `json:"whole_pool,omitempty"`   // Each value is drawn at random.
	RandomBytes bool           `json:"random_bytes,omitempty"` // The values of the production load cannot be compressed.
	Backlog     int64          `json:"backlog_bytes,omitempty"`
	DrainRatio  float64        `json:"backlog_drain_ratio,omitempty"`
	Client      ClientSettings `json:"client,omitzero"`
	Role        string         `json:"role,omitempty"` // Selects a variant of the workload.

	// Producers, if above 0, replaces the connections. Like an application, each producer writes to all partitions over a connection to
	// every leader. The readers then keep fetch sessions, and each partition takes a batch before the clock starts.
	Producers int `json:"producers,omitempty"`
}

// DurationMin is the shortest measured part.
const DurationMin = 10 * time.Millisecond

// Limits on the settings.
const (
	partitionsMax    = 100_000
	connectionsMax   = 20_000
	windowMax        = 10_000
	sizeMax          = 1 << 20
	rateMin, rateMax = 1, 1_000_000
	pacedMax         = 64        // Connections at a fixed rate; each has a timer of its own.
	encodedBytesMax  = 1 << 30   // Total size of the pre-encoded requests.
	requestBytesMax  = 64 << 20  // Brokers accept 100 MiB by default.
	batchBytesMax    = 1_048_588 // The default of max.message.bytes.
	idempotentWindow = 5         // Batches that a broker remembers per producer.
)

// Codecs are the values of Settings.Codec.
func Codecs() []string { return []string{"none", "gzip", "snappy", "lz4", "zstd"} }

// set copies the setting of the named flag from given.
func (s *Settings) set(name string, given Settings) {
	switch name {
	case "partitions":
		s.Partitions = given.Partitions
	case "connections":
		s.Connections = given.Connections
	case "per-request":
		s.PerRequest = given.PerRequest
	case "window":
		s.Window = given.Window
	case "batch":
		s.Batch = given.Batch
	case "size":
		s.Size = given.Size
	case "rate":
		s.Rate = given.Rate
	case "bytes":
		s.Bytes = given.Bytes
	case "duration":
		s.Duration = given.Duration
	case "warmup":
		s.Warmup = given.Warmup
	case "acks":
		s.Acks = given.Acks
	case "codec":
		s.Codec = given.Codec
	case "idempotent":
		s.Idempotent = given.Idempotent
	case "readers":
		s.Readers = given.Readers
	case "idle":
		s.Idle = given.Idle
	case "backlog":
		s.Backlog = given.Backlog
	}
}

// override copies the named settings from given, and adjusts dependent settings that were not named: a limit on bytes replaces
// the default duration and vice versa, and a request spans no more partitions than its connection has.
func (s *Settings) override(names []string, given Settings) {
	was := *s
	for _, n := range names {
		s.set(n, given)
	}

	has := func(name string) bool { return slices.Contains(names, name) }
	if s.hasClients() {
		// Log lines have sizes of their own, so --size replaces them. The rules below are for raw connections only.
		s.LogLines = s.LogLines && !has("size")
		s.Idempotent = s.Acks == -1
		return
	}

	// Beside the heavy producer of L3, the limit on bytes is what keeps the disk from filling, so only --bytes changes it.
	_, hasNeighbour := s.neighbour()
	if has("duration") && !has("bytes") && !hasNeighbour {
		s.Bytes = 0
	}
	if has("bytes") && !has("duration") {
		s.Duration = 0
	}
	if has("rate") && (s.Rate > 0) != (was.Rate > 0) {
		s.changePace(has)
	}
	if has("idempotent") && s.Idempotent && !has("window") {
		s.Window = min(s.Window, idempotentWindow)
	}

	// Most connections of roleIdle do not produce, so they need no partitions. A transaction may span all partitions, however many
	// producers there are.
	if !has("connections") && has("partitions") && s.Role != roleIdle {
		s.Connections = max(min(s.Connections, s.Partitions), 1)
	}
	if !has("per-request") && s.Role != RoleTransactions && s.Connections > 0 && s.Partitions > 0 {
		s.PerRequest = max(min(s.PerRequest, s.Partitions/s.producers()), 1)
	}
	if s.Acks == 0 && !has("window") {
		s.Window = 1
	}
}

// changePace switches the defaults between a saturated and a fixed-rate load, after --rate has turned one into the other. has reports
// whether a flag was given, whose setting then stays. A fixed-rate load needs a large window so that it never waits for responses, and
// is limited by time rather than by bytes.
func (s *Settings) changePace(has func(name string) bool) {
	limited := has("bytes") || has("duration")
	like := saturated()
	if s.Rate > 0 {
		like = paced()
	}

	if !has("window") {
		s.Window = like.Window
		if s.Idempotent {
			s.Window = min(s.Window, idempotentWindow)
		}
	}
	if !limited {
		s.Bytes = like.Bytes
		s.Duration = like.Duration
	}
}

// Below a scale of shortScale the warm-up shrinks too. No part shrinks below scaledBytes and scaledTime.
const (
	shortScale  = 0.1
	scaledBytes = 100_000
	scaledTime  = 200 * time.Millisecond
)

// scale shrinks a part to the given fraction. 0 leaves it unchanged.
func (s *Settings) scale(share float64) {
	if share == 0 || share == 1 {
		return
	}
	s.Bytes = max(int64(float64(s.Bytes)*share), min(s.Bytes, scaledBytes))
	s.Backlog = int64(float64(s.Backlog) * share)
	s.Duration = max(time.Duration(float64(s.Duration)*share), min(s.Duration, scaledTime))
	if share < shortScale {
		s.Warmup = time.Duration(float64(s.Warmup) * share / shortScale)
		if s.Role == roleMany { // The work of this part of S3 is its partitions, not its bytes.
			s.Partitions = max(int(float64(s.Partitions)*share/shortScale), 1)
		}
	}
}

// producers is the number of connections that produce.
func (s *Settings) producers() int {
	if s.Role == roleIdle { // S1 leaves nine of ten connections idle.
		return max(s.Connections/10, 1)
	}
	return max(s.Connections, 1)
}

// validate reports all invalid settings in one error, or returns nil.
func (s *Settings) validate() error {
	var errs []error
	refuse := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	between := func(name string, value, low, high int) {
		refuse(value < low || value > high, "--%s %d must be between %d and %d", name, value, low, high)
	}

	between("partitions", s.Partitions, 1, partitionsMax)
	between("connections", s.Connections, 1, connectionsMax)
	between("window", s.Window, 1, windowMax)

	sizeMax, rateMax := sizeMax, rateMax
	if s.Role == RoleFile {
		sizeMax, rateMax = omb.SizeBytesMax, omb.RateMax
	}
	between("size", s.Size, 1, sizeMax)
	between("batch", s.Batch, 1, batchBytesMax)
	between("per-request", s.PerRequest, 1, partitionsMax)
	if s.Readers != 0 && s.Role != RoleFile { // omb.Parse has checked the subscriptions of a file.
		between("readers", s.Readers, 1, 1000)
	}

	refuse(s.Idle < 0 || s.Idle > connectionsMax, "--idle %d must be between 0 and %d", s.Idle, connectionsMax)
	refuse(s.Rate != 0 && !(s.Rate >= rateMin && s.Rate <= float64(rateMax)),
		"--rate %v must be 0 (as fast as possible) or between %d and %d per second", s.Rate, rateMin, rateMax)
	refuse(s.Bytes < 0, "--bytes %d is below 0", s.Bytes)
	refuse(s.Duration < 0 || (s.Duration > 0 && s.Duration < DurationMin), "--duration %v is below the minimum of %v",
		s.Duration, DurationMin)
	refuse(s.Warmup < 0, "--warmup %v is below 0", s.Warmup)
	refuse(s.Bytes == 0 && s.Duration == 0, "with neither --bytes nor --duration the run would not end")
	refuse(s.Acks < -1 || s.Acks > 1, "--acks %d must be all (-1), 1 or 0", s.Acks)
	refuse(!slices.Contains(Codecs(), s.Codec), "--codec %q must be one of %v", s.Codec, Codecs())
	refuse(s.Role == RoleProduction && s.Rate == 0, "--rate 0: latency is measured at a fixed rate; R2 searches for the highest")

	if errs == nil && !s.hasClients() {
		s.validateTogether(refuse)
	}
	return errors.Join(errs...)
}

// validateTogether checks the combination of settings that are valid individually, for a load without real clients. refuse records a
// fault if its first argument is true.
func (s *Settings) validateTogether(refuse func(bad bool, format string, args ...any)) {
	producers := s.producers()
	refuse(s.Idempotent && s.Acks != -1, "--idempotent needs --acks all: brokers refuse idempotent batches otherwise")
	refuse(s.Idempotent && s.Window > idempotentWindow,
		"--idempotent allows --window %d at most: a broker remembers no more batches of a producer", idempotentWindow)
	refuse(s.Acks == 0 && s.Window > 1, "--acks 0 has no responses to wait for, so --window %d does not apply", s.Window)
	refuse(s.Acks == 0 && s.Rate > 0, "--acks 0 has no responses, so a fixed rate has no latency to measure; use --acks 1 or all")
	refuse(s.Acks == 0 && s.Flush, "--acks 0 does not wait for the fsync that this workload is about")
	refuse(s.Rate > 0 && producers > pacedMax, "at a fixed rate each connection needs a timer of its own: --connections %d at most", pacedMax)

	perConnection := max(s.Partitions/producers, 1)
	refuse(s.PerRequest > perConnection && s.Role != RoleTransactions,
		"--per-request %d is more than the %d partitions that each of %d connections has", s.PerRequest, perConnection, producers)
	plain := plainBytes(s.Batch, s.Size)
	refuse(plain > batchBytesMax, "--batch %d of --size %d makes batches of %d bytes; topics accept at most %d",
		s.Batch, s.Size, plain, batchBytesMax)
	refuse(plain*s.PerRequest > requestBytesMax, "--per-request %d makes requests of %d bytes; the limit is %d",
		s.PerRequest, plain*s.PerRequest, requestBytesMax)

	// This is a lower bound. A --per-request that does not divide the partitions of a connection multiplies it; see newProducer.
	encoded := producers * plain * max(s.Partitions/producers, s.PerRequest)
	refuse(encoded > encodedBytesMax, "encoding all requests beforehand needs %d MB, above the limit of %d: "+
		"use fewer partitions or smaller batches", encoded/1e6, encodedBytesMax/1_000_000)

	refuse(s.Role == roleIdle && s.Connections < 10,
		"--connections %d: every tenth connection is active, so at least 10 are needed", s.Connections)
	refuse(s.Role == roleEndToEnd && producers > s.Partitions,
		"--connections %d on %d partitions: end-to-end latency needs a partition for each producer", producers, s.Partitions)
	refuse(s.Role == roleGroup && producers > s.Partitions,
		"--connections %d on %d partitions: each member of the group needs its own partition", producers, s.Partitions)
	refuse(s.Role == roleGroup && s.Duration > groupDurationMax, "--duration %v: %v at most, since members send no heartbeats",
		s.Duration, groupDurationMax)
	refuse(s.Role == roleEndToEnd && s.PerRequest > 1, "--per-request %d: end-to-end latency needs one batch per request", s.PerRequest)
	fixedRateRoles := []string{roleLatency, roleEndToEnd, roleCold, roleAlone, roleBeside, roleBesideSaturation, roleBesideLarge}
	refuse(slices.Contains(fixedRateRoles, s.Role) && s.Rate == 0, "--rate 0: latency is measured at a fixed rate")
}

// plainBytes returns an upper bound for the uncompressed size of a batch whose values have size bytes: its header has 61 bytes, and a
// record adds at most 14 to its value.
func plainBytes(records, size int) int { return 61 + records*(size+14) }

// durability names what an acknowledgement promises.
func (s *Settings) durability() string {
	switch {
	case s.Role == RoleMQTT:
		return fmt.Sprintf("what the broker promises for QoS %d", s.QoS)
	case s.Role == RoleTransactions:
		return "committed, fsync as the broker is set; a request is a whole transaction"
	case s.Acks == 0:
		return "none: not acknowledged (acks=0)"
	case s.Flush:
		return "fsync before each acknowledgement (flush.messages=1)"
	case s.Acks == 1:
		return "written by the leader, fsync as the broker is set (acks=1)"
	}
	return "written by all in-sync replicas, fsync as the broker is set (acks=-1)"
}

// Load describes the load of a workload file.
func (s *Settings) Load() string {
	line := fmt.Sprintf("%s of %s, each with %s and %s", plural(s.Topics, "topic"), plural(s.Partitions, "partition"),
		plural(s.Connections, "producer"), plural(s.Readers, "group"))
	if s.Readers > 0 {
		line += " of " + plural(s.Members, "consumer")
	}
	return line + fmt.Sprintf("; values of %d B, compression %s, linger %v", s.Size, s.Codec, s.Linger)
}
