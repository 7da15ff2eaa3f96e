package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/kafka/group/progress"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/node/rpc"
	"millrace/node/tier"
)

// Any node tells what a deletion would remove, before it is made. The leaders measure their logs, and the groups' offsets are those
// of this node's store.

const (
	// previewWait bounds the wait for the leaders, and timeSearchWait the part of it that a leader spends on timestamps.
	previewWait, timeSearchWait = 10 * time.Second, 5 * time.Second
	// losersMax limits the groups that a preview names.
	losersMax = 100
)

const cutsQuery rpc.Query[cutsRequest, []Cut] = "deletion preview"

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
	// AtMost says that fewer may go, since records that wait for compression were counted against retention.bytes by their present size.
	AtMost bool `json:"at_most,omitempty"`
}

// Cut is the offsets [From, To) of a partition.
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
}

// cutsRequest asks a leader about its partitions.
type cutsRequest struct {
	Topic      model.TopicID
	Partitions []int32
	Before     map[int32]int64
	// These apply without Before, as in a progress.Log.
	RetentionSeconds float64
	RetentionBytes   int64
	TrimLimit        int64 // RetentionBytes if that also applies within a segment, or else 0.
}

// Preview returns what a deletion would remove. It names only the groups that sees accepts. It blocks, and fails if the deletion
// is invalid or a leader does not answer.
func (s *Service) Preview(ctx context.Context, d *Deletion, sees func(group string) bool) (Preview, error) {
	ctx, cancel := context.WithTimeout(ctx, previewWait)
	defer cancel()

	out := Preview{Topic: d.Topic, Partitions: []Cut{}, Groups: []Loser{}}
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
	if out.Refused || (len(d.Before) == 0 && !settings.CleanupDelete) {
		return out, nil
	}

	q := cutsRequest{Topic: t.ID, Before: d.Before, RetentionSeconds: settings.RetentionAge.Seconds(), RetentionBytes: settings.RetentionBytes}
	if settings.LimitsBytes() {
		q.TrimLimit = settings.RetentionBytes
	}
	cuts, err := s.askForCuts(ctx, t, q)
	if err != nil {
		return out, err
	}
	out.addCuts(cuts)
	return out, s.addLosers(ctx, &out, t.ID, sees)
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

func (s *Service) askForCuts(ctx context.Context, t *cluster.Topic, q cutsRequest) (all []Cut, err error) {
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
		cuts []Cut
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

// findCuts answers for partitions that this node leads. It leaves out those that lose nothing.
func (s *Service) findCuts(ctx context.Context, q cutsRequest) (cuts []Cut, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeSearchWait)
	defer cancel()

	var described progress.Log
	for _, number := range q.Partitions {
		shard := s.node.Replica(q.Topic, number)
		if shard == nil {
			return nil, fmt.Errorf("partition %d has just moved; try again", number)
		}
		log := s.node.Log(shard)
		state := log.State()
		s.describeLog(&described, shard)
		described.RetentionSeconds, described.RetentionBytes = q.RetentionSeconds, q.RetentionBytes

		var removed Removed
		var trimmed int64
		to, given := q.Before[number]
		switch {
		case !given:
			if q.TrimLimit > 0 {
				limited := shard.Config()
				limited.CleanupDelete, limited.CleanupCompact, limited.RemoteStorage = true, false, false
				limited.RetentionAge, limited.RetentionBytes = -1, q.TrimLimit
				var err error
				if trimmed, _, err = shard.PreviewRetention(&limited); err != nil {
					return nil, fmt.Errorf("partition %d: %w", number, err)
				}
			}
			atOnce := min(max(described.Retained(), trimmed, state.LogStart), state.HighWatermark)
			if was := shard.Config().RetentionAge.Seconds(); q.RetentionSeconds >= 0 && (was < 0 || q.RetentionSeconds < was) {
				young, _ := log.OffsetForTimestamp(ctx, max(s.o.Now().UnixMilli()-int64(1e3*q.RetentionSeconds), 0))
				if young != nil {
					removed.Later = max(min(young.Offset, state.HighWatermark)-atOnce, 0)
				}
			}
			to = atOnce + removed.Later

			described.RetentionBytes = -1
			bySize := q.RetentionBytes > 0 && atOnce > max(described.Retained(), state.LogStart)
			removed.AtMost = bySize && shard.Reader().Compression().PendingBytes > 0
		case to == -1:
			to = state.HighWatermark
		case to < 0 || to > state.HighWatermark:
			return nil, fmt.Errorf("partition %d ends at offset %d, so it has no offset %d", number, state.HighWatermark, to)
		}
		if from := state.LogStart; from < to {
			removed.Records = to - from
			removed.Bytes = described.Bytes(from, to)
			removed.Newest = newestBelow(ctx, log, to)
			cut := Cut{Partition: number, From: from, To: to, Removed: removed}
			if (shard.Store().Full() || trimmed > from) && !shard.Config().RemoteStorage {
				if enough := shard.FreeingStart(q.TrimLimit); to-removed.Later < enough {
					cut.FreesFrom = enough
				}
			}
			cuts = append(cuts, cut)
		}
	}
	return cuts, nil
}

// newestBelow returns the largest timestamp of the records below an offset, or nil. That is the last time for which a search still
// finds one of them.
func newestBelow(ctx context.Context, log tier.Log, offset int64) (newest *time.Time) {
	last, err := log.MaxTimestamp(ctx)
	if err != nil || last == nil {
		return nil
	}

	// The first search skips the decades before the first record.
	for low, high, at := int64(0), last.Timestamp, int64(0); low <= high; at = low + (high-low)/2 {
		found, err := log.OffsetForTimestamp(ctx, at)
		switch {
		case err != nil || ctx.Err() != nil:
			return nil
		case found == nil || found.Offset >= offset:
			high = at - 1
		case time.UnixMilli(found.Timestamp).UTC().Year() > 9999: // JSON has no such time.
			return nil
		default:
			newest = new(time.UnixMilli(found.Timestamp).UTC())
			low = found.Timestamp + 1
		}
	}
	return newest
}

func (p *Preview) addCuts(cuts []Cut) {
	p.Partitions = append(p.Partitions, cuts...)
	slices.SortFunc(p.Partitions, func(a, b Cut) int { return cmp.Compare(a.Partition, b.Partition) })
	for _, c := range cuts {
		p.Records += c.Records
		p.Bytes += c.Bytes
		p.Later += c.Later
		p.AtMost = p.AtMost || c.AtMost
		if c.Newest != nil && (p.Newest == nil || c.Newest.After(*p.Newest)) {
			p.Newest = c.Newest
		}
	}
}

// addLosers adds the groups whose offsets lie below the cuts.
func (s *Service) addLosers(ctx context.Context, p *Preview, topic model.TopicID, sees func(group string) bool) error {
	cuts := make(map[int32]Cut, len(p.Partitions))
	for _, c := range p.Partitions {
		cuts[c.Partition] = c
	}
	unread := map[string]int64{}
	count := func(group string, id model.ShardID, offset int64) {
		if c, ok := cuts[id.Partition]; ok && id.Topic == topic && 0 <= offset && offset < c.To {
			unread[group] += c.To - max(offset, c.From)
		}
	}

	var groups, queues []string
	s.o.Groups.EachID(func(id string) { groups = append(groups, id) })
	for _, id := range groups {
		if s.o.Groups.IsShareGroup(id) {
			queues = append(queues, id)
			continue
		}
		s.o.Groups.EachOffset(id, func(t model.TopicID, partition int32, offset int64) {
			count(id, model.ShardID{Topic: t, Partition: partition}, offset)
		})
	}
	for id, starts := range s.o.Queues(ctx, queues) {
		for _, start := range starts {
			if start.Unanswered && start.ID.Topic == topic {
				return fmt.Errorf("the leader of partition %d does not tell how far its share groups are; try again", start.ID.Partition)
			}
			count(id, start.ID, start.Offset)
		}
	}

	for id, records := range unread {
		if sees(id) {
			p.Groups = append(p.Groups, Loser{escape.ID(id), records})
		}
	}
	slices.SortFunc(p.Groups, func(a, b Loser) int { return cmp.Or(cmp.Compare(b.Unread, a.Unread), cmp.Compare(a.Group, b.Group)) })
	p.Groups = p.Groups[:min(len(p.Groups), losersMax)]
	p.GroupsLeft = len(unread) - len(p.Groups)
	return nil
}
