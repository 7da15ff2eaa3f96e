package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/engine/patch"
	"millrace/meta/cluster"
	"millrace/node/rpc"
)

// offerQuery asks a broker for its copy of damaged records.
const offerQuery rpc.Query[offerRequest, patch.Offer] = "offer"

type offerRequest struct {
	Topic     model.TopicID `json:"topic"`
	Partition int32         `json:"partition"`
	patch.Request
}

func (m *Service) answer(_ context.Context, r offerRequest) (patch.Offer, error) {
	id := model.ShardID{Topic: r.Topic, Partition: r.Partition}
	shard := m.o.Shard(id)
	if _, p := m.o.Image().Partition(id); shard == nil && p != nil && !slices.Contains(p.Replicas, m.o.NodeID) {
		if m.o.Retiring() > 0 {
			return patch.Offer{}, fmt.Errorf("broker %d is setting reassigned replicas aside", m.o.NodeID)
		}
		return m.offerSetAside(id, r.Request)
	} else if shard == nil || shard.Store().Offline() {
		return patch.Offer{}, fmt.Errorf("broker %d cannot read its replica of %s", m.o.NodeID, id)
	}
	o, err := shard.Offer(r.Request)
	if err != nil || o.Next > r.From || r.From >= r.End {
		return o, err
	}
	if cut := shard.OfferCutTails(r.Request); cut.Next > r.From {
		return cut, nil
	}
	old, err := m.offerSetAside(id, r.Request)
	return better(o, old, r.From), err
}

// offerSetAside offers what the logs that are set aside on this broker have of a partition.
func (m *Service) offerSetAside(id model.ShardID, r patch.Request) (best patch.Offer, failure error) {
	for _, store := range m.o.Stores {
		for _, l := range slices.Backward(store.SetAside().Logs()) {
			if l.ID != id || l.Foreign() {
				continue
			}
			o, err := store.SetAside().Offer(id, l.Dir, r)
			if err == nil && o.Next > r.From {
				return o, nil
			}
			best, failure = better(best, o, r.From), errors.Join(failure, err)
		}
	}
	return best, failure
}

// better returns b if it has appends, and otherwise the one that resumes first.
func better(a, b patch.Offer, from int64) patch.Offer {
	unreadable := a.Unreadable || b.Unreadable
	if b.Next > from || b.Resume > from && (a.Resume <= from || b.Resume < a.Resume) {
		a = b
	}
	a.Unreadable = unreadable
	return a
}

// search is one attempt's donors, and what came of asking them.
type search struct {
	donors  []engine.Donor
	absent  int     // brokers that are down
	failed  []int32 // brokers that run, and gave no answer
	offered []int32 // brokers that offered appends
	err     error   // the last failure of any donor
}

// newSearch lists the donors of a shard, the most trustworthy first. silent holds the brokers that have failed in this round. They
// are not waited for again.
func (m *Service) newSearch(shard *engine.Shard, image *cluster.Image, p *cluster.Partition, silent map[int32]error) *search {
	s, id := new(search), shard.ID()
	asked := []int32{m.o.NodeID, cluster.NoLeader}
	ask := func(peer int32) {
		if !slices.Contains(asked, peer) {
			asked = append(asked, peer)
			s.add(m.ctx, m.peerDonor(s, image, peer, id, silent))
		}
	}
	for _, peer := range slices.Concat([]int32{p.Leader}, p.ISR, p.Replicas) {
		ask(peer)
	}
	s.add(m.ctx, func(r patch.Request) (patch.Offer, error) { return m.offerSetAside(id, r) })
	s.add(m.ctx, func(r patch.Request) (patch.Offer, error) { return m.o.Archive(m.ctx, shard, r) })
	for _, b := range image.Brokers() { // The cluster state does not remember who had a replica before.
		ask(b.NodeID)
	}
	return s
}

// peerDonor asks another broker, and notes in s what comes of it.
func (m *Service) peerDonor(s *search, image *cluster.Image, peer int32, id model.ShardID, silent map[int32]error) engine.Donor {
	if !image.Live(peer) {
		s.absent++
		return func(patch.Request) (patch.Offer, error) { return patch.Offer{}, fmt.Errorf("broker %d is down", peer) }
	}
	return func(r patch.Request) (o patch.Offer, err error) {
		if err = silent[peer]; err == nil {
			o, err = offerQuery.Ask(m.ctx, m.o.RPC, peer, offerRequest{id.Topic, id.Partition, r})
		}
		if errors.Is(err, context.DeadlineExceeded) {
			silent[peer] = err
		}
		if err != nil && !slices.Contains(s.failed, peer) {
			s.failed = append(s.failed, peer)
		} else if o.Next > r.From && !slices.Contains(s.offered, peer) {
			s.offered = append(s.offered, peer)
		}
		return o, err
	}
}

func (s *search) add(ctx context.Context, donor engine.Donor) {
	s.donors = append(s.donors, func(r patch.Request) (patch.Offer, error) {
		if ctx.Err() != nil {
			return patch.Offer{}, engine.ErrClosed
		}
		o, err := donor(r)
		if err != nil {
			s.err = err
		}
		return o, err
	})
}

// complete reports whether every donor has answered.
func (s *search) complete() bool { return s.err == nil }
