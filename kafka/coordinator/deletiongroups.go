package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/kafka/group/progress"
	"millrace/meta/cluster"
)

// The groups' part of a preview. A group that has an offset or an assignment in a topic is taken to read all its partitions, and to have
// read nothing where it has no offset.

const (
	// losersMax limits the groups that each list of a preview names.
	losersMax = 100
	// expiriesMax limits the offsets of a partition about which its leader is asked. Any other gets the time of a lower one.
	expiriesMax = 128
)

// readers holds the offsets of a topic's groups, by group and partition.
type readers map[string]map[int32]int64

// readersOf blocks. With partial, some share groups may be missing.
func (s *Service) readersOf(ctx context.Context, t *cluster.Topic) (_ readers, partial bool, _ error) {
	all := readers{}
	add := func(group string, id model.ShardID, offset int64) {
		if id.Topic != t.ID || offset < 0 {
			return
		}
		if all[group] == nil {
			all[group] = map[int32]int64{}
		}
		all[group][id.Partition] = offset
	}

	var groups, queues []string
	s.o.Groups.EachID(func(id string) { groups = append(groups, id) })
	for _, id := range groups {
		if s.o.Groups.IsShareGroup(id) {
			queues = append(queues, id)
			continue
		}
		s.o.Groups.EachOffset(id, func(topic model.TopicID, partition int32, offset int64) {
			add(id, model.ShardID{Topic: topic, Partition: partition}, offset)
		})
	}
	positions, partial := s.o.Queues(ctx, queues)
	for id, starts := range positions {
		for _, start := range starts {
			if start.Unanswered && start.ID.Topic == t.ID {
				return nil, false, fmt.Errorf("the leader of partition %d does not tell how far its share groups are; try again",
					start.ID.Partition)
			}
			add(id, start.ID, start.Offset)
		}
	}

	for id, assigned := range s.Uncommitted() {
		for _, a := range assigned {
			if a.Topic == t.Name && all[id] == nil {
				all[id] = map[int32]int64{}
			}
		}
	}
	return all, partial, nil
}

// offsets returns, for each partition, the sorted offsets at which groups wait. The first is 0, for those that have none.
func (r readers) offsets(partitions int) map[int32][]int64 {
	if len(r) == 0 {
		return nil
	}
	all := make(map[int32][]int64, partitions)
	for number := range int32(partitions) {
		all[number] = []int64{0}
	}
	for _, offsets := range r {
		for number, offset := range offsets {
			all[number] = append(all[number], offset)
		}
	}

	for number, offsets := range all {
		slices.Sort(offsets)
		offsets = slices.Compact(offsets)
		var thinned []int64
		for run := range slices.Chunk(offsets, (len(offsets)-1)/expiriesMax+1) {
			thinned = append(thinned, run[0])
		}
		all[number] = thinned
	}
	return all
}

// writeRates returns the records a second that a topic's partitions get, as far as the verdicts on its readers tell.
func (s *Service) writeRates(topic string, r readers) map[int32]float64 {
	var q ReportsQuery
	for _, id := range slices.Sorted(maps.Keys(r))[:min(len(r), losersMax)] {
		q.Groups = append(q.Groups, escape.ID(id))
	}
	if len(q.Groups) == 0 {
		return nil
	}

	q.Detail = progress.OfAll
	rates := map[int32]float64{}
	for _, report := range s.Reports(q) {
		for _, p := range report.Partitions {
			if p.Topic == topic {
				rates[p.Partition] = p.WriteRate
			}
		}
	}
	return rates
}

// addGroups adds the groups that lose records, and those that will unless they read on. asked is cutsRequest.Offsets.
func (p *Preview) addGroups(r readers, answers []cutAnswer, asked map[int32][]int64, sees func(group string) bool) {
	var losers, expiring int
	for id, offsets := range r {
		loser := Loser{Group: escape.ID(id)}
		expiry, overtaken := progress.Never, false
		for i := range answers {
			a := &answers[i]
			offset, committed := offsets[a.Partition]
			offset = max(offset, a.From)
			unread := max(a.From+a.Records-offset, 0)
			loser.Unread += unread
			if !committed {
				loser.Uncommitted += unread
			}
			overtaken = overtaken || offset < a.To
			expiry = min(expiry, a.expiryOf(offset, asked[a.Partition]))
		}

		visible := sees(id)
		if loser.Unread > 0 {
			losers++
			if visible {
				p.Groups = append(p.Groups, loser)
			}
		}
		if expiry != progress.Never && !overtaken {
			expiring++
			if visible {
				p.Expiring = append(p.Expiring, Expiring{loser.Group, math.Round(expiry)})
			}
		}
	}

	slices.SortFunc(p.Groups, func(a, b Loser) int { return cmp.Or(cmp.Compare(b.Unread, a.Unread), cmp.Compare(a.Group, b.Group)) })
	p.Groups = p.Groups[:min(len(p.Groups), losersMax)]
	p.GroupsLeft = losers - len(p.Groups)

	slices.SortFunc(p.Expiring, func(a, b Expiring) int {
		return cmp.Or(cmp.Compare(a.Seconds, b.Seconds), cmp.Compare(a.Group, b.Group))
	})
	p.Expiring = p.Expiring[:min(len(p.Expiring), losersMax)]
	p.ExpiringLeft = expiring - len(p.Expiring)
}

// expiryOf returns the expiry of the highest of the asked offsets that is not above a group's.
func (a *cutAnswer) expiryOf(offset int64, asked []int64) float64 {
	if offset >= a.End || len(asked) == 0 || len(a.Expiries) != len(asked) {
		return progress.Never
	}
	i, found := slices.BinarySearch(asked, offset)
	if !found {
		i--
	}
	return a.Expiries[i]
}
