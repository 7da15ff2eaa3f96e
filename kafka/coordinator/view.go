package coordinator

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/kafka/group"
	"millrace/kafka/group/streams"
	"millrace/kafka/txn"
	"millrace/node/rpc"
)

const (
	loadedQuery      = "loaded groups"
	membersQuery     = "group members"
	uncommittedQuery = "group uncommitted"
	obstacleQuery    = "group obstacle"

	// viewWait bounds the wait for another node, so that the admin page works while one is frozen.
	viewWait = 150 * time.Millisecond
)

// askGroups runs f on the coordinator's goroutine and waits for its result. ok is false if this node is not the coordinator.
func askGroups[T any](s *Service, f func(*group.Coordinator) T) (answer T, ok bool) {
	got := make(chan T, 1)
	if !s.Run(func(c *group.Coordinator, _ group.Now) { got <- f(c) }) {
		return answer, false
	}
	select {
	case answer = <-got:
		return answer, true
	case <-s.done:
		return answer, false
	}
}

// GroupMetrics returns the metrics of groups. ok is false if this node is not the coordinator. It blocks until the
// coordinator's goroutine is free.
func (s *Service) GroupMetrics() (m group.Metrics, ok bool) {
	return askGroups(s, (*group.Coordinator).Metrics)
}

// A view reads the coordinator's memory. The group id travels as bytes, because JSON would alter invalid UTF-8.
type view[T any] func(c *group.Coordinator, id string) T

func answerView[T any](s *Service, query string, read view[T]) {
	rpc.Query[[]byte, T](query).Answer(s.node.RPC, func(_ context.Context, id []byte) (T, error) {
		answer, ok := askGroups(s, func(c *group.Coordinator) T { return read(c, string(id)) })
		if !ok {
			return answer, kerr.NotCoordinator
		}
		return answer, nil
	})
}

// show reads a view from the coordinator, on whichever node that runs. If it does not respond, current is false and the view is
// built from this node's store, which lacks rebalances in progress and may lag behind.
func show[T any](s *Service, query string, read view[T], id string) (answer T, current bool) {
	answer, current = askGroups(s, func(c *group.Coordinator) T { return read(c, id) })
	if current || !s.node.Clustered() {
		return answer, current
	}
	ctx, cancel := context.WithTimeout(s.running, viewWait)
	defer cancel()
	if at := s.node.ControllerID(); at >= 0 {
		if answer, err := rpc.Query[[]byte, T](query).Ask(ctx, s.node.RPC, at, []byte(id)); err == nil {
			return answer, true
		}
	}
	o := s.groupOptions(&groupTopics{image: s.node.Image()})
	o.Resolve, o.SetAside = func(string, []string) {}, func(string, string, time.Duration) {}
	o.Transactions.WriteMarkers = func(txn.Markers, func(txn.Now)) func() { return nil }
	return read(group.New(o, s.o.Groups, s.now()), id), false
}

// WatchedGroups lists, by id, the groups that the coordinator holds and the RecentGroups. If the coordinator does not answer, the
// list is what this node has stored.
func (s *Service) WatchedGroups() (list []group.Summary) {
	loaded, _ := show(s, loadedQuery, loadedOf, "")
	listed := make(map[string]bool, len(loaded))
	for _, g := range loaded {
		g.Summary.ID = string(g.ID)
		list, listed[g.Summary.ID] = append(list, g.Summary), true
	}
	for _, id := range s.RecentGroups() {
		if g, stored := s.o.Groups.EmptySummary(id); stored && !listed[id] {
			list = append(list, g)
		}
	}
	slices.SortFunc(list, func(a, b group.Summary) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// summary carries a group.Summary between nodes. Its ID is bytes, because JSON would alter invalid UTF-8.
type summary struct {
	group.Summary
	ID []byte
}

func loadedOf(c *group.Coordinator, _ string) (list []summary) {
	for _, g := range c.Listing().Loaded() {
		list = append(list, summary{g, []byte(g.ID)})
	}
	return list
}

// GroupMembers lists the members of a group of any kind by id, from the same source as WatchedGroups.
func (s *Service) GroupMembers(id string) []group.Member {
	list, _ := show(s, membersQuery, (*group.Coordinator).Members, id)
	slices.SortFunc(list, func(a, b group.Member) int { return strings.Compare(a.ID, b.ID) })
	return list
}

// Uncommitted returns, by group, the existing partitions that are assigned to a member and have no committed offset, from the same
// source as WatchedGroups. Share groups have no such offsets and are left out.
func (s *Service) Uncommitted() map[string][]group.Assigned {
	found, _ := show(s, uncommittedQuery, s.uncommittedOf, "")
	byGroup := map[string][]group.Assigned{}
	for _, g := range found {
		byGroup[string(g.ID)] = g.Assigned
	}
	return byGroup
}

type uncommitted struct {
	ID       []byte
	Assigned []group.Assigned
}

func (s *Service) uncommittedOf(c *group.Coordinator, _ string) (list []uncommitted) {
	image := s.node.Image()
	for _, g := range c.Listing().Loaded() {
		if g.Members == 0 || g.Type == group.TypeShare {
			continue
		}
		byTopic := map[string][]int32{}
		for _, m := range c.Members(g.ID) {
			for _, a := range m.Assigned {
				topic := image.TopicByName([]byte(a.Topic))
				for _, p := range a.Partitions {
					if topic == nil || topic.Partition(p) == nil { // The leader of a classic group may assign anything.
						continue
					}
					if _, committed := s.o.Groups.Offset(g.ID, topic.ID, p); !committed {
						byTopic[a.Topic] = append(byTopic[a.Topic], p)
					}
				}
			}
		}
		u := uncommitted{ID: []byte(g.ID)}
		for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
			slices.Sort(byTopic[topic])
			u.Assigned = append(u.Assigned, group.Assigned{Topic: topic, Partitions: slices.Compact(byTopic[topic])})
		}
		if u.Assigned != nil {
			list = append(list, u)
		}
	}
	return list
}

// StreamsObstacle returns why a streams group is NotReady, from the same source as WatchedGroups.
func (s *Service) StreamsObstacle(id string) streams.Obstacle {
	obstacle, _ := show(s, obstacleQuery, (*group.Coordinator).StreamsObstacle, id)
	return obstacle
}
