package bench

import (
	"context"
	"slices"
)

// This file has the variant of the raw load that Options.Producers selects.

// sharedLanes gives each of some producers a connection to every leader, for all of that leader's partitions.
func (t *topic) sharedLanes(producers int) []lane {
	lanes := t.lanes(1)
	for i := range lanes {
		lanes[i].sole = false
	}
	return slices.Repeat(lanes, producers)
}

// prime writes one batch to each partition, and returns the producers that did. A new follower may wait for a second before it fetches,
// and a new replica has files to open, which would both weigh on a short run.
func (r *runner) prime(ctx context.Context, l *loadOf) (primers []*producer, err error) {
	for _, lane := range l.topic.lanes(1) {
		s := l.settings
		s.PerRequest = len(lane.partitions)
		s.Idempotent = false

		p := newProducer(l.topic, lane, l.content, s)
		p.clock = r.clock
		p.gate = &gate{limit: 1} // The first request exhausts it.
		p.gate.marked.Store(1)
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
