package groupapi

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/engine/model"
	"millrace/kafka/call"
	"millrace/kafka/errcode"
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

	creations  sync.WaitGroup // one goroutine for each heartbeat that waits for internal topics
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

// groupsInTurn is how many groups of one request the coordinator shows at a time.
const groupsInTurn = 256

// each lets show run for every group that a request names, once for one that it names again: its members may take a
// megabyte of the answer. Other requests come between, however many there are. Then it lets end run. From where the
// coordinator has stopped, show is given none. Both run on one goroutine, the coordinator's or the caller's.
func (s *Service) each(ids []string, show func(c *group.Coordinator, id string), end func()) {
	var named call.Seen[string]
	ids = slices.DeleteFunc(ids, named.Again)
	turn := func(c *group.Coordinator, n int) {
		for _, id := range ids[:n] {
			show(c, id)
		}
		ids = ids[n:]
	}
	var next func(*group.Coordinator, group.Now)
	goOn := func() {
		switch {
		case len(ids) == 0:
			end()
		case !s.Run(next):
			turn(nil, len(ids))
			end()
		}
	}
	next = func(c *group.Coordinator, _ group.Now) {
		turn(c, min(len(ids), groupsInTurn))
		goOn()
	}
	goOn()
}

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
	s.creations.Wait()
	s.watermarks.wait()
}

func (s *Service) coordinatesLocked() bool { return s.tenure != nil && s.tenure.Err() == nil }

// clientOf is who sent a request.
func clientOf(r *call.Request) group.Client {
	return group.Client{ID: r.ClientID, Host: "/" + node.HostOf(r.Remote)}
}

// take returns what is queued, and whether nothing will come any more.
func (s *Service) take(into []func(*group.Coordinator, group.Now)) (list []func(*group.Coordinator, group.Now), stopped bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, s.queue = s.queue, into[:0]
	return list, !s.coordinatesLocked()
}

func (s *Service) logSetAside(id, reason string, pause time.Duration) {
	s.o.Logger.Error("group set aside after an internal error: its offsets are kept and its members rejoin after the pause; please report this",
		slog.String("group", id), slog.String("reason", reason), slog.Duration("pause", pause), slog.String("stack", string(debug.Stack())))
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

// newMemberID returns a random text in the form of a UUID.
func newMemberID() string {
	var b [16]byte
	rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	h := hex.EncodeToString(b[:])
	return h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// GroupStore returns the groups' durable state.
func (s *Service) GroupStore() *group.Store { return s.o.Groups }

// consumerConfig returns what takes effect for a group of the consumer protocol.
func (s *Service) consumerConfig(id string) consumer.Config {
	b, image := s.node.Config, s.node.Image()
	g := s.node.Settings().Group(image.GroupConfigs(id).Configs)
	c := consumer.DefaultConfig()
	c.SessionTimeout, c.HeartbeatInterval, c.AssignmentInterval = g.ConsumerSession, g.ConsumerHeartbeat, g.ConsumerAssignment
	c.MembersMax, c.ClassicMax, c.Assignors = b.ConsumersMax, b.GroupMembersMax, b.ConsumerAssignors
	c.Policy, _ = consumer.ParsePolicy(b.ConsumerMigration)
	return c
}

// codeOfGroup returns the code of an error of the coordinator, which are all Kafka's own.
func codeOfGroup(err error) (int16, *string) {
	if err == nil {
		return errcode.None, nil
	}
	if refusal := new(consumer.Refusal); errors.As(err, &refusal) {
		return refusal.Code.Code, call.TextOrNull(refusal.Message)
	}
	var e *kerr.Error
	if errors.As(err, &e) {
		return e.Code, call.TextOrNull(e.Description)
	}
	return errcode.UnknownServerError, nil
}
