package replica

import (
	"time"

	"millrace/engine/model"
	"millrace/meta/cluster"
)

// profile varies between histories: a few kinds of fault at a time reach deeper states than all at once.
type profile struct {
	faults        []int // indexes into the table
	calm          int   // one in this many ticks has a fault
	hiccups       int   // one in this many messages is lost, and as many are delayed
	load          int   // one in this many ticks produces a record; 0 for none
	batch         int   // records in an answer
	faultTicksMax int   // longest fault in ticks
	slowRaft      bool
	compacted     bool
	unclean       bool
}

type fault struct {
	name   string
	strike func(*node)
}

var faults = []fault{
	{"kill", (*node).kill},
	{"power cut", (*node).cutPower},
	{"lost disk", (*node).replaceDisk},
	{"damage", func(n *node) { n.damaged = true }},
	{"pause", func(n *node) { n.pausedUntil = n.w.later() }},
	{"late state", func(n *node) { n.behindUntil = n.w.later() }},
	{"one-way cut", func(n *node) { n.cutLink(n.w.anyNode(), n.w.later()) }},
	{"isolation", (*node).isolate},
	{"clean stop", func(n *node) {
		if n.process != nil {
			n.stopping = true
		}
	}},
	{"new controller", func(n *node) { n.w.moveController(n) }},
	{"false alarm", func(n *node) {
		n.w.propose(n, cluster.FenceBrokers{Brokers: []cluster.Session{n.w.image().Broker(n.id).Session()}}, nil)
	}},
	{"reassignment", (*node).reassign},
	{"preferred election", func(n *node) { n.w.propose(n, cluster.PreferLeaders{IDs: []model.ShardID{shard}}, nil) }},
	{"min.insync.replicas", func(n *node) { n.w.propose(n, n.w.minISRChange(1+n.w.rng.IntN(3)), nil) }},
	{"retention", (*node).expire},
}

func (w *world) chooseProfile() {
	pick := func(values ...int) int { return values[w.rng.IntN(len(values))] }
	w.profile = profile{calm: pick(3, 6, 12), hiccups: pick(4, 12, 100), load: pick(2, 4, 10), batch: pick(1, 3, 50),
		faultTicksMax: pick(4, 25, 80), slowRaft: w.oneIn(4), compacted: w.oneIn(3), unclean: w.oneIn(5)}
	for range pick(3, 5, 12) {
		w.faults = append(w.faults, w.rng.IntN(len(faults)))
	}
	w.note("%+v", w.profile)
}

func (w *world) disturb() {
	if w.compacted && w.oneIn(3) {
		if n := w.anyNode(); n.running() {
			if n.backup == nil && n.log.end > 0 {
				n.backup = n.log.backup()
			}
			n.log.compact()
		}
	}
	if !w.oneIn(w.calm) {
		return
	}
	n, f := w.anyNode(), faults[w.faults[w.rng.IntN(len(w.faults))]]
	if leader := w.partition().Leader; leader != cluster.NoLeader && w.oneIn(4) {
		n = w.node(leader)
	}
	w.note("%s at %d", f.name, n.id)
	f.strike(n)
}

func (w *world) heal() {
	w.note("healed")
	w.healed, w.batch = true, 50
	clear(w.cutUntil[:])
	for _, n := range w.nodes {
		n.downUntil, n.pausedUntil, n.behindUntil = 0, 0, 0
	}
}

func (w *world) anyNode() *node { return w.nodes[w.rng.IntN(len(w.nodes))] }
func (w *world) later() time.Duration {
	return w.now + time.Duration(1+w.rng.IntN(w.faultTicksMax))*tick
}

func (w *world) anyReplicas() (ids []int32) {
	count := 3
	if w.oneIn(2) {
		count = 1 + w.rng.IntN(len(w.nodes))
	}
	for _, i := range w.rng.Perm(len(w.nodes))[:count] {
		ids = append(ids, w.nodes[i].id)
	}
	return ids
}

// kill kills a node's process, which keeps the page cache. The high watermark falls back to the last checkpoint.
func (n *node) kill() {
	w, l := n.w, n.log
	if n.process != nil && w.oneIn(2) { // its refused port is noticed
		w.sessions.ExpireAt(n.session, w.now)
		for _, other := range w.nodes {
			if other.leads() {
				other.leader.Disconnect(n.id)
				w.checkCommitted(other)
			}
		}
	}
	for _, other := range w.nodes {
		if other.process != nil && partitionOf(other.image).Leader == n.id {
			other.redial()
		}
	}
	n.process, n.downUntil = nil, w.later()
	l.follow()
	l.high, l.tombstoneBound = l.start+w.rng.Int64N(l.high-l.start+1), 0
}

func (n *node) cutPower() {
	n.kill()
	n.evidence, n.lostIn = 0, n.starts
	end, synced := n.log.Cleaned(), n.log.between(n.log.Cleaned(), n.log.end-n.w.rng.Int64N(6))
	if len(synced) > 0 {
		end = synced[len(synced)-1].offset + 1
	}
	n.log.truncate(end)
}

// replaceDisk gives a node its backup, or an empty disk if it has none.
func (n *node) replaceDisk() {
	n.cutPower()
	n.log.reset(0)
	if n.backup != nil {
		n.log, n.backup = n.backup, nil
	}
}

func (n *node) cutLink(to *node, until time.Duration) {
	if to != n {
		n.w.cutUntil[n.id][to.id] = until
	}
}

func (n *node) isolate() {
	until := n.w.later()
	for _, other := range n.w.nodes {
		n.cutLink(other, until)
		other.cutLink(n, until)
	}
}

func (n *node) reassign() {
	r := cluster.Reassignment{ID: shard}
	if !n.w.partition().Reassigning() || n.w.oneIn(2) {
		r.Replicas = n.w.anyReplicas()
	}
	n.w.propose(n, cluster.ReassignPartitions{Reassignments: []cluster.Reassignment{r}}, nil)
}

func (w *world) minISRChange(minISR int) cluster.Command {
	return cluster.AlterConfigs{Resources: []cluster.ResourceConfigs{{Kind: cluster.TopicResource, Name: "t",
		Version: w.image().TopicByID(shard.Topic).ConfigVersion, Configs: minISRConfig(minISR)}}}
}

func (n *node) expire() {
	if n.leads() {
		n.log.trim(n.log.high - n.w.rng.Int64N(3))
		if n.epoch >= n.w.since {
			n.w.expired = max(n.w.expired, n.log.start)
		}
	}
}
