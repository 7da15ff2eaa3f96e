package bench

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/internal/sleep"
)

// A raw load sends pre-encoded requests over plain connections, without a client library. This file has the steps from which the
// workload_*.go files build a measurement: prepare, then fill or connectProducers and openReaders, and verify at the end.
//
// A gate tells producers and readers when to stop, by time or after a number of bytes. topic.moved is set once one of them has had to
// reconnect in a cluster, after which the leaders may have changed and batches may have been sent twice.

// Invariants of a raw load:
//
//   - All its batches have the same records, so a reader knows the value of a record from its offset.
//   - A producer has only one leader at the start, and its requests are encoded before the measurement begins.
//   - Unless leaders have changed, each partition's end offset must equal its acknowledged records. Anything else fails the run.

const (
	fillBytesMax       = 1 * gb   // Largest backlog for a topic that is read repeatedly.
	fillRequestBytes   = 8 << 20  // Size of the requests that fill a topic.
	verifyBytes        = 32 << 20 // How much is read back after producing.
	cpuSecondsMin      = 0.1      // Below this much broker CPU time, background work distorts the figures.
	scheduleStartDelay = 5 * int64(time.Millisecond)
)

// rawLoad is a topic together with the load that is produced to it.
type rawLoad struct {
	topic     *topic
	content   *content
	settings  Settings
	schedule  *schedule
	producers []*producer
	readBack  *Flow // Set by verify.
}

// prepare creates a topic and encodes the batch to be produced to it.
func (r *runner) prepare(ctx context.Context, s Settings) (*rawLoad, error) {
	r.phase = "preparing"
	l := &rawLoad{settings: s}
	var err error
	l.content, err = s.content(r.options.Sample)
	if err != nil {
		return nil, err
	}

	configs := map[string]string{}
	if s.Flush {
		configs["flush.messages"] = "1"
	}
	// batchBytesMax is the default limit of a topic, which the large record of L3 exceeds.
	if l.content.plain > batchBytesMax {
		configs["max.message.bytes"] = strconv.Itoa(l.content.plain)
	}

	l.topic, err = r.createTopic(ctx, s.Partitions, configs)
	if err != nil {
		return nil, err
	}
	return l, nil
}

// connectProducers opens a connection for each producer of the load and adds the producers to it, but does not start them. The gate g
// tells them when to stop. At a fixed rate it also sets the schedule, whose first request is due scheduleStartDelay from now.
func (r *runner) connectProducers(ctx context.Context, l *rawLoad, g *gate) (err error) {
	s := l.settings
	assignments := l.topic.assignments(s.producers())
	// Each of Settings.Producers writes to all partitions, and so takes one assignment for each leader. The settings are reported, so they
	// get the number of connections that are really opened. With roleIdle that number also counts the idle ones, and stays.
	if n := s.Producers; n > 0 {
		assignments = l.topic.sharedAssignments(n)
		l.settings.Connections = len(assignments)
	} else if len(assignments) > s.producers() && s.Role != roleIdle {
		l.settings.Connections = len(assignments)
		r.note("the load has %d connections, one for each leader", len(assignments))
	}
	if s.Rate > 0 {
		l.schedule = &schedule{rate: s.Rate, connections: len(assignments)}
	}

	for i, a := range assignments {
		p := newProducer(l.topic, a, l.content, s)
		p.clock = r.clock
		p.gate = g
		p.schedule = l.schedule
		p.index = i
		if l.schedule != nil {
			p.sendDelay = newRecorder()
		}
		if s.Idempotent {
			p.producerID, p.producerEpoch, err = r.producerID(ctx)
			if err != nil {
				return err
			}
		}

		p.route.runner = r
		if err := p.route.connect(ctx); err != nil {
			return err
		}
		l.producers = append(l.producers, p)
	}

	l.beginSchedule(r.clock)
	return nil
}

// beginSchedule makes the first request of a load at a fixed rate due now. It is called again after further preparations, since the
// requests that became due meanwhile would queue before the measured ones.
func (l *rawLoad) beginSchedule(c clock) {
	if l.schedule != nil {
		l.schedule.start = c.now() + scheduleStartDelay
	}
}

// openReaders opens one reader per leader, which together cover the topic. from holds each partition's start offset, or is nil to
// start at 0. The readers stop at the offsets in ends, which may be stored later, once the producers have finished.
func (r *runner) openReaders(ctx context.Context, l *rawLoad, from []int64, ends *atomic.Pointer[[]int64]) ([]*reader, error) {
	if l.topic.moved.Load() {
		if err := r.awaitLeaders(ctx, l.topic); err != nil {
			return nil, err
		}
	}

	var all []*reader
	for _, a := range l.topic.assignments(1) {
		reader := newReader(l.topic, a.partitions, from)
		reader.clock = r.clock
		reader.ends = ends
		reader.limits = tailLimits()
		reader.check = checker{content: l.content, unpack: kgo.DefaultDecompressor()}
		reader.route.runner = r
		if err := reader.route.connect(ctx); err != nil {
			return nil, err
		}
		all = append(all, reader)
	}
	return all, nil
}

func (t *topic) leaderCount() int {
	seen := map[string]bool{}
	for _, address := range t.leaders {
		seen[address] = true
	}
	return len(seen)
}

// acknowledged returns the number of acknowledged records in each partition.
func (l *rawLoad) acknowledged() []int64 {
	all := make([]int64, l.topic.partitions)
	for _, p := range l.producers {
		for i, n := range p.acked {
			all[i] += n
		}
	}
	return all
}

// awaitEndOffsets returns the end offsets once everything that was produced can be read, or an error if they stop growing short of
// that. It need not ask if no leader has changed and an acknowledgement means that the record is readable: with acks=all, or acks=1 on
// a single broker.
func (r *runner) awaitEndOffsets(ctx context.Context, l *rawLoad) ([]int64, error) {
	want := l.acknowledged()
	if acks := l.settings.Acks; !l.topic.moved.Load() && (acks == -1 || (acks == 1 && !r.clustered())) {
		return want, nil
	}

	var before []int64
	for grown := time.Now(); ; {
		ends, err := r.endOffsets(ctx, l.topic)
		if err != nil {
			return nil, err
		}
		if !slices.Equal(ends, before) {
			before = ends
			grown = time.Now()
			if l.settings.Acks == 0 {
				// Without acknowledgements, only the growth of the log shows how long the broker has worked.
				// The measured time ends at the latest lastAt of any worker, so it is enough to set one.
				l.producers[0].lastAt.Store(r.clock.now())
			}
		}

		arrived := true
		for i := range ends {
			arrived = arrived && ends[i] >= want[i]
		}
		if arrived || time.Since(grown) > reachTimeout {
			return ends, r.checkEndOffsets(l, ends)
		}
		if !sleep.For(ctx, pollEvery) {
			return nil, context.Cause(ctx)
		}
	}
}

// compareEndOffsets returns an error that names the first partition whose end offset is not the wanted one.
func compareEndOffsets(t *topic, ends, want []int64) error {
	for i := range ends {
		if ends[i] != want[i] {
			return fmt.Errorf("%s partition %d ends at offset %d; %d records were produced", t.name, i, ends[i], want[i])
		}
	}
	return nil
}

// checkEndOffsets compares the end offsets with the acknowledged records. After a change of leaders, a batch that was sent again may be
// stored twice, and one that not all replicas had to acknowledge may be lost.
func (r *runner) checkEndOffsets(l *rawLoad, ends []int64) error {
	want := l.acknowledged()
	if !l.topic.moved.Load() {
		return compareEndOffsets(l.topic, ends, want)
	}

	var twice, lost int64
	for i, end := range ends {
		most := want[i]
		for _, p := range l.producers {
			most += p.repeated[i] // These records were sent again without idempotence.
		}
		twice += max(end-want[i], 0)
		lost += max(want[i]-end, 0)

		duplicated := end > want[i]
		mayLose := l.settings.Acks != -1
		if end <= most && (duplicated || mayLose) {
			want[i] = end // The change of leaders explains the difference.
		}
	}

	r.note("the load followed a change of leaders: the latencies include the pause; %d records were stored twice, and %d lost", twice, lost)
	return compareEndOffsets(l.topic, ends, want)
}

// verify checks that the topic's end offsets match the acknowledged records, and reads about the last verifyBytes back to compare them
// byte for byte. It returns the number of records that it read.
func (r *runner) verify(ctx context.Context, l *rawLoad) (int64, error) {
	ends, err := r.endOffsets(ctx, l.topic)
	if err != nil {
		return 0, err
	}
	if err := r.checkEndOffsets(l, ends); err != nil {
		return 0, err
	}

	from := slices.Clone(ends)
	records := int64(max(verifyBytes/l.topic.partitions/(l.settings.Size+1), 1))
	for i := range from {
		from[i] = max(from[i]-records, 0)
	}

	var known atomic.Pointer[[]int64]
	known.Store(&ends)
	readers, err := r.openReaders(ctx, l, from, &known)
	if err != nil {
		return 0, err
	}
	for _, reader := range readers {
		reader.check.whole = true
	}

	r.phase = "reading back"
	m := &measurement{runner: r, gate: new(gate), readers: workers(readers)}
	f, err := m.run(ctx)
	if err != nil {
		return 0, fmt.Errorf("reading back: %w", err)
	}
	l.readBack = f.Fetched
	return f.Fetched.Records, nil
}

// fill writes at least the given payload bytes to the topic as fast as it can, whatever the load's rate and acks, and returns the end
// offsets. It uses a measurement only to drive its producers, and discards the figures.
func (r *runner) fill(ctx context.Context, l *rawLoad, bytes int64) ([]int64, error) {
	f := &rawLoad{topic: l.topic, content: l.content, settings: l.settings}
	s := &f.settings
	s.Connections = l.topic.leaderCount()
	s.Window = 4
	s.Rate = 0
	s.Acks = -1
	s.Role = "" // With roleIdle, only a tenth of the connections would produce.
	s.PerRequest = max(min(s.Partitions/s.Connections, fillRequestBytes/l.content.plain), 1)

	m := &measurement{runner: r, gate: &gate{bytesMax: bytes}}
	if err := r.connectProducers(ctx, f, m.gate); err != nil {
		return nil, err
	}
	m.producers = workers(f.producers)
	r.phase = "filling the topic"
	if _, err := m.run(ctx); err != nil {
		return nil, fmt.Errorf("filling the topic: %w", err)
	}
	return r.awaitEndOffsets(ctx, f)
}
