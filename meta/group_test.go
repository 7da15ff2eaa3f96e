package meta

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"millrace/internal/fields"
)

// journal is a machine that keeps all its commands, each of 8 bytes, and answers with the command.
type journal struct {
	mu  sync.Mutex
	all []byte

	// stalled, if locked, keeps every view from being encoded.
	stalled sync.RWMutex
	views   atomic.Int64 // that have begun to be encoded
}

func (j *journal) Apply(command []byte) ([]byte, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.all = append(j.all, command...)
	return bytes.Clone(command), nil
}

func (j *journal) commands() []byte {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.all
}

func (j *journal) View() io.WriterTo {
	all := j.commands()
	return fields.View(func(w *fields.Writer) {
		j.views.Add(1)
		j.stalled.RLock()
		defer j.stalled.RUnlock()
		for piece := range slices.Chunk(all, 1024) {
			w.B = append(w.B, piece...)
			w.Spill()
		}
	})
}

func (j *journal) Load(b []byte) (func(), error) {
	all := bytes.Clone(b)
	return func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.all = all
	}, nil
}

// group is a Raft group in memory, with a network that can misbehave.
type group struct {
	t       *testing.T
	ctx     context.Context
	options ClusterOptions
	wanted  int
	inline  bool // no snapshot files
	hosts   []*host
	byID    sync.Map // *host by member id
	lossy   atomic.Bool
	ordered atomic.Bool // deliver in the caller's goroutine; only for light traffic
	flights sync.WaitGroup
}

// host is the machine that one member runs on. It survives restarts.
type host struct {
	g                       *group
	enrolled                Enrollment
	id                      uint64
	disk                    *vfs.MemFS
	node                    atomic.Pointer[Node]
	cut, full, hung, broken atomic.Bool
}

func newGroup(t *testing.T, o ClusterOptions) *group {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	o.Tick = cmp.Or(o.Tick, 5*time.Millisecond)
	g := &group{t: t, ctx: ctx, options: o, wanted: 3}
	t.Cleanup(func() {
		cancel()
		for _, h := range g.hosts {
			h.hung.Store(false)
			h.n().Close()
		}
		g.flights.Wait()
	})
	return g
}

func startGroup(t *testing.T, size int, o ClusterOptions) *group {
	g := newGroup(t, o)
	for range size {
		g.add()
	}
	g.awaitVoters(3, g.hosts...)
	return g
}

func (g *group) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *group) await(what string, cond func() bool) {
	g.t.Helper()
	for !cond() {
		time.Sleep(time.Millisecond)
		if g.ctx.Err() != nil {
			g.t.Fatal("timeout: " + what)
		}
	}
}

func (g *group) add() *host {
	h := &host{g: g, id: raftID(1), disk: vfs.NewCrashableMem(), enrolled: Enrollment{Member: Member{NodeID: 1, VotersWanted: g.wanted}}}
	if len(g.hosts) > 0 {
		via := g.hosts[0].n()
		m, err := via.Admit(g.ctx, Admission{Member: Member{ID: uint64(100 + len(g.hosts)), NodeID: -1, VotersWanted: g.wanted}})
		g.must(err)
		h.id, h.enrolled = m.ID, Enrollment{ClusterID: via.ClusterID(), Member: m}
	}
	h.start()
	g.hosts = append(g.hosts, h)
	g.byID.Store(h.id, h)
	return h
}

func (g *group) others(h *host) []*host {
	return slices.DeleteFunc(slices.Clone(g.hosts), func(o *host) bool { return o == h })
}

func (g *group) leader(among ...*host) *host {
	g.t.Helper()
	i := -1
	g.await("a leader", func() bool {
		i = slices.IndexFunc(among, func(h *host) bool { return h.n().IsLeader() })
		return i >= 0
	})
	return among[i]
}

func (g *group) awaitVoters(want int, hosts ...*host) {
	g.t.Helper()
	for _, h := range hosts {
		g.await(fmt.Sprint(want, " voters"), func() bool { return len(h.voters()) == want && h.n().Membership().Settled })
	}
}

// agreed checks that the hosts have the same commands, each once, and returns them.
func (g *group) agreed(hosts ...*host) map[uint64]bool {
	g.t.Helper()
	var state []byte
	g.await("equal states", func() bool {
		for _, h := range hosts {
			g.must(h.n().Barrier(g.ctx))
		}
		state = stateOf(hosts[0].n())
		return !slices.ContainsFunc(hosts, func(h *host) bool { return !bytes.Equal(stateOf(h.n()), state) })
	})
	seen := map[uint64]bool{}
	for command := range slices.Chunk(state, 8) {
		v := binary.BigEndian.Uint64(command)
		if seen[v] {
			g.t.Fatalf("command %d was applied twice", v)
		}
		seen[v] = true
	}
	return seen
}

func journalOf(n *Node) *journal { return n.options.Machines[1].(*journal) }

func stateOf(n *Node) []byte { return journalOf(n).commands() }

func (h *host) n() *Node { return h.node.Load() }

func (h *host) propose(v uint64) {
	h.g.t.Helper()
	if _, err := h.n().Propose(h.g.ctx, 1, number(v)); !errors.Is(err, ErrUnknownOutcome) {
		h.g.must(err)
	}
}

func (h *host) voters() (ids []uint64) {
	for _, m := range h.n().Members() {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	if len(ids) > 0 && len(ids)%2 == 0 {
		h.g.t.Errorf("voters %v", ids)
	}
	return ids
}

type hostFS struct {
	vfs.FS
	full *atomic.Bool
}

func (f hostFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: uint64(oneIf(!f.full.Load())) << 30}, nil
}

func (h *host) start() {
	faults := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileSync && op.Kind != errorfs.OpFileSyncData {
			return nil
		}
		for h.hung.Load() {
			time.Sleep(time.Millisecond)
		}
		if h.broken.Load() {
			return syscall.EIO
		}
		return nil
	})
	o, c := testOptions(hostFS{errorfs.Wrap(h.disk, faults), &h.full}, &journal{}), h.g.options
	c.Transport, c.Enroll = h, func(Identity) (Enrollment, error) { return h.enrolled, nil }
	o.Cluster, o.SnapshotEntries = &c, 40
	useSnapshotFiles(&o, !h.g.inline)
	h.node.Store(mustOpen(h.g.t, o))
	h.cut.Store(false)
}

// crash simulates a power failure, which only fsynced data is certain to survive.
func (h *host) crash() {
	h.cut.Store(true)
	h.n().fence.Freeze(errors.New("power cut"))
	h.disk = h.disk.CrashClone(vfs.CrashCloneCfg{})
	h.n().Close()
}

func (h *host) Send(to uint64, message []byte) bool {
	h.carry(to, func() []byte { return message }, func(error) {})
	if h.g.lossy.Load() && rand.IntN(5) == 0 {
		h.carry(to, func() []byte { return message }, func(error) {})
	}
	return true
}

func (h *host) SendSnapshot(to uint64, message io.WriterTo, done func(error)) {
	h.carry(to, func() []byte { return fields.Bytes(message) }, done)
}

func (h *host) carry(to uint64, message func() []byte, done func(error)) {
	target, known := h.g.byID.Load(to)
	lossy := h.g.lossy.Load()
	lost := !known || h.cut.Load() || target.(*host).cut.Load() || lossy && rand.IntN(10) == 0
	if !lost && h.g.ordered.Load() {
		_ = target.(*host).n().Deliver(h.g.ctx, h.id, message())
		return
	}
	h.g.flights.Go(func() {
		if lost {
			done(errors.New("lost"))
			return
		}
		if lossy && rand.IntN(5) == 0 {
			time.Sleep(rand.N(20 * time.Millisecond))
		}
		done(target.(*host).n().Deliver(h.g.ctx, h.id, message()))
	})
}
