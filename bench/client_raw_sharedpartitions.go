package bench

import (
	"context"
	"slices"

	"millrace/bench/wire"
)

// This file has the variant of the raw load that Settings.Producers selects, for the benchmarks of a cluster: every producer writes to
// all partitions, and the readers keep fetch sessions. runner.tail puts it together.

// sharedAssignments gives each of some producers a connection to every leader, for all of that leader's partitions. None is exclusive, so a
// producer accepts gaps between the offsets of its own batches.
func (t *topic) sharedAssignments(producers int) []assignment {
	assignments := t.assignments(1)
	for i := range assignments {
		assignments[i].exclusive = false
	}
	return slices.Repeat(assignments, producers)
}

// prime writes one batch to each partition, and returns the producers that did. A new follower may wait for a second before it fetches,
// and a new replica has files to open, which would both weigh on a short run.
func (r *runner) prime(ctx context.Context, l *rawLoad) (primers []*producer, err error) {
	for _, a := range l.topic.assignments(1) {
		s := l.settings
		s.PerRequest = len(a.partitions)
		s.Idempotent = false // A primer has no producer ID.

		p := newProducer(l.topic, a, l.content, s)
		p.clock = r.clock
		p.gate = &gate{bytesMax: 1}  // The first request exhausts it.
		p.gate.measuredFrom.Store(1) // A gate counts bytes only after the warm-up.
		p.route.runner = r
		if err := p.route.connect(ctx); err != nil {
			return nil, err
		}
		if err := p.run(ctx); err != nil {
			return nil, err
		}
		primers = append(primers, p)
	}
	return primers, nil
}

// noteMissingSessions adds a note if a broker has declined a fetch session, since its fetches then cost more.
func (r *runner) noteMissingSessions(readers []*reader) {
	for _, reader := range readers {
		if reader.sessions && slices.ContainsFunc(reader.fetchers, func(f *fetcher) bool { return !f.session.Open() }) {
			r.note("a broker gave the reader no fetch session")
		}
	}
}

func (l *rawLoad) producersByID() map[int64]*producer {
	all := map[int64]*producer{}
	for _, p := range l.producers {
		all[p.producerID] = p
	}
	return all
}

// recordSharedLatency records the latency of a batch's records from the time at which its request was due. In a partition of several
// producers the offset does not tell which request that was, but the producer ID and the sequence do.
func (r *reader) recordSharedLatency(partition int32, batch []byte, records, now int64) {
	producerID, sequence := wire.StampOf(batch)
	p := r.senders[producerID]
	if p == nil { // The batch is not from a producer of the schedule.
		return
	}

	due := r.schedule.at(p.index, p.requestOf(partition, sequence))
	if r.gate.measures(due) {
		r.latency.record(now-due, records)
	}
}

// requestOf returns the number of the request that has carried a partition's record with a sequence. A producer's batches go round its
// partitions in turn, PerRequest to a request, and the sequence counts a partition's records from 0.
func (p *producer) requestOf(partition, sequence int32) int64 {
	partitions := p.assignment.partitions
	batch := int(sequence)/p.settings.Batch*len(partitions) + slices.Index(partitions, partition)
	return int64(batch / min(p.settings.PerRequest, len(partitions)))
}
