package replica

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/meta/cluster"
	"millrace/meta/controller"
)

const (
	nodesMax       = 5
	tick           = 40 * time.Millisecond
	sessionTimeout = 10 * tick
	lagMax         = 15 * tick
)

var shard = model.ShardID{Topic: model.TopicID{1}}

// world is a cluster with one partition. Raft is one ordered log, reached through the controller's node.
type world struct {
	level cluster.Level // at which the cluster is founded

	profile
	ledger
	rng    *rand.Rand
	now    time.Duration
	healed bool
	nodes  []*node

	events   [64][]func() // by tick, as a ring
	cutUntil [nodesMax + 1][nodesMax + 1]time.Duration

	machine    *cluster.Machine
	images     []*cluster.Image // by version
	controller *node
	sessions   *controller.Sessions

	tracing bool
	trace   strings.Builder
}

func partitionOf(image *cluster.Image) *cluster.Partition {
	_, p := image.Partition(shard)
	return p
}

func registration(id int32, run byte) cluster.RegisterMember {
	broker := cluster.RegisterBroker{ClusterID: "c", NodeID: id, Incarnation: [16]byte{run}}
	return cluster.RegisterMember{LevelMax: cluster.LevelMax, RegisterBroker: broker}
}

func newWorld(seed uint64) *world {
	w := &world{rng: rand.New(rand.NewPCG(seed, 0)), machine: cluster.NewMachine(), level: cluster.LevelMax}
	w.images = append(w.images, w.image())
	return w
}

func (w *world) addNodes(count int32) {
	var all []cluster.Session
	for id := int32(1); id <= count; id++ {
		member := registration(id, 1)
		member.LevelMax = w.level
		w.apply(member)
		all = append(all, w.image().Broker(id).Session())
		w.nodes = append(w.nodes, &node{w: w, id: id, log: &listLog{compacted: w.compacted}, starts: 1})
	}
	w.apply(cluster.UnfenceBrokers{Brokers: all})
	w.moveController(w.nodes[0])
}

func (w *world) createTopic(replicas []int32, minISR int) {
	w.note("replicas %v, min.insync.replicas %d", replicas, minISR)
	w.apply(cluster.CreateTopics{Topics: []cluster.NewTopic{{Name: "t", ID: shard.Topic, Partitions: -1, ReplicationFactor: -1,
		Assignments: [][]int32{replicas}, Configs: minISRConfig(minISR)}}})
	for _, n := range w.nodes {
		n.process = &process{image: w.image(), epoch: -1}
		n.register()
	}
}

func minISRConfig(minISR int) map[string]string {
	return map[string]string{"min.insync.replicas": strconv.Itoa(minISR)}
}

func (w *world) node(id int32) *node           { return w.nodes[id-1] }
func (w *world) image() *cluster.Image         { return w.machine.Image() }
func (w *world) partition() *cluster.Partition { return partitionOf(w.image()) }
func (w *world) oneIn(n int) bool              { return w.rng.IntN(n) == 0 }
func (w *world) hiccup() bool                  { return !w.healed && w.oneIn(w.hiccups) }
func (w *world) connected(from, to *node) bool { return w.now >= w.cutUntil[from.id][to.id] }
func (w *world) reachesRaft(n *node) bool      { return w.connected(w.controller, n) }

func (w *world) note(format string, args ...any) {
	if w.tracing {
		fmt.Fprintf(&w.trace, "%4d  %s\n", w.now/tick, fmt.Sprintf(format, args...))
	}
}

func (w *world) step() {
	w.now += tick
	due := &w.events[int(w.now/tick)%len(w.events)]
	for _, event := range *due {
		event()
	}
	*due = (*due)[:0]
	for _, n := range w.nodes {
		n.step()
	}
	w.control()
	w.checkLogs()
}

func (w *world) after(ticks int, event func()) {
	due := &w.events[(int(w.now/tick)+ticks)%len(w.events)]
	*due = append(*due, event)
}

// transmit loses, delays or duplicates a message now and then.
func (w *world) transmit(from, to *node, deliver func()) (punctual bool) {
	if !w.connected(from, to) {
		return false
	}
	punctual = !w.hiccup()
	if punctual {
		w.after(1, deliver)
	}
	if w.hiccup() {
		w.after(1+w.rng.IntN(30), deliver)
	}
	return punctual
}

// send uses a follower's link, which is dialled again after a loss. A paused process gets its messages when it wakes.
func (w *world) send(from, to, follower *node, receive func()) {
	var deliver func()
	deliver = func() {
		switch {
		case to.process == nil || to.session.Epoch == 0:
			follower.redial()
		case to.running():
			receive()
		default:
			w.after(1, deliver)
		}
	}
	if !w.transmit(from, to, deliver) {
		follower.redial()
	}
}

func (w *world) propose(from *node, c cluster.Command, applied func(before *cluster.Image)) {
	commit := func() {
		before := w.image()
		w.commit(c)
		if applied != nil {
			applied(before)
		}
	}
	w.transmit(from, w.controller, func() {
		if w.slowRaft && !w.healed {
			w.after(1+w.rng.IntN(12), commit)
		} else {
			commit()
		}
	})
}

func (w *world) apply(c cluster.Command) {
	_, err := w.machine.Apply(c.AppendCommand(nil))
	w.must(err)
	w.images = append(w.images, w.image())
}

func (w *world) commit(c cluster.Command) {
	before := w.image()
	w.apply(c)
	if p := w.partition(); w.tracing {
		w.note("v%d %T%v\n        leader %d epoch %d/%d replicas %v target %v ISR %v ELR %v last known %v", w.image().Version, c, c,
			p.Leader, p.LeaderEpoch, p.PartitionEpoch, p.Replicas, p.Target(), p.ISR, p.ELR(), p.LastKnownELR())
	}
	w.checkCommand(before, c)
}

func (w *world) succeeded(before *cluster.Image, c cluster.Command) bool {
	outcomes, err := before.Check(c)
	w.must(err)
	return !outcomes[0].Failed()
}

// restored round-trips the state through a snapshot, so that anything a snapshot omits stays missing.
func (w *world) restored() *cluster.Image {
	install, err := w.machine.Load(fields.Bytes(w.machine.View()))
	w.must(err)
	install()
	return w.image()
}

func (w *world) moveController(to *node) {
	w.controller, w.sessions = to, controller.NewSessions(sessionTimeout)
}

func (w *world) heartbeat(n *node) {
	if w.now/tick%2 == 0 && w.connected(n, w.controller) && w.reachesRaft(n) {
		w.sessions.Heartbeat(n.session, w.now)
	}
}

// control drives the controller as node/control does.
func (w *world) control() {
	if w.now/tick%2 != 0 {
		return
	}
	image, p := w.image(), w.partition()
	for _, c := range w.sessions.Review(image, w.now) {
		w.propose(w.controller, c, nil)
	}
	if !controller.Comparable(image, p, w.unclean) {
		return
	}
	var tails []controller.Tail
	for _, id := range p.Replicas {
		if n := w.node(id); image.Live(id) && n.running() && n.epoch == p.LeaderEpoch && !w.hiccup() {
			tails = append(tails, controller.Tail{Session: n.session, LastEpoch: n.log.lastEpoch(), LogEnd: n.log.end})
		}
	}
	if leader, err := controller.Longest(image, p, tails, w.unclean); err == nil {
		w.checkLongest(w.node(leader.NodeID))
		election := cluster.Election{ID: shard, PartitionEpoch: p.PartitionEpoch, Leader: leader}
		w.propose(w.controller, cluster.ElectLeaders{Elections: []cluster.Election{election}}, nil)
	}
}
