package coordinator

import (
	"context"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/meta/cluster"
	"millrace/node"
	"millrace/perf"
)

// Service drives the coordinator: one goroutine owns it, takes what is asked of it in order, and has its changes
// replicated, one command at a time. What comes in while a command is in flight goes into the next one: commits
// of many members share a command and a sync.
type Service struct {
	o       Options
	node    *node.Node
	ctx     context.Context
	started time.Time // origin of the monotonic clock
	clock   perf.SteadyClock

	mu     sync.Mutex
	queue  []func(*group.Coordinator, group.Now)
	tenure context.Context // ends when this node ceases to coordinate; nil if it never did

	wake    chan struct{}   // of size 1
	running context.Context // ends at Stop
	stop    context.CancelFunc
	done    chan struct{} // closed when the goroutine has ended
	regexes regexResolver
	markers sync.WaitGroup // one goroutine for each transaction that is ending

	background sync.WaitGroup // Tracks the goroutines started by Go.
	watermarks watermarks
}

// Start runs the coordinator, whenever this node leads Raft, until Stop. ctx bounds its proposals.
func Start(ctx context.Context, o Options) *Service {
	s := &Service{o: o, node: o.Node, ctx: ctx, started: time.Now(),
		wake: make(chan struct{}, 1), done: make(chan struct{})}
	s.regexes.groups = s
	s.running, s.stop = context.WithCancel(context.Background())
	if o.Node.Clustered() {
		s.watermarks.reports = make(map[int32]*watermarkReport)
		watermarksQuery.Answer(o.Node.RPC, s.localWatermarks)
		topicWatermarksQuery.Answer(o.Node.RPC, s.watermarksOf)
		answerView(s, summariesQuery, summariesOf)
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

// groupTopics are the topics of one image: the coordinator's goroutine takes a newer one between calls only.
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

// now is the time of both clocks.
func (s *Service) now() group.Now {
	wall := s.o.Now()
	steady := s.clock.Millis(wall)
	return group.Now{Monotonic: time.Since(s.started), Unix: steady, Doubt: max(steady-wall.UnixMilli(), 0)}
}

// Run lets f run on the coordinator's goroutine. It returns false, and f never runs, unless this node coordinates.
// What is queued is bounded by the bytes in flight of the requests that it is for.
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

// Context returns a context that Stop cancels.
func (s *Service) Context() context.Context { return s.running }

func (s *Service) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Stop refuses what waits and whatever comes, with NOT_COORDINATOR, and ends the goroutine.
func (s *Service) Stop() {
	s.stop()
	<-s.done
	s.regexes.running.Wait()
	s.markers.Wait()
	s.background.Wait()
	s.watermarks.wait()
}

func (s *Service) coordinatesLocked() bool { return s.tenure != nil && s.tenure.Err() == nil }

// take returns what is queued, and whether nothing will come any more.
func (s *Service) take(into []func(*group.Coordinator, group.Now)) (list []func(*group.Coordinator, group.Now), stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, s.queue = s.queue, into[:0]
	return list, !s.coordinatesLocked()
}

// onChange tells the coordinator of topics that came, went or grew, and of configs.
func (s *Service) onChange(d cluster.Delta) {
	if len(d.Topics) > 0 {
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
