//go:build sim

package scenario

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/fields"
	"millrace/meta/cluster"
	"millrace/meta/config"
	"millrace/netio/peer"
	"millrace/node/replica"
	"millrace/node/replication"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// The nodes of a script that calls withPeers. Only the first is real.
const (
	realNode int32 = iota + 1
	scriptedNode
	thirdNode
)

// The lanes of replication, as they are numbered on the wire.
const (
	liveLane byte = iota
	bulkLane
	throttledLane
)

// peers is a script that plays the other nodes for one real replicator on a bare store, and the controller too. Real nodes send a late,
// repeated or broken frame only in a rare race, and make up for a missing one on a timer.
type peers struct {
	*bare
	replicator *replication.Replicator
	controller *cluster.Client
	machine    *cluster.Machine
	sessions   map[int32]cluster.Session
	address    string        // of the real node
	network    *peer.Network // of the others
	dialed     chan *link    // by the real node
	logs       map[model.ShardID]*shard
	pulls      uint64 // the number of the last one
	tier       scriptedTier
}

func withPeers(t *testing.T, script func(p *peers), tune ...func(*engine.Options)) {
	onStore(t, func(b *bare) {
		p := &peers{bare: b, machine: cluster.NewMachine(), sessions: map[int32]cluster.Session{}, dialed: make(chan *link, 100),
			logs: map[model.ShardID]*shard{}}
		p.controller = cluster.NewClient(p, 1, p.machine)
		for _, id := range []int32{realNode, scriptedNode, thirdNode} {
			p.register(id)
		}
		own, scripted := p.listen(realNode), p.listen(scriptedNode)
		defer own.Close()
		defer scripted.Close()
		p.address, p.network = p.addressOf(realNode), scripted
		scripted.Handle(peer.Replication, func(conn *peer.Conn) {
			l := &link{p: p, conn: conn}
			p.dialed <- l
			l.receive()
		})
		thresholds := b.options.Thresholds
		p.replicator = replication.New(replication.Options{Session: p.sessions[realNode], Peers: own, Address: p.addressOf,
			Config:     config.Cluster{HeartbeatInterval: time.Second, SessionTimeout: time.Minute, ReplicaLagMax: time.Minute},
			Controller: p.controller, Logger: b.options.Logger, Tier: &p.tier, Thresholds: thresholds,
			WindowBytes: 16 * thresholds.AnswerBytes,
			Shard:       func(id model.ShardID) *engine.Shard { return b.store.Shard(id) }})
		p.machine.OnChange(func(d cluster.Delta) { p.replicator.Apply(d, config.NewResolver(&config.Broker{}, nil, nil)) })
		script(p)
		p.takes("closing the replicator", 0, atOnce, p.replicator.Close)
	}, tune...)
}

func (p *peers) addressOf(id int32) string { return fmt.Sprint(p.node.Host().Addr, ":", peerPort+id) }

func (p *peers) listen(id int32) *peer.Network {
	listener, err := net.Listen("tcp", p.addressOf(id))
	p.Check(err)
	network := peer.New(peer.Options{Listener: listener})
	network.SetIdentity(peer.Identity{ClusterID: "c", NodeID: id})
	return network
}

// Propose implements cluster.Proposer.
func (p *peers) Propose(_ context.Context, _ uint8, command []byte) ([]byte, error) {
	return p.machine.Apply(command)
}

func (p *peers) operate(command cluster.Command) {
	p.T.Helper()
	outcomes, err := p.controller.Operate(p.T.Context(), command)
	if p.Check(err); slices.ContainsFunc(outcomes, cluster.Outcome.Failed) {
		p.T.Fatalf("%+v is refused: %+v", command, outcomes)
	}
}

// register begins a new session of a node.
func (p *peers) register(id int32) {
	previous := p.sessions[id].Epoch
	registered, err := p.controller.RegisterMember(p.T.Context(), cluster.RegisterMember{LevelMax: cluster.LevelMax, PreviousEpoch: previous,
		Intact: true, RegisterBroker: cluster.RegisterBroker{ClusterID: "c", NodeID: id, Incarnation: [16]byte{byte(previous)}}})
	p.Check(err)
	p.sessions[id] = cluster.Session{NodeID: id, Epoch: registered.Epoch}
	p.operate(cluster.UnfenceBrokers{Brokers: []cluster.Session{p.sessions[id]}})
}

func (p *peers) fence(id int32) {
	p.operate(cluster.FenceBrokers{Brokers: []cluster.Session{p.sessions[id]}})
}

func (p *peers) reassign(sh *shard, replicas ...int32) {
	p.operate(cluster.ReassignPartitions{Reassignments: []cluster.Reassignment{{ID: sh.ID(), Replicas: replicas}}})
}

// assign creates a topic for a shard. The first replica leads.
func (p *peers) assign(sh *shard, replicas ...int32) *shard {
	sh.Follow(0)
	_, err := p.controller.CreateTopics(p.T.Context(), cluster.CreateTopics{Topics: []cluster.NewTopic{{Name: fmt.Sprint("t", sh.ID().Topic[0]),
		ID: sh.ID().Topic, Partitions: -1, ReplicationFactor: -1, Assignments: [][]int32{replicas}, Configs: lab.WithMinISR(1)}}})
	p.Check(err)
	p.logs[sh.ID()] = sh
	return sh
}

// led returns a partition that the real node leads, and that has so many records which no follower has.
func (p *peers) led(records int, followers ...int32) *shard {
	sh := p.assign(p.newShard(oneSegment), append([]int32{realNode}, followers...)...)
	sh.fill(slices.Repeat([]int64{1}, records)...)
	return sh
}

func (p *peers) stateOf(sh *shard) *cluster.Partition {
	_, state := p.machine.Image().Partition(sh.ID())
	return state
}

// scriptedTier keeps a replica from leading while behind is set.
type scriptedTier struct {
	behind    bool
	preparing int
}

// Ready implements replication.Tier.
func (t *scriptedTier) Ready(*engine.Shard) bool { return !t.behind }

// Prepare implements replication.Tier.
func (t *scriptedTier) Prepare(context.Context, *engine.Shard, int32) error {
	t.preparing++
	time.Sleep(time.Second) // This is the download.
	t.preparing--
	t.behind = false
	return nil
}

// Follow implements replication.Tier. Nothing is evicted.
func (*scriptedTier) Follow(_ *engine.Shard, leaderStart int64, _ func()) int64 { return leaderStart }

// link is the script's end of a link. It has its own code for the frames, which other releases send too.
type link struct {
	p      *peers
	conn   *peer.Conn
	frames [][]byte // those that are not looked at yet
	closed bool

	// These fields are the header of the script's pulls.
	lane  byte
	from  cluster.Session
	ahead uint64 // by how many versions its cluster state is newer
	rate  int64
}

func (l *link) receive() {
	for !l.closed {
		frame, err := l.conn.Receive(nil)
		if l.closed = err != nil; !l.closed {
			l.frames = append(l.frames, frame)
		}
	}
}

// take returns the frames that have arrived since its last call, and those that need to wait for no more than a span.
func (l *link) take(span time.Duration) (frames [][]byte) {
	time.Sleep(span) // The frames arrive.
	frames, l.frames = l.frames, nil
	return frames
}

func varints(dst []byte, values ...int64) []byte { return append(dst, bt.Varints(values...)...) }

// follow opens a link to the real node for a follower.
func (p *peers) follow(id int32, lane byte) *link {
	p.network.SetIdentity(peer.Identity{ClusterID: "c", NodeID: id})
	defer p.network.SetIdentity(peer.Identity{ClusterID: "c", NodeID: scriptedNode})
	conn, err := p.network.DialNode(p.T.Context(), realNode, p.address, peer.Replication)
	p.Check(err)
	l := &link{p: p, conn: conn, lane: lane, from: p.sessions[id]}
	go l.receive()
	return l
}

type pull struct {
	id model.ShardID
	replica.Pull
	withdrawn, corrupt bool
}

// pullFrom returns the next pull of a follower whose log matches up to an offset.
func (p *peers) pullFrom(sh *shard, next int64) pull {
	p.pulls++
	marks := replica.Marks{HighWatermark: min(sh.State().HighWatermark, next)}
	return pull{id: sh.ID(), Pull: replica.Pull{Number: p.pulls, Epoch: sh.State().LeaderEpoch, Next: next, LastEpoch: sh.EpochAt(next - 1), Marks: marks}}
}

func (l *link) frameOf(pulls ...pull) []byte {
	frame := varints([]byte{l.lane}, l.from.Epoch, int64(l.p.machine.Image().Version+l.ahead), 0, l.rate)
	for _, q := range pulls {
		frame = varints(append(frame, q.id.Topic[:]...), int64(q.id.Partition), int64(q.Number), int64(q.Epoch), q.Next, int64(q.LastEpoch),
			q.Cleaned, q.HighWatermark, q.LogStart, q.TombstoneBound)
		frame = fields.AppendBool(fields.AppendBool(frame, q.withdrawn), q.corrupt)
	}
	return frame
}

func (l *link) pull(pulls ...pull) *link {
	l.p.Check(l.conn.Send(l.frameOf(pulls...)))
	return l
}

// answers describes the answers that arrive within a span.
func (l *link) answers(span time.Duration) (all []string) {
	for _, frame := range l.take(span) {
		in := fields.New(frame)
		for in.Varint(); len(in.Rest()) > 0; l.p.Check(in.Err()) {
			_, _, _, high, _, _, _, _ := in.ID(), in.Int32(), in.Varint(), in.Varint(), in.Varint(), in.Varint(), in.Int32(), in.Varint()
			kind, lane, stored, appends := replica.Kind(in.Byte()), in.Byte(), in.Take(in.Count(1)), 0
			for ; len(stored) > 0; appends++ {
				length, _ := model.PeekAppend(stored)
				stored = stored[length:]
			}
			text := []string{fmt.Sprint("records:", appends), fmt.Sprint("high:", high), "diverged", "restart"}[kind]
			if kind != replica.Records && appends > 0 {
				text += "+records"
			}
			all = append(all, text+[]string{"", "/bulk", "/throttled"}[lane])
		}
	}
	return all
}

// pulls returns the pulls that arrive within a span.
func (l *link) pulls(span time.Duration) (all []pull) {
	for _, frame := range l.take(span) {
		in := fields.New(frame)
		for _, _, _, _, _ = in.Byte(), in.Varint(), in.Varint(), in.Varint(), in.Varint(); len(in.Rest()) > 0; l.p.Check(in.Err()) {
			all = append(all, pull{model.ShardID{Topic: in.ID(), Partition: in.Int32()},
				replica.Pull{Number: uint64(in.Varint()), Epoch: in.Int32(), Next: in.Varint(), LastEpoch: in.Int32(), Cleaned: in.Varint(),
					Marks: replica.Marks{HighWatermark: in.Varint(), LogStart: in.Varint(), TombstoneBound: in.Varint()}}, in.Bool(), in.Bool()})
		}
	}
	return all
}

// nextPull expects one pull, without a wait for more than the delay that batches them.
func (l *link) nextPull() pull {
	l.p.T.Helper()
	pulls := l.pulls(atOnce)
	if len(pulls) != 1 {
		l.p.T.Fatalf("got the pulls %+v, want one", pulls)
	}
	return pulls[0]
}

// answerTo encodes an answer to a pull, with appends. The answer's number is filled in.
func (p *peers) answerTo(q pull, a replica.Answer, lane byte, run ...copied) []byte {
	stored := p.logs[q.id].encode(run...)
	b := varints(q.id.Topic[:], int64(q.id.Partition), int64(q.Number), a.HighWatermark, a.LogStart, a.TombstoneBound, int64(a.Epoch),
		a.EpochEnd+a.Purged) // They share a field.
	return append(binary.AppendUvarint(append(b, byte(a.Kind), lane), uint64(len(stored))), stored...)
}

func (l *link) answer(answers ...[]byte) *link {
	l.p.Check(l.conn.Send(varints(nil, 1), slices.Concat(answers...)))
	return l
}
