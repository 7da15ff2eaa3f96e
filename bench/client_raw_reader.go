package bench

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench/wire"
)

// A reader is a worker of a raw load: it fetches over plain connections, without a client library or a group. Its gate says when the
// warm-up is over and when to stop. A schedule is that of producers at a fixed rate, and tells when each of their requests was due.
// Times are nanoseconds on the run's clock.

// catchUpLimits returns the limits of a catch-up fetch: 1 MiB from each of the given number of partitions.
func catchUpLimits(partitions int) wire.FetchLimits {
	return wire.FetchLimits{WaitMs: 500, MinBytes: 1, MaxBytes: int32(partitions) << 20, MaxPartitionBytes: 1 << 20}
}

// tailLimits returns the limits of a fetch that follows the log end.
func tailLimits() wire.FetchLimits {
	return wire.FetchLimits{WaitMs: 500, MinBytes: 1, MaxBytes: 50 << 20, MaxPartitionBytes: 1 << 20}
}

// reader fetches all its partitions and verifies the records.
type reader struct {
	tally
	clock  clock
	gate   *gate // Consulted before each fetch unless there is a schedule; may be nil.
	route  *route
	limits wire.FetchLimits
	check  checker
	// ends holds, for each partition of the topic, the offset at which reading stops. It holds nil until those are known.
	ends *atomic.Pointer[[]int64]
	// repeat restarts from offset 0 at the end, until the gate closes.
	repeat bool
	// sessions makes each fetcher keep a fetch session.
	sessions bool
	// With roundTrips, the latency is that of each fetch. With a schedule, it is measured for each batch from its scheduled
	// send time, and everything produced is read, because late batches matter most.
	roundTrips bool
	schedule   *schedule
	producers  []schedulePlace // by partition, with a schedule
	// senders takes the place of producers where several write to one partition. Its keys are their producer IDs: there, a batch's
	// producer ID and sequence tell when it was due, and its offset does not.
	senders map[int64]*producer

	next     []int64 // The next offset, by partition of the topic.
	fetchers []*fetcher
}

// fetcher is a reader's connection to one leader.
type fetcher struct {
	*reader
	conn       *wire.Conn
	partitions []int32
	assigned   []bool // by partition of the topic
	session    wire.Session
	pending    []wire.Position
	parts      []wire.Fetched
	out        []byte
}

// schedulePlace locates a partition in the schedule: its producer's connection, and its index among that producer's partitions.
type schedulePlace struct {
	connection, place, partitions int
	surplus                       *atomic.Int64 // The records that were stored twice, less those lost, in changes of leaders.
}

// requestOf returns the number of the producer's request that carried an offset, if batches have per records.
func (l schedulePlace) requestOf(offset, per int64) int64 {
	return max(offset-l.surplus.Load(), 0)/per*int64(l.partitions) + int64(l.place)
}

// newReader returns a reader that starts at the given offsets by partition, or at 0 if from is nil.
func newReader(t *topic, partitions []int32, from []int64) *reader {
	r := &reader{next: make([]int64, t.partitions)}
	r.latency = newRecorder()
	r.route = &route{topic: t, partitions: partitions, opened: r.split}
	copy(r.next, from)
	return r
}

// split makes a fetcher for each leader. The route calls it whenever it has connected.
func (r *reader) split() {
	links, led := r.route.byLeader(r.route.partitions)
	r.fetchers = nil
	for i, l := range links {
		f := &fetcher{reader: r, conn: l.conn, partitions: led[i], assigned: make([]bool, len(r.next))}
		for _, partition := range led[i] {
			f.assigned[partition] = true
		}
		r.fetchers = append(r.fetchers, f)
	}
}

// run reads until all is read or the gate closes.
func (r *reader) run(ctx context.Context) error {
	defer func() { r.route.disconnect() }()
	err := r.read(ctx)
	if err == nil {
		r.recordUnproduced()
	}
	return err
}

// read is run, but keeps the connections. The fetchers run side by side, so that a long poll delays no other leader's records. In a
// cluster, followLeaders reconnects after a transient error and runs the function again, with new fetchers.
func (r *reader) read(ctx context.Context) error {
	return r.route.followLeaders(ctx, &r.tally, func() (first error) {
		var running sync.WaitGroup
		var failed sync.Once
		for _, f := range r.fetchers {
			running.Go(func() {
				if err := f.fetch(ctx); err != nil {
					failed.Do(func() { first = err })
					r.route.disconnect() // This ends the other fetchers, whose errors are only its consequence.
				}
			})
		}
		running.Wait()
		return first
	})
}

// fetch fetches from one leader until all is read or the gate closes.
func (r *fetcher) fetch(ctx context.Context) error {
	gated := r.gate != nil && r.schedule == nil
	appendFetch := wire.AppendFetch
	if r.sessions {
		appendFetch = r.session.AppendFetch
	}

	for correlation := int32(0); ctx.Err() == nil; correlation++ {
		if (gated && r.gate.stopped.Load()) || !r.selectPartitions() {
			return nil
		}

		began := r.clock.now()
		r.out = appendFetch(r.out[:0], correlation, r.route.topic.name, r.pending, r.limits)
		if err := r.conn.Write(r.out); err != nil {
			return err
		}
		frame, err := r.conn.Read()
		if err != nil {
			return err
		}

		now := r.clock.now()
		plain, err := r.handleResponse(frame, correlation, now)
		if err != nil {
			return err
		}
		if r.roundTrips && r.gate.measures(began) {
			r.latency.record(now-began, 1)
		}
		if gated {
			// The size is known only now. The gate closes at the first response that finds its byte limit already used up.
			r.gate.take(int64(plain))
		}
	}
	return nil
}

// selectPartitions fills pending with the partitions that are to be fetched, and returns false when all is read.
func (r *fetcher) selectPartitions() bool {
	var ends []int64
	if known := r.ends.Load(); known != nil {
		ends = *known
	}

	unread := false
	// The second pass is that of a repeating reader, which has reached the end and begins again.
	for range 2 {
		r.pending = r.pending[:0]
		for _, p := range r.partitions {
			read := ends != nil && r.next[p] >= ends[p]
			unread = unread || !read
			// A session must learn a partition's final offset, or the broker would send its last records with every response.
			if !read || r.sessions {
				r.pending = append(r.pending, wire.Position{Partition: p, Offset: r.next[p]})
			}
		}
		if unread || !r.repeat {
			break
		}
		for _, p := range r.partitions {
			r.next[p] = 0
		}
	}
	return unread
}

// handleResponse verifies and counts one response, and returns the uncompressed size of its batches.
func (r *fetcher) handleResponse(frame []byte, correlation int32, now int64) (int, error) {
	got, err := wire.Correlation(frame)
	if err != nil {
		return 0, err
	}
	if got != correlation {
		return 0, fmt.Errorf("got correlation id %d, expected %d", got, correlation)
	}

	var code int16
	r.parts, code, err = wire.ParseFetch(r.parts[:0], frame)
	if err != nil {
		return 0, fmt.Errorf("parse a fetch response: %w", err)
	}
	r.session.Answered(frame)
	r.throttledMs.Add(wire.FetchThrottleMs(frame))
	if err := kerr.ErrorForCode(code); err != nil {
		return 0, fmt.Errorf("fetch: %w", err)
	}
	for _, part := range r.parts { // Nothing is taken from a response that is going to be asked for again.
		if err := kerr.ErrorForCode(part.Code); err != nil {
			return 0, fmt.Errorf("fetch of partition %d: %w", part.Partition, err)
		}
	}

	var plain, bytes int
	var fresh int64
	for _, part := range r.parts {
		n, records, err := r.handlePartition(part, now)
		if err != nil {
			return 0, fmt.Errorf("fetch of partition %d: %w", part.Partition, err)
		}
		plain += n
		fresh += records
		bytes += len(part.Records)
	}
	if bytes > 0 && fresh == 0 {
		return 0, fmt.Errorf("a fetch returned %d bytes but no record", bytes)
	}

	r.requests.Add(1)
	r.records.Add(fresh)
	r.payloadBytes.Add(int64(plain))
	r.sentBytes.Add(int64(len(r.out)))
	r.recvBytes.Add(int64(len(frame) + 4))
	if fresh > 0 { // The measured time ends at lastAt, and empty long polls must not lengthen it.
		r.lastAt.Store(now)
	}
	return plain, nil
}

// handlePartition verifies a partition's batches, and returns their uncompressed size and the number of new records.
func (r *fetcher) handlePartition(part wire.Fetched, now int64) (plain int, records int64, err error) {
	if part.Partition < 0 || int(part.Partition) >= len(r.assigned) || !r.assigned[part.Partition] {
		return 0, 0, fmt.Errorf("the partition was not requested")
	}

	next := &r.next[part.Partition]
	for left := part.Records; len(left) > 0; {
		size, fresh, bytes, err := r.check.batch(left, *next)
		if err != nil {
			return 0, 0, err
		}
		if size == 0 {
			break // Truncated by the fetch's size limit.
		}

		r.batches.Add(1)
		if r.senders != nil {
			r.recordSharedLatency(part.Partition, left, fresh, now)
		} else if r.schedule != nil {
			r.recordLatency(part.Partition, *next, fresh, now)
		}
		*next += fresh
		records += fresh
		plain += bytes
		left = left[size:]
	}
	return plain, records, nil
}

// recordLatency records the latency of received records, each measured from the scheduled send time of its batch.
func (r *reader) recordLatency(partition int32, from, records, now int64) {
	per := int64(len(r.check.content.values))
	l := r.producers[partition]
	for offset := from; offset < from+records; {
		n := min((offset/per+1)*per, from+records) - offset
		due := r.schedule.at(l.connection, l.requestOf(offset, per))
		if r.gate.measures(due) {
			r.latency.record(now-due, n)
		}
		offset += n
	}
}

// recordUnproduced records a latency for the batches that were due but never produced because the broker was slow, so that a stall at
// the end of the run is not left out. It does nothing unless the reader measures latency by the schedule and the offsets.
func (r *reader) recordUnproduced() {
	if r.producers == nil {
		return
	}
	per := int64(len(r.check.content.values))
	for _, partition := range r.route.partitions {
		l := r.producers[partition]
		r.recordUnsent(r.gate, r.schedule, l.connection, l.requestOf(r.next[partition], per), int64(l.partitions), per)
	}
}
