package health

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"millrace/internal/sleep"
	"millrace/node/health/verdict"
	"millrace/node/rpc"
)

const (
	// pingBytes makes a ping slow on a link that has little bandwidth left, and not only on one with a long delay.
	pingBytes   = 64 << 10
	clocksEvery = 10 * time.Second
)

const (
	pingQuery     rpc.Query[string, time.Time]           = "health.ping"
	checkQuery    rpc.Query[checkRequest, verdict.Peer]  = "health.check"
	findingsQuery rpc.Query[struct{}, []string]          = "health.findings"
	hearsayQuery  rpc.Query[[]int32, map[int32][]string] = "health.hearsay"
)

type checkRequest struct {
	Ping []int32 `json:",omitempty"` // the nodes whose links to test
}

func answerPing(context.Context, string) (time.Time, error) { return time.Now(), nil }

// livePeers returns the other brokers that are not fenced.
func (m *Monitor) livePeers() (ids []int32) {
	for _, b := range m.o.Image().Brokers() {
		if !b.Fenced && b.NodeID != m.o.NodeID {
			ids = append(ids, b.NodeID)
		}
	}
	return ids
}

func (m *Monitor) neighbours() []int32 { return m.o.Image().Neighbours(m.o.NodeID) }

// PeersServe reports whether there are other unfenced brokers, and all of them answer. It works before this node has joined.
func (m *Monitor) PeersServe(ctx context.Context) bool {
	ids := m.livePeers()
	answers := askEach(ctx, time.Second, ids, func(ctx context.Context, id int32) (time.Time, error) {
		return pingQuery.AskBeforeJoin(ctx, m.o.RPC, id, "")
	})
	return len(ids) > 0 && len(answers) == len(ids)
}

// askEach calls ask for several nodes at once, and returns the successful results in the order of the nodes.
func askEach[R any](ctx context.Context, timeout time.Duration, ids []int32, ask func(context.Context, int32) (R, error)) (got []R) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results := make([]*R, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() {
			if r, err := ask(ctx, id); err == nil {
				results[i] = &r
			}
		})
	}
	asking.Wait()
	for _, r := range results {
		if r != nil {
			got = append(got, *r)
		}
	}
	return got
}

// survey asks the peers for the state of their disks. With links, it also has them test their links to this node's neighbours,
// and returns the peers to which its own links are fast.
func (m *Monitor) survey(links bool) (reaches []int32, peers []verdict.Peer) {
	ids, request := m.livePeers(), checkRequest{}
	if links {
		request.Ping = m.neighbours()
	}
	timeout := m.stall.Slow() * 3 / 2
	if links { // The answers come over a slow link.
		timeout = time.Duration(m.stall)
	}
	peers = askEach(m.ctx, timeout, ids, func(ctx context.Context, id int32) (verdict.Peer, error) {
		return checkQuery.Ask(ctx, m.o.RPC, id, request)
	})
	if links {
		reaches = m.ping(m.ctx, ids)
	}
	return reaches, peers
}

// ping returns those of the nodes that are not slow to take a large message.
func (m *Monitor) ping(ctx context.Context, ids []int32) []int32 {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return id == m.o.NodeID })
	return askEach(ctx, m.stall.Slow(), ids, func(ctx context.Context, id int32) (int32, error) {
		_, err := pingQuery.Ask(ctx, m.o.RPC, id, strings.Repeat(" ", pingBytes))
		return id, err
	})
}

// answerCheck probes the disks, because an idle one shows nothing of a stall that it shares.
func (m *Monitor) answerCheck(ctx context.Context, request checkRequest) (verdict.Peer, error) {
	healthy := m.probeAll(ctx)
	return verdict.Peer{NodeID: m.o.NodeID, DisksHealthy: healthy, DisksWork: m.disksWork(), Reaches: m.ping(ctx, request.Ping)}, nil
}

// disksWork reports whether each disk is busy, or is healthy and has answered its probe.
func (m *Monitor) disksWork() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(m.disks, func(d *disk) bool {
		return d.writes.Unwritable || !d.Busy(m.now()) && (!d.Healthy(m.now()) || d.probe.running())
	})
}

func (m *Monitor) probeAll(ctx context.Context) (healthy bool) {
	ctx, cancel := context.WithTimeout(ctx, m.stall.Slow())
	defer cancel()
	var probes []*probe
	m.mu.Lock()
	healthy = !slices.ContainsFunc(m.disks, func(d *disk) bool { return !d.Healthy(m.now()) })
	for _, d := range m.disks {
		if d.store.Failed() == nil { // The replicas of a failed directory are in no ISR.
			probes = append(probes, m.probeLocked(d))
		}
	}
	m.mu.Unlock()
	for _, p := range probes {
		if p == nil {
			return false
		}
		select {
		case <-p.done:
			healthy = healthy && p.err == nil
		case <-ctx.Done():
			return false
		}
	}
	return healthy
}

// findingsWait is how long a silent node can delay each of the two rounds of AllFindings.
const findingsWait = 500 * time.Millisecond

// AllFindings asks every broker for the texts of its findings, also one that is fenced, since it may only be waiting for its disk.
// A fenced broker that does not answer is asked through the others, since it may only have lost its link to this one.
func (m *Monitor) AllFindings() map[int32][]string {
	var ids []int32
	image := m.o.Image()
	for _, b := range image.Brokers() {
		ids = append(ids, b.NodeID)
	}
	all := m.findingsOf(m.ctx, findingsWait, ids)
	var silent, answering []int32
	for _, b := range image.Brokers() {
		if _, answered := all[b.NodeID]; answered && b.NodeID != m.o.NodeID {
			answering = append(answering, b.NodeID)
		} else if !answered && b.Fenced && !b.Stopped {
			silent = append(silent, b.NodeID)
		}
	}
	if silent == nil {
		return all
	}
	for _, heard := range askEach(m.ctx, findingsWait, answering, func(ctx context.Context, id int32) (map[int32][]string, error) {
		return hearsayQuery.Ask(ctx, m.o.RPC, id, silent)
	}) {
		maps.Copy(all, heard)
	}
	return all
}

func (m *Monitor) answerHearsay(ctx context.Context, ids []int32) (map[int32][]string, error) {
	return m.findingsOf(ctx, findingsWait/2, ids), nil
}

// findingsOf returns an entry for each of the nodes that answers in time.
func (m *Monitor) findingsOf(ctx context.Context, timeout time.Duration, ids []int32) map[int32][]string {
	type answer struct {
		id    int32
		texts []string
	}
	all := map[int32][]string{}
	for _, a := range askEach(ctx, timeout, ids, func(ctx context.Context, id int32) (answer, error) {
		if id == m.o.NodeID {
			return answer{id, m.Report().Texts()}, nil
		}
		texts, err := findingsQuery.Ask(ctx, m.o.RPC, id, struct{}{})
		return answer{id, texts}, err
	}) {
		all[a.id] = a.texts
	}
	return all
}

// Clock is the result of one exchange of times with a peer.
type Clock struct {
	NodeID    int32
	Ahead     time.Duration // how far this node's clock is ahead of the peer's
	RoundTrip time.Duration
}

func (m *Monitor) compareClocks() {
	for pause := time.Second; sleep.For(m.ctx, pause); pause = clocksEvery {
		clocks := askEach(m.ctx, verdict.SkewMax/2, m.neighbours(), func(ctx context.Context, id int32) (Clock, error) {
			sent := time.Now()
			theirs, err := pingQuery.Ask(ctx, m.o.RPC, id, "")
			roundTrip := time.Since(sent)
			return Clock{id, sent.Add(roundTrip / 2).Sub(theirs), roundTrip}, err
		})
		m.mu.Lock()
		m.clocks = clocks
		m.mu.Unlock()
	}
}
