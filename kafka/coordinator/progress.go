package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/internal/escape"
	"millrace/internal/sleep"
	"millrace/kafka/group"
	"millrace/kafka/group/progress"
	"millrace/node/rpc"
)

// While this node coordinates, one goroutine runs the rounds of a progress.History. The history ends with the tenure.

const (
	// The pause between two rounds grows with their work, so that they take under 1 % of a core.
	roundPause       = time.Second
	roundPerBookmark = 100 * time.Microsecond
	roundPerOmitted  = 10 * time.Microsecond // For a bookmark that was read, but has no room in the history.
	// historyDivisor gives the part of the groups' budget that the history may have at most. It gets only what the groups leave free, so it
	// never causes a refusal. Groups for which it has no room have no verdict.
	historyDivisor = 4
	// membershipsInTurn is how many groups the coordinator describes before it serves requests again.
	membershipsInTurn = 256
	// reportsWait bounds the wait for the reports of another node.
	reportsWait = 500 * time.Millisecond
)

const reportsQuery rpc.Query[ReportsQuery, []progress.Report] = "group progress"

// watcher holds the history of the present tenure.
type watcher struct {
	mu      sync.RWMutex
	history *progress.History // Nil while this node does not coordinate.
}

func (w *watcher) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// startWatching begins a new history, which lasts until tenure is cancelled.
func (s *Service) startWatching(tenure context.Context) {
	h := progress.NewHistory()
	s.watcher.change(func() { s.watcher.history = h })
	s.background.Go(func() { s.watch(tenure, h) })
}

func (s *Service) watch(tenure context.Context, h *progress.History) {
	for bookmarks, omitted := 0, 0; sleep.For(tenure, pauseAfter(bookmarks, omitted)); {
		bookmarks, omitted = s.runRound(tenure, h)
	}
	s.watcher.change(func() {
		if s.watcher.history == h {
			s.watcher.history = nil
		}
	})
}

func pauseAfter(bookmarks, omitted int) time.Duration {
	return roundPause + time.Duration(bookmarks)*roundPerBookmark + time.Duration(omitted)*roundPerOmitted
}

// runRound judges all groups once, and returns the round's History.Size.
func (s *Service) runRound(ctx context.Context, h *progress.History) (bookmarks, omitted int) {
	if s.groupBudget.Used() == 0 && len(h.Groups()) == 0 { // There is no group, and none to forget.
		return 0, 0
	}
	live, memberships, ok := s.memberships(h)
	if !ok {
		return 0, 0
	}

	limit := s.node.Config.Memory.Groups
	room := int(min(limit/historyDivisor, limit-s.groupBudget.Used()))
	image := s.node.Image()
	topicOf := func(id model.ShardID) string {
		if t, p := image.Partition(id); p != nil {
			return t.Name
		}
		return ""
	}
	queues, _ := s.o.Queues(ctx, slices.DeleteFunc(slices.Clone(live), func(id string) bool { return !s.o.Groups.IsShareGroup(id) }))
	rejoins := s.o.Rejoins()
	outsiders, _ := askGroups(s, (*group.Coordinator).TakeOutsiders)

	o := progress.Observation{OffsetRetention: s.node.Config.OffsetsRetention.Seconds()}
	o.PartitionsOf = func(id model.TopicID) int {
		if t := image.TopicByID(id); t != nil {
			return len(t.Partitions)
		}
		return 0
	}
	observe := func(id string, m *progress.Membership) {
		o.ID, o.Membership, o.Rejoin = id, m, rejoins[id]
		o.Outsiders = outsiders[id]
		configs := image.GroupConfigs(id).Configs
		o.MaySkip = len(configs) > 0 && s.node.Settings().Group(configs).MaySkip
		if stored := s.o.Groups.Observe(&o); !stored && m == nil {
			return
		}
		if o.Share {
			o.Commits = append(o.Commits[:0], queues[id]...)
		}
		s.watcher.change(func() { h.Observe(&o, room, topicOf) })
	}
	for i, id := range live {
		observe(id, memberships[i])
	}
	for _, id := range s.RecentGroups() {
		if _, isLive := slices.BinarySearch(live, id); !isLive {
			observe(id, nil)
		}
	}
	s.watcher.change(func() { h.ObserveWholeTopics(room, topicOf) })

	bookmarks, omitted = h.Size()
	var questions []progress.Question
	s.watcher.change(func() { questions = h.Questions() })
	answers := s.askLeaders(ctx, questions)
	now := float64(s.now().Unix) / 1e3
	s.watcher.change(func() { h.Judge(now, answers) })
	return bookmarks, omitted
}

// memberships returns the sorted ids of the groups that have members, and the membership of each, which is nil if they have just left.
func (s *Service) memberships(h *progress.History) (ids []string, all []*progress.Membership, ok bool) {
	loaded, _ := askGroups(s, func(c *group.Coordinator) *[]string {
		if ids, ok := c.WithMembers(); ok {
			return &ids
		}
		return nil
	})
	if loaded == nil {
		return nil, nil, false
	}

	ids = *loaded
	slices.Sort(ids)
	for turn := range slices.Chunk(ids, membershipsInTurn) {
		found := make([]*progress.Membership, len(turn))
		for i, id := range turn {
			found[i] = h.Membership(id)
		}
		if _, ok := askGroups(s, func(c *group.Coordinator) bool {
			for i, id := range turn {
				found[i] = c.Membership(id, found[i])
			}
			return true
		}); !ok {
			return nil, nil, false
		}
		all = append(all, found...)
	}
	return ids, all, true
}

// ReportsQuery selects reports.
type ReportsQuery struct {
	Groups []string // Their escaped ids; all groups if it is empty.
	Hidden []string // The sorted names of topics to leave out.
	Detail progress.Detail
	// LagMin, if it is not 0, selects only the groups that are in trouble or have so much lag.
	LagMin int64
}

// detailsMax limits the partitions in the reports of one query. Further groups come without theirs, but those in trouble are first.
const detailsMax = 20_000

// Reports returns the reports of groups, the worst first, from whichever node coordinates. It lacks the groups that have no history,
// and is empty if that node does not answer.
func (s *Service) Reports(q ReportsQuery) []progress.Report {
	reports, _ := s.AwaitReports(q, reportsWait)
	return reports
}

// AwaitReports is Reports with another bound on the wait, and tells whether a coordinator has answered.
func (s *Service) AwaitReports(q ReportsQuery, wait time.Duration) (_ []progress.Report, answered bool) {
	at := s.node.ControllerID()
	switch {
	case !s.node.Clustered() || at == s.node.ID:
		return s.localReports(q), true
	case at < 0:
		return nil, false
	}
	ctx, cancel := context.WithTimeout(s.running, wait)
	defer cancel()
	reports, err := reportsQuery.Ask(ctx, s.node.RPC, at, q)
	return reports, err == nil
}

func (s *Service) localReports(q ReportsQuery) (reports []progress.Report) {
	sees := func(topic string) bool {
		_, hidden := slices.BinarySearch(q.Hidden, topic)
		return !hidden
	}
	ids := make([]string, len(q.Groups))
	for i, id := range q.Groups {
		ids[i] = escape.ParseID(id)
	}
	if len(ids) == 0 {
		s.watcher.mu.RLock()
		if h := s.watcher.history; h != nil {
			ids = h.Groups()
		}
		s.watcher.mu.RUnlock()
	}

	for _, id := range ids {
		if r, ok := s.Report(id, false /* detailed */, sees); ok && (q.LagMin == 0 || r.Trouble || (r.Lag != nil && *r.Lag >= q.LagMin)) {
			reports = append(reports, r)
		}
	}
	slices.SortStableFunc(reports, func(a, b progress.Report) int { return progress.Compare(&a.Status, &b.Status) })

	for i, room := 0, detailsMax; i < len(reports) && room > 0 && q.Detail.Covers(&reports[i]); i++ {
		if r, ok := s.Report(escape.ParseID(reports[i].Group), true /* detailed */, sees); ok {
			kept := q.Detail.Select(&r)
			r.Partitions = slices.Clone(kept[:min(len(kept), room)]) // This frees the others.
			reports[i] = r
			room -= len(r.Partitions)
		}
	}
	return reports
}

// Report is History.Report. ok is also false if this node does not coordinate. sees must not block.
func (s *Service) Report(id string, detailed bool, sees func(topic string) bool) (r progress.Report, ok bool) {
	s.watcher.mu.RLock()
	defer s.watcher.mu.RUnlock()
	if s.watcher.history == nil {
		return r, false
	}
	return s.watcher.history.Report(id, detailed, sees)
}
