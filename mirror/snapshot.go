package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/internal/sleep"
	"millrace/meta/cluster"
)

// snapshot is the state of the topics on the source at one time.
type snapshot struct {
	at       time.Time // when it was complete
	metadata *metadata
	ends     map[topicPartition]int64
	groups   sourceGroups
}

var errOpenTransaction = errors.New("an open transaction")

// snapshot takes a snapshot of the source, and refuses if there are open transactions or live groups. It retries long enough to
// survive an election on the source.
func (p *promotion) snapshot(ctx context.Context) (snapshot, error) {
	for deadline := time.Now().Add(settleTime); ; {
		s, err := p.trySnapshot(ctx)
		if err == nil || errors.As(err, new(refusal)) || time.Now().After(deadline) || !sleep.For(ctx, tick) {
			return s, err
		}
	}
}

func (p *promotion) trySnapshot(ctx context.Context) (s snapshot, err error) {
	s.metadata, err = p.src.metadata(ctx, nil)
	if err != nil {
		return s, err
	}
	origins := make([]*kmsg.MetadataResponseTopic, len(p.topics))
	for i, t := range p.topics {
		origins[i], err = s.metadata.origin(t)
		if err != nil {
			return s, refusef("topic %s: %w", t.Name, err)
		}
		if n := len(origins[i].Partitions); n != len(t.Partitions) {
			return s, refusef("topic %s has %d partitions on the source and %d here: repeat the command", t.Name, n, len(t.Partitions))
		}
	}
	routes := routesOf(origins...)
	// Read the high watermarks first, so that a write in between cannot look like an open transaction.
	s.ends, err = p.src.offsets(ctx, routes, highWatermark())
	if err != nil {
		return s, err
	}
	stable, err := p.src.offsets(ctx, routes, lastStable())
	if err != nil {
		return s, err
	}
	for _, at := range sortedPartitions(s.ends) {
		if stable[at] < s.ends[at] {
			return s, refusef("%s has %w on the source, from offset %d: let its producer end it, or wait for its timeout",
				at, errOpenTransaction, stable[at])
		}
	}
	s.groups, err = readGroups(ctx, p.src, p.topics, true)
	if err != nil {
		return s, err
	}
	live, err := s.groups.subscriptions(ctx, p.src)
	for _, id := range slices.Sorted(maps.Keys(live)) {
		for _, name := range live[id] {
			if _, ours := s.ends[topicPartition{name, 0}]; ours {
				return s, refusef("group %q has members on the source that read topic %s: let them commit and stop", id, name)
			}
		}
	}
	if _, behind := p.ownOffsets(s.groups); behind != nil {
		return s, refusal{behind}
	}
	s.at = time.Now()
	return s, err
}

func sortedPartitions(m map[topicPartition]int64) []topicPartition {
	return slices.SortedFunc(maps.Keys(m), func(a, b topicPartition) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
}

// differs returns an error that names a partition written to, or a group that committed, since an earlier snapshot.
func (s snapshot) differs(earlier snapshot) error {
	for _, at := range sortedPartitions(s.ends) {
		if s.ends[at] != earlier.ends[at] {
			return fmt.Errorf("%s has a writer on the source, where its end moved from offset %d to %d: stop the producers",
				at, earlier.ends[at], s.ends[at])
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.groups.offsets)) {
		if !slices.Equal(s.groups.offsets[id], earlier.groups.offsets[id]) {
			return fmt.Errorf("group %q still commits offsets on the source: stop its consumers", id)
		}
	}
	return nil
}

// copied is a condition for await. It returns why a leader does not have the whole snapshot yet, or "".
func (s snapshot) copied(t *cluster.Topic, r partitionReport) (lacks string) {
	switch end := s.ends[topicPartition{t.Name, r.ID.Partition}]; {
	case r.HighWatermark < end:
		lacks = fmt.Sprintf("is at offset %d of the source's %d", r.HighWatermark, end)
	case r.SourceEnd <= end && (!r.WasCurrent || r.CurrentAge > time.Since(s.at)):
		lacks = "has not been compared with the source since the check"
	}
	if lacks != "" && r.Problem != "" {
		lacks += " (" + r.Problem + ")"
	}
	return lacks
}

// lag returns the number of offsets that the source has beyond the high watermarks, including any added since the snapshot.
func (s snapshot) lag(topics []*cluster.Topic, leaders survey) (lag int64) {
	for _, t := range topics {
		for i := range t.Partitions {
			r, _ := leaders.of(t, i)
			r.SourceEnd = max(r.SourceEnd, s.ends[topicPartition{t.Name, int32(i)}])
			lag += r.lag()
		}
	}
	return lag
}

// matches compares the ends of the sealed logs with the source's.
func (s snapshot) matches(topics []*cluster.Topic, leaders survey) error {
	for _, t := range topics {
		for i := range t.Partitions {
			r, _ := leaders.of(t, i)
			if at := (topicPartition{t.Name, int32(i)}); r.End != s.ends[at] {
				return fmt.Errorf("%s ends at offset %d here and at %d on the source: repeat the command", at, r.End, s.ends[at])
			}
		}
	}
	return nil
}
