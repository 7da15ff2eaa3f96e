package tier

import (
	"context"
	"fmt"

	"millrace/engine/copies"
	"millrace/engine/model"
	"millrace/meta/config"
)

// The files of a log that was set aside are deleted only once other copies are shown to hold its records. Package repair asks a
// copies.Verifier of each replica for that, and the code here adds the object store's copy.

// WithEvicted extends a replica's verifier by the records that it has evicted, which it would report as deleted. They count only if
// the store has them. If the space is needed urgently, receipts stand in for a store that is down.
func (s *Service) WithEvicted(ctx context.Context, id model.ShardID, replica copies.Verifier, urgent bool) copies.Verifier {
	return func(from, end int64) (copies.Verification, error) {
		v, err := replica(from, end)
		if topic := s.image().TopicByID(id.Topic); err != nil || v.LogStart == 0 || topic == nil || !config.Tiered(topic.Configs) {
			return v, err
		}
		// The tier must be no older than the replica's answer.
		if err := s.o.CatchUp(ctx); err != nil {
			return v, fmt.Errorf("no majority of the voters confirms the cluster state: %w", err)
		}
		l := logView{id: id, tier: s.image().Tier(id)}
		stored, err := s.evictedCopy(ctx, l, max(from, l.tier.Start), min(end, v.LogStart, l.tier.End), urgent)
		if err != nil {
			return v, fmt.Errorf("the object store cannot be read: %w", err)
		}

		// Offsets below LogStart count as deleted and need no copy, so it must be the start of the whole log, not of the replica's local
		// one.
		stored.LogStart = l.tier.LogStart(v.LogStart)
		for _, r := range v.Intact {
			stored.Add(r)
		}
		v.Verified = stored //rule: a moved log outlasts the eviction of its records
		return v, nil
	}
}

// evictedCopy returns what the store has intact of the offsets [from, end), up to the first bad object. While the store is down it fails,
// unless urgent is set, receipts cover the whole range, and nothing suggests that the store was emptied. Missing receipts are first asked
// of the leader, which spares a read of their objects. This node may no longer have a replica, and then starts with none.
func (s *Service) evictedCopy(ctx context.Context, l logView, from, end int64, urgent bool) (copies.Verified, error) {
	if from >= end {
		return copies.Verified{}, nil
	}
	receipts := new(receiptList)
	s.locked(func() {
		if p := s.partitions[l.id]; p != nil {
			receipts = &p.receipts
		}
	})
	if reach := receipts.load().Reach(from, end); reach < end {
		s.refreshReceipts(ctx, l.id, receipts, reach, end)
	}

	down := s.outage()
	if down == nil {
		down = s.probe(ctx, l.id, l.tier.Head)
	}
	if down == nil {
		stored, err := s.verify(ctx, l, receipts, from, end)
		if asBadObject(err) != nil {
			return stored, nil
		}
		return stored, err
	}

	s.locked(func() { s.suspectOutageLocked(l) })
	some := receipts.load().Covering(from, end)
	if !urgent || s.storeState().MaybeEmptied || some.Reach(from, end) < end {
		return copies.Verified{}, down
	}
	return attested(l, some, end), nil
}
