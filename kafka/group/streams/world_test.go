package streams

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/engine/model"
	"millrace/kafka/group/consumer"
)

type (
	beat        = kmsg.StreamsGroupHeartbeatRequest
	topology    = kmsg.StreamsGroupHeartbeatRequestTopology
	subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartition = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// topicSet is partition counts by topic.
type topicSet map[string]int32

func (s topicSet) Topic(name string) (consumer.Topic, bool) {
	return consumer.Topic{Name: name, Partitions: s[name]}, s[name] > 0
}

func (topicSet) TopicByID(model.TopicID) (consumer.Topic, bool) { return consumer.Topic{}, false }

// world is a group with a store that gets its changes as bytes.
type world struct {
	*testing.T
	g        *Group
	stored   *State
	topics   topicSet
	config   Config
	now      time.Time
	topology topology // of new members
	failure  string   // why topics cannot be created
}

func newWorld(t *testing.T, topics topicSet, subtopologies ...subtopology) *world {
	w := &world{T: t, stored: &State{}, topics: topics, now: time.UnixMilli(1e12), topology: topology{Subtopologies: subtopologies},
		config: Config{SessionTimeout: 45 * time.Second, HeartbeatInterval: 5 * time.Second, MembersMax: 100}}
	w.failOver()
	return w
}

func stateless(sources ...string) subtopology {
	return subtopology{SubtopologyID: "0", SourceTopics: sources}
}

func stateful(source, changelog string) subtopology {
	return subtopology{SubtopologyID: "0", SourceTopics: []string{source}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: changelog}}}
}

func (w *world) equal(got, want any) {
	w.Helper()
	if !reflect.DeepEqual(got, want) {
		w.Fatalf("got %v, want %v", got, want)
	}
}

func encode(changes []Change) (b []byte) {
	for _, c := range changes {
		b = c.Append(b)
	}
	return b
}

func (w *world) replay(s *State, changes []Change) {
	w.Helper()
	for b := encode(changes); len(b) > 0; {
		c, n, err := ParseChange(b)
		w.equal(err, nil)
		w.equal(s.Apply(c), nil)
		b = b[n:]
	}
}

func (w *world) keep(o Outcome) {
	w.Helper()
	frozen, before := w.stored, encode(w.stored.Changes())
	w.stored = frozen.Clone()
	w.replay(w.stored, o.Changes)
	w.equal(encode(frozen.Changes()), before)
	w.equal(encode(w.stored.Changes()), encode(w.g.state.Changes()))
}

// failOver replaces the group by one that is loaded from a snapshot of the store.
func (w *world) failOver() {
	state := &State{}
	w.replay(state, w.stored.Changes())
	w.g = New("g", Options{Config: w.config, Topics: w.topics, Admit: func(*Request, int, int) error { return nil }}, state, w.now)
}

func (w *world) configure(change func(*Config)) {
	change(&w.config)
	w.g.SetConfig(w.config)
}

func (w *world) setTopic(name string, partitions int32) {
	w.topics[name] = partitions
	w.g.TopicsChanged()
}

func (w *world) pass(d time.Duration) {
	w.now = w.now.Add(d)
	w.keep(w.g.Expire(w.now))
}

// send does what the coordinator and its handler do with a request.
func (w *world) send(req *beat) *kmsg.StreamsGroupHeartbeatResponse {
	w.Helper()
	var resp *kmsg.StreamsGroupHeartbeatResponse
	var o Outcome
	r, err := NewRequest(req, "client", "/host")
	if err == nil {
		resp, o, err = w.g.Heartbeat(w.now, r)
	}
	if missing := (*TopicsMissing)(nil); errors.As(err, &missing) {
		for _, t := range missing.Topics {
			if w.failure == "" {
				w.topics[t.Topic] = t.NumPartitions
			}
		}
		r.Attempted, r.Failure = true, w.failure
		resp, o, err = w.g.Heartbeat(w.now, r)
	}
	w.keep(o)
	if err != nil {
		resp = &kmsg.StreamsGroupHeartbeatResponse{}
		resp.ErrorCode, _ = consumer.CodeOf(err)
	}
	return resp
}

// client is a member that holds the last assignment that it received.
type client struct {
	w               *world
	id, process     string
	instance        *string
	topology        topology
	epoch           int32
	active, standby []kmsg.TaskIDs
	last            *kmsg.StreamsGroupHeartbeatResponse
}

// client returns one that has not joined. Ids with the same first letter are of one process.
func (w *world) client(id string) *client {
	return &client{w: w, id: id, process: id[:1], topology: w.topology}
}

func (c *client) request() *beat {
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = "g", c.id, c.epoch, c.instance
	r.ActiveTasks = append([]kmsg.TaskIDs{}, c.active...)
	r.StandbyTasks = append([]kmsg.TaskIDs{}, c.standby...)
	r.WarmupTasks = []kmsg.TaskIDs{}
	if c.epoch == 0 {
		r.Topology, r.ProcessID, r.RebalanceTimeoutMillis = &c.topology, &c.process, 30_000
	}
	return r
}

// beat sends a heartbeat and sums up the client after it, as in "0_1 (0_0) status 3": a standby is in brackets.
func (c *client) beat(changes ...func(*beat)) string {
	c.w.Helper()
	r := c.request()
	for _, change := range changes {
		change(r)
	}
	c.last = c.w.send(r)
	if c.last.ErrorCode != 0 {
		return kerr.TypedErrorForCode(c.last.ErrorCode).Message
	}
	c.epoch = max(c.last.MemberEpoch, 0)
	if c.last.ActiveTasks != nil || c.epoch == 0 {
		c.active, c.standby = c.last.ActiveTasks, c.last.StandbyTasks
	}
	words := slices.Concat(taskNames("%s_%d", c.active), taskNames("(%s_%d)", c.standby))
	for _, s := range c.last.Status {
		words = append(words, fmt.Sprint("status ", s.StatusCode))
	}
	return strings.Join(words, " ")
}

func taskNames(format string, list []kmsg.TaskIDs) (names []string) {
	for _, tasks := range list {
		for _, p := range tasks.Partitions {
			names = append(names, fmt.Sprintf(format, tasks.SubtopologyID, p))
		}
	}
	return names
}

func at(epoch int32) func(*beat) { return func(r *beat) { r.MemberEpoch, r.Topology = epoch, nil } }

// settle lets clients send heartbeats until the group is stable.
func (w *world) settle(clients ...*client) {
	w.Helper()
	for range 6 {
		for _, c := range clients {
			c.beat()
			w.equal(c.last.ErrorCode, int16(0))
		}
	}
	w.equal(w.g.Phase(), consumer.PhaseStable)
}
