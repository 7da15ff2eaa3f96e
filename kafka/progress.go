package kafka

import (
	"context"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group/progress"
)

// These give the coordinator the evidence about groups that other parts of the server hold.

const (
	// judgedQueuesMax limits the share-partitions that get a verdict, and judgedQueuesWait the wait for their leaders.
	judgedQueuesMax  = 20_000
	judgedQueuesWait = 2 * time.Second
)

// queuePositions implements coordinator.Options.Queues.
func (s *Server) queuePositions(ctx context.Context, groups []string) (_ map[string][]progress.Commit, partial bool) {
	if len(groups) == 0 {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, judgedQueuesWait)
	defer cancel()
	queues, left := s.Queues(ctx, groups, judgedQueuesMax)

	image, byGroup := s.node.Image(), map[string][]progress.Commit{}
	for _, q := range queues {
		if t := image.TopicByName([]byte(q.Topic)); t != nil && q.Lag >= 0 {
			id := model.ShardID{Topic: t.ID, Partition: q.Partition}
			byGroup[q.Group] = append(byGroup[q.Group],
				progress.Commit{ID: id, Offset: q.Start, Unfinished: q.Lag, Holder: q.Holder, Unanswered: q.Unknown})
		}
	}
	for _, list := range byGroup {
		slices.SortFunc(list, func(a, b progress.Commit) int { return progress.CompareIDs(a.ID, b.ID) })
	}
	return byGroup, left > 0
}

// worstRejoins implements coordinator.Options.Rejoins.
func (s *Server) worstRejoins() map[string]*progress.Rejoin {
	worst := map[string]*progress.Rejoin{}
	for _, r := range s.Rejoins() {
		if w := worst[r.Group]; w == nil || r.Count > w.Count {
			worst[r.Group] = &progress.Rejoin{ClientID: r.Client, Count: r.Count, Left: r.Left, PollSeconds: r.PollInterval.Seconds()}
		}
	}
	return worst
}
