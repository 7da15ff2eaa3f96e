package coordinator

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/kafka/group/progress"
	"millrace/kafka/txn"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf"
)

// Service runs the coordinator on one goroutine, which executes queued functions in order and replicates the resulting changes,
// one Raft command at a time. Changes made while a command is in flight are batched into the next, so the commits of many
// members share one command and one fsync.
type Service struct {
	o       Options
	node    *node.Node
	ctx     context.Context
	started time.Time // origin of the monotonic clock
	clock   perf.SteadyClock

	mu    sync.Mutex
	queue []func(*group.Coordinator, group.Now)
	// tenure is cancelled when this node stops being the coordinator. It is nil if this node never was.
	tenure context.Context

	wake    chan struct{}   // Buffered, with capacity 1.
	running context.Context // Cancelled by Stop.
	stop    context.CancelFunc
	done    chan struct{} // closed when the goroutine has ended
	regexes regexResolver
	markers sync.WaitGroup // one goroutine for each transaction that is ending

	background  sync.WaitGroup // Tracks the goroutines started by Go.
	watermarks  watermarks
	ranking     ranking
	watcher     watcher
	groupBudget GroupBudget
	listing     chan struct{} // Has capacity 1, and is full while List runs a function.

	// TransactionBudget bounds the transactional ids while this node coordinates.
	TransactionBudget txn.Budget
}

// Start runs the coordinator until Stop, whenever this node is the Raft leader. Cancelling ctx aborts its proposals.
func Start(ctx context.Context, o Options) *Service {
	s := &Service{o: o, node: o.Node, ctx: ctx, started: time.Now(),
		wake: make(chan struct{}, 1), done: make(chan struct{}), listing: make(chan struct{}, 1)}
	s.regexes.groups, s.groupBudget.store = s, o.Groups
	s.TransactionBudget.Bytes, s.TransactionBudget.IdleMin = o.Node.Config.Memory.Transactions, o.Node.Config.Memory.ProducerIdleMin
	s.running, s.stop = context.WithCancel(context.Background())
	if o.Node.Clustered() {
		s.watermarks.reports = make(map[int32]*watermarkReport)
		watermarksQuery.Answer(o.Node.RPC, s.localWatermarks)
		topicWatermarksQuery.Answer(o.Node.RPC, s.watermarksOf)
		cutsQuery.Answer(o.Node.RPC, s.findCuts)
		logsCall.Serve(o.Node.RPC, s.answerQuestions)
		reportsQuery.Answer(o.Node.RPC, func(_ context.Context, q ReportsQuery) ([]progress.Report, error) {
			return s.localReports(q), nil
		})
		answerView(s, loadedQuery, loadedOf)
		answerView(s, uncommittedQuery, s.uncommittedOf)
		answerView(s, membersQuery, (*group.Coordinator).Members)
		answerView(s, obstacleQuery, (*group.Coordinator).StreamsObstacle)
		answerView(s, transactionsQuery, unfinishedOf)
	} else {
		s.tenure = s.running
	}
	go s.serve()
	o.Node.Cluster.OnChange(s.onChange)
	return s
}

// groupTopics looks topics up in one image. The image is replaced only between calls to the coordinator, so each call sees a
// consistent set of topics.
type groupTopics struct{ image *cluster.Image }

func groupTopic(t *cluster.Topic) (consumer.Topic, bool) {
	if t == nil {
		return consumer.Topic{}, false
	}
	return consumer.Topic{ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions))}, true
}

// Topic implements consumer.Topics.
func (s *groupTopics) Topic(name string) (consumer.Topic, bool) {
	return groupTopic(s.image.TopicByName([]byte(name)))
}

// TopicByID implements consumer.Topics.
func (s *groupTopics) TopicByID(id model.TopicID) (consumer.Topic, bool) {
	return groupTopic(s.image.TopicByID(id))
}

// now returns the monotonic time and the wall clock time.
func (s *Service) now() group.Now {
	wall := s.o.Now()
	steady := s.clock.Millis(wall)
	return group.Now{Monotonic: time.Since(s.started), Unix: steady, Doubt: max(steady-wall.UnixMilli(), 0)}
}

// Run queues f for the coordinator's goroutine. If this node is not the coordinator, it returns false and f never runs. The
// queue needs no limit of its own, because queued.max.request.bytes limits the requests that fill it.
func (s *Service) Run(f func(*group.Coordinator, group.Now)) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.coordinatesLocked() {
		return false
	}
	s.queue = append(s.queue, f)
	s.nudge()
	return true
}

// Go runs f on a goroutine that Stop waits for. It is for blocking work that a function passed to Run must not do itself, and
// may only be called from such a function.
func (s *Service) Go(f func()) { s.background.Go(f) }

// List calls f with a listing of all groups on another goroutine, so that the coordinator does not wait for a long list. Such calls
// take turns, which bounds their memory. f gets nil if this node has stopped being the coordinator. If it is not the coordinator to
// begin with, List returns false and f never runs.
func (s *Service) List(f func(*group.Listing)) bool {
	return s.Run(func(*group.Coordinator, group.Now) {
		s.Go(func() {
			s.listing <- struct{}{}
			defer func() { <-s.listing }()
			listing, _ := askGroups(s, (*group.Coordinator).Listing)
			f(listing)
		})
	})
}

// Context returns a context that Stop cancels.
func (s *Service) Context() context.Context { return s.running }

func (s *Service) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Stop ends the coordinator's goroutine. Pending and later requests get NOT_COORDINATOR.
func (s *Service) Stop() {
	s.stop()
	<-s.done
	s.regexes.running.Wait()
	s.markers.Wait()
	s.background.Wait()
	s.watermarks.wait()
	s.ranking.wait()
}

func (s *Service) coordinatesLocked() bool { return s.tenure != nil && s.tenure.Err() == nil }

// take returns the queued functions, and reports whether this node has stopped being the coordinator.
func (s *Service) take(into []func(*group.Coordinator, group.Now)) (list []func(*group.Coordinator, group.Now), stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, s.queue = s.queue, into[:0]
	return list, !s.coordinatesLocked()
}

// onChange notifies the coordinator of created, deleted and expanded topics, and of changed configs.
func (s *Service) onChange(d cluster.Delta) {
	// Most changes of topics are of leaders and replicas, which no group follows.
	if slices.ContainsFunc(d.Topics, func(t cluster.TopicChange) bool {
		return t.Old == nil || t.New == nil || t.Old.ID != t.New.ID || len(t.Old.Partitions) != len(t.New.Partitions)
	}) {
		s.Run(func(c *group.Coordinator, _ group.Now) { c.TopicsChanged() })
	}
	if d.BrokerConfigs || d.GroupConfigs {
		s.Run(func(c *group.Coordinator, _ group.Now) { c.ConfigsChanged() })
	}
	for _, t := range d.Topics {
		if t.Old != nil && t.New == nil {
			id := t.Old.ID
			s.Run(func(c *group.Coordinator, _ group.Now) { c.DeleteTopic(id) })
		}
	}
}

// GroupStore returns the groups' durable state.
func (s *Service) GroupStore() *group.Store { return s.o.Groups }
