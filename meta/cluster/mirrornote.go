package cluster

import (
	"maps"
	"time"

	"millrace/engine/model"
)

const missedRangesMax = 1000

// MirrorNote is an update to the TopicMirror of one topic.
type MirrorNote struct {
	ID      model.TopicID
	Current time.Time     // Applied only if it is later than the stored time.
	Missed  []OffsetRange // Added to the stored ranges.
	Strays  []OffsetRange // Replaces the stored ranges, unless it is empty.
	// Acknowledged raises the stored offset of each partition; it never lowers one.
	Acknowledged []int64
}

// NoteMirror records findings that must survive the failure of the node that made them. It has no outcomes.
type NoteMirror struct {
	Topics   []MirrorNote
	Fenced   map[string]Fence
	Unfenced []string
}

// apply merges the notes into their topics, and skips topics that are gone or were never mirrored. It also records on which of the
// source's topics a promotion has blocked or unblocked writes.
func (c NoteMirror) apply(t *transaction) []byte {
	for _, note := range c.Topics {
		if topic := t.topicByID(note.ID); topic != nil && topic.Mirror != nil {
			changed, m := t.editMirrorTopic(topic)
			m.merge(note)
			t.put(changed)
		}
	}

	if t.next.Mirror != nil && len(c.Fenced)+len(c.Unfenced) > 0 {
		fences := map[string]Fence{}
		maps.Copy(fences, t.next.Mirror.Fences)
		maps.Copy(fences, c.Fenced)
		for _, name := range c.Unfenced {
			delete(fences, name)
		}
		t.editMirror().Fences = fences
	}
	return appendOutcomes(nil, nil)
}

// merge applies a note to m, which must be a private copy. Its slices are still shared with earlier images, so they are replaced.
// Missed ranges that touch are joined, and the oldest beyond missedRangesMax are dropped.
func (m *TopicMirror) merge(note MirrorNote) {
	if note.Current.After(m.Current) {
		m.Current = note.Current
	}
	if len(note.Strays) > 0 {
		m.Strays = note.Strays
	}

	if len(note.Acknowledged) > 0 {
		raised := make([]int64, max(len(m.Acknowledged), len(note.Acknowledged)))
		copy(raised, m.Acknowledged)
		for i, offset := range note.Acknowledged {
			raised[i] = max(raised[i], offset)
		}
		m.Acknowledged = raised
	}

	for _, r := range note.Missed {
		// A leader that failed before it had skipped a range reports it again, perhaps longer.
		others := make([]OffsetRange, 0, len(m.Missed)+1)
		for _, old := range m.Missed {
			touches := old.Partition == r.Partition && old.From <= r.To && r.From <= old.To
			if touches {
				r.From, r.To = min(r.From, old.From), max(r.To, old.To)
			} else {
				others = append(others, old)
			}
		}

		excess := max(len(others)+1-missedRangesMax, 0)
		m.Missed = append(others[excess:], r)
	}
}
