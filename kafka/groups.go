package kafka

import (
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"millrace/engine/model"
	"millrace/kafka/group"
	"millrace/kafka/group/consumer"
	"millrace/meta/cluster"
	"millrace/node"
)

// groups drives the coordinator: one goroutine owns it, takes what is asked of it in order, and has its changes
// replicated, one command at a time. What comes in while a command is on its way goes into the next one: commits
// of many members share a command and a sync.
type groups struct {
	server *Server

	mu      sync.Mutex
	queue   []func(*group.Coordinator, group.Now)
	stopped bool

	wake     chan struct{} // of size 1
	stopping chan struct{} // closed when stopped is set
	done     chan struct{} // closed when the goroutine has ended
	regexes  regexResolver
}

func newGroups(s *Server) *groups {
	g := &groups{server: s, wake: make(chan struct{}, 1), stopping: make(chan struct{}), done: make(chan struct{})}
	g.regexes.groups = g
	return g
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
func (g *groupTopics) Topic(name string) (consumer.Topic, bool) {
	return groupTopic(g.image.TopicByName([]byte(name)))
}

// TopicByID implements consumer.Topics.
func (g *groupTopics) TopicByID(id model.TopicID) (consumer.Topic, bool) {
	return groupTopic(g.image.TopicByID(id))
}

// now is the time of both clocks.
func (g *groups) now() group.Now {
	return group.Now{Monotonic: time.Since(g.server.started), Unix: g.server.o.Now().UnixMilli()}
}

// run lets f run on the coordinator's goroutine. It returns false, and f never runs, when that has stopped. What
// is queued is bounded by the bytes in flight of the requests that it is for.
func (g *groups) run(f func(*group.Coordinator, group.Now)) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.stopped {
		return false
	}
	g.queue = append(g.queue, f)
	g.nudge()
	return true
}

// groupsInTurn is how many groups of one request the coordinator shows at a time.
const groupsInTurn = 256

// each lets show run for every group that a request names, once for one that it names again: its members may take a
// megabyte of the answer. Other requests come between, however many there are. Then it lets end run. From where the
// coordinator has stopped, show is given none. Both run on one goroutine, the coordinator's or the caller's.
func (g *groups) each(ids []string, show func(c *group.Coordinator, id string), end func()) {
	var named repeated[string]
	ids = slices.DeleteFunc(ids, named.again)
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
		case !g.run(next):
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

func (g *groups) nudge() {
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// stop refuses what waits and whatever comes, with NOT_COORDINATOR, and ends the goroutine.
func (g *groups) stop() {
	g.mu.Lock()
	was := g.stopped
	g.stopped = true
	g.mu.Unlock()
	if !was {
		close(g.stopping)
		g.nudge()
	}
	<-g.done
	g.regexes.running.Wait()
}

// ended tells whether this broker coordinates no more.
func (g *groups) ended() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.stopped
}

// client is who sent a request.
func (r *request) client() group.Client {
	return group.Client{ID: r.clientID, Host: "/" + node.HostOf(r.remote)}
}

// take returns what is queued, and whether nothing will come any more.
func (g *groups) take(into []func(*group.Coordinator, group.Now)) (list []func(*group.Coordinator, group.Now), stopped bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	list, g.queue = g.queue, into[:0]
	return list, g.stopped
}

// serve is the goroutine.
func (g *groups) serve() {
	defer close(g.done)
	o := g.server.node.Config
	topics := &groupTopics{image: g.server.node.Image()}
	term := g.server.o.Proposer.Term()
	c := group.New(group.Options{
		SessionTimeoutMin: o.GroupSessionMin, SessionTimeoutMax: o.GroupSessionMax, InitialDelay: o.GroupInitialDelay,
		MembersMax: o.GroupMembersMax, OffsetMetadataMax: o.OffsetMetadataMax,
		OffsetsRetention: o.OffsetsRetention, OffsetsCheck: o.OffsetsCheck, NewID: newMemberID,
		Topics: topics, Resolve: g.regexes.resolve, ConsumerConfig: g.server.consumerConfig, SetAside: g.logSetAside,
	}, g.server.o.Groups, g.now())
	c.SweepTopics(func(id model.TopicID) bool { return topics.image.TopicByID(id) != nil })
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	way := newGroupWay(g.server, c, term)
	defer way.stall.Stop()
	var spare []func(*group.Coordinator, group.Now)
	for {
		list, stopped := g.take(spare)
		now := g.now()
		for _, f := range list {
			topics.image = g.server.node.Image()
			f(c, now)
		}
		clear(list)
		spare = list
		topics.image = g.server.node.Image()
		c.Tick(now)
		if stopped {
			break
		}
		way.send()
		if at, ok := c.Deadline(); ok {
			timer.Reset(at - time.Since(g.server.started))
		}
		select {
		case <-g.wake:
		case <-timer.C:
		case <-way.stall.C:
			way.stalled(g.now())
		case outcome := <-way.result:
			way.arrived(outcome, g.now())
		}
	}
	if way.busy {
		way.arrived(<-way.result, g.now())
	}
	c.Lost(g.now())
}

func (g *groups) logSetAside(id, reason string, pause time.Duration) {
	g.server.o.Logger.Error("group set aside after an internal error: its offsets are kept and its members rejoin after the pause; please report this",
		slog.String("group", id), slog.String("reason", reason), slog.Duration("pause", pause), slog.String("stack", string(debug.Stack())))
}

// onChange tells the coordinator of topics that came, went or grew, and of configs.
func (g *groups) onChange(d cluster.Delta) {
	if len(d.Topics) > 0 {
		g.run(func(c *group.Coordinator, _ group.Now) { c.TopicsChanged() })
	}
	if d.BrokerConfigs || d.GroupConfigs {
		g.run(func(c *group.Coordinator, _ group.Now) { c.ConfigsChanged() })
	}
	for _, t := range d.Topics {
		if t.Old != nil && t.New == nil {
			id := t.Old.ID
			g.run(func(c *group.Coordinator, _ group.Now) { c.DeleteTopic(id) })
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
func (s *Server) GroupStore() *group.Store { return s.o.Groups }

// consumerConfig returns what takes effect for a group of the consumer protocol.
func (s *Server) consumerConfig(id string) consumer.Config {
	b, image := s.node.Config, s.node.Image()
	g := b.Consumer.Clamp(s.node.Settings().Group(image.GroupConfigs(id).Configs))
	c := consumer.DefaultConfig()
	c.SessionTimeout, c.HeartbeatInterval, c.AssignmentInterval = g.ConsumerSession, g.ConsumerHeartbeat, g.ConsumerAssignment
	c.MembersMax, c.ClassicMax, c.Assignors = b.ConsumersMax, b.GroupMembersMax, b.ConsumerAssignors
	c.Policy, _ = consumer.ParsePolicy(b.ConsumerMigration)
	return c
}
