package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/engine/retention"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// Any node tells what a deletion would remove, before it is made. The leaders measure their logs, and the groups' offsets are those
// of this node's store.

// previewWait bounds a preview whose caller has set no deadline.
const previewWait = 10 * time.Second

// Deletion is a DeleteRecords if it has Before, and otherwise a change of a topic's configs.
type Deletion struct {
	Topic  string            `json:"topic"`
	Before map[int32]int64   `json:"before,omitempty"` // The first offset to keep, by partition; -1 is its end.
	Set    map[string]string `json:"set,omitempty"`
	Reset  []string          `json:"reset,omitempty"`
}

// Preview is what a Deletion would remove of the present records.
type Preview struct {
	Topic string `json:"topic"`
	Removed
	Partitions []Cut   `json:"partitions"`   // Those that lose records.
	Groups     []Loser `json:"groups"`       // The greatest loss first.
	GroupsLeft int     `json:"other_groups"` // Those that lose records too, but are hidden or beyond losersMax.
	// Expiring are the groups whose unread records retention keeps for now, but would take sooner than before. The soonest is first.
	Expiring     []Expiring `json:"expiring_groups"`
	ExpiringLeft int        `json:"other_expiring_groups"`
	// Complete is false if share groups have more partitions than are examined.
	Complete bool `json:"complete"`
	// Refused is set if the topic takes no DeleteRecords, because it is only compacted or a mirror.
	Refused bool `json:"refused,omitempty"`
}

// Removed measures records. Transaction markers and compacted records count, as in a lag.
type Removed struct {
	Records int64      `json:"records"`
	Bytes   int64      `json:"bytes"`            // Of one replica. An estimate within a segment.
	Newest  *time.Time `json:"newest,omitempty"` // Their largest timestamp, if it was found in time.
	// Later is how many of the records are too old, but stay until the rest of their segment is.
	Later int64 `json:"later_records,omitempty"`
	// Compactable is how many of the records go only if compaction finds them superseded, or finds them to be tombstones.
	Compactable int64 `json:"compactable_records,omitempty"`
	// AtMost says that fewer may go: some are Compactable, or do not have their final size. Without it the count is exact.
	AtMost bool `json:"at_most,omitempty"`
}

// Cut is the offsets [From, To) of a partition, and the Compactable ones after them.
type Cut struct {
	Partition int32 `json:"partition"`
	From      int64 `json:"start_offset"`
	To        int64 `json:"new_start_offset"`
	// FreesFrom is set if the leader's disk lacks the room to free any space by the cut. It is the lowest start that would.
	FreesFrom int64 `json:"freeing_start_offset,omitempty"`
	Removed
}

// Loser is a group that has not read some of the records.
type Loser struct {
	Group  string `json:"group"` // Escaped.
	Unread int64  `json:"unread"`
	// Uncommitted is how many of those lie in partitions in which it has no offset.
	Uncommitted int64 `json:"uncommitted,omitempty"`
}

// Expiring is a group that will lose records unless it reads them first.
type Expiring struct {
	Group   string  `json:"group"` // Escaped.
	Seconds float64 `json:"expires_in_seconds"`
}

// Preview returns what a deletion would remove. It names only the groups that sees accepts. It blocks, and fails if the deletion
// is invalid or a leader does not answer.
func (s *Service) Preview(ctx context.Context, d *Deletion, sees func(group string) bool) (Preview, error) {
	wait := previewWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = time.Until(deadline)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()

	out := Preview{Topic: d.Topic, Partitions: []Cut{}, Groups: []Loser{}, Expiring: []Expiring{}, Complete: true}
	t := s.node.Image().TopicByName([]byte(d.Topic))
	if t == nil {
		return out, fmt.Errorf("there is no topic %q", d.Topic)
	}
	configs, err := config.Alter(config.ScopeTopic, t.Configs, d.ops())
	if err != nil {
		return out, err
	}
	settings := s.node.Settings().Topic(configs)
	out.Refused = len(d.Before) > 0 && (t.Mirroring() || (settings.CleanupCompact && !settings.CleanupDelete))
	if out.Refused {
		return out, nil
	}
	groups, partial, err := s.readersOf(ctx, t)
	if err != nil {
		return out, err
	}

	q := cutsRequest{Topic: t.ID, Before: d.Before, SearchWait: min(wait/2, timeSearchWaitMax), Configs: configs}
	changesConfigs := len(d.Before) == 0
	if changesConfigs {
		q.Offsets = groups.offsets(len(t.Partitions))
	}
	if changesConfigs && retention.Of(settings).Bytes > 0 {
		q.Writes = s.writeRates(t.Name, groups)
	}
	answers, err := s.askForCuts(ctx, t, q)
	if err != nil {
		return out, err
	}

	out.Complete = !partial
	out.addCuts(answers)
	out.addGroups(groups, answers, q.Offsets, sees)
	return out, nil
}

func (d *Deletion) ops() (ops []config.Op) {
	for name, value := range d.Set {
		ops = append(ops, config.Op{Kind: config.Set, Name: name, Value: value})
	}
	for _, name := range d.Reset {
		ops = append(ops, config.Op{Kind: config.Delete, Name: name})
	}
	return ops
}

func (s *Service) askForCuts(ctx context.Context, t *cluster.Topic, q cutsRequest) (all []cutAnswer, err error) {
	partitions := slices.Sorted(maps.Keys(q.Before))
	for i := 0; len(q.Before) == 0 && i < len(t.Partitions); i++ {
		partitions = append(partitions, int32(i))
	}
	byLeader := map[int32][]int32{}
	for _, number := range partitions {
		p := t.Partition(number)
		if p == nil {
			return nil, fmt.Errorf("the topic has partitions 0 to %d, not %d", len(t.Partitions)-1, number)
		}
		if p.Leader == cluster.NoLeader {
			return nil, fmt.Errorf("partition %d has no leader; `millrace cluster status` says why", number)
		}
		byLeader[p.Leader] = append(byLeader[p.Leader], number)
	}

	type answer struct {
		cuts []cutAnswer
		err  error
	}
	answers := make(chan answer, len(byLeader))
	for leader, led := range byLeader {
		q := q
		q.Partitions = led
		go func() {
			var a answer
			if leader == s.node.ID {
				a.cuts, a.err = s.findCuts(ctx, q)
			} else if a.cuts, a.err = cutsQuery.Ask(ctx, s.node.RPC, leader, q); a.err != nil {
				a.err = fmt.Errorf("node %d, which leads partition %d: %w", leader, led[0], a.err)
			}
			answers <- a
		}()
	}
	for range byLeader {
		a := <-answers
		all, err = append(all, a.cuts...), cmp.Or(err, a.err)
	}
	return all, err
}

// addCuts adds up the partitions that lose records.
func (p *Preview) addCuts(answers []cutAnswer) {
	for i := range answers {
		c := answers[i].Cut
		if c.Records == 0 {
			continue
		}
		p.Partitions = append(p.Partitions, c)
		p.Records += c.Records
		p.Bytes += c.Bytes
		p.Later += c.Later
		p.Compactable += c.Compactable
		p.AtMost = p.AtMost || c.AtMost
		if c.Newest != nil && (p.Newest == nil || c.Newest.After(*p.Newest)) {
			p.Newest = c.Newest
		}
	}
	slices.SortFunc(p.Partitions, func(a, b Cut) int { return cmp.Compare(a.Partition, b.Partition) })
}
