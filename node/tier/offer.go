package tier

import (
	"context"

	"millrace/engine"
	"millrace/engine/patch"
)

// Offer returns what the store has at the requested offsets, to repair a local log with. It blocks. The offer reaches no further than the
// chunk that holds r.From, and is empty if that object is missing or damaged. Below the tier's start there is no offer either, and Resume
// names the first offset that is worth asking for.
func (s *Service) Offer(ctx context.Context, shard *engine.Shard, r patch.Request) (patch.Offer, error) {
	t := s.image().Tier(shard.ID())
	if !t.Holds() || r.From >= t.End {
		return patch.Offer{}, nil
	} else if r.From < t.Start {
		return patch.Offer{Resume: t.Start}, nil
	}
	ctx, cancel := s.withReadTimeout(ctx)
	defer cancel()
	appends, err := s.remoteAppend(ctx, shard, t, r.From)
	if missingOrDamaged(err) {
		return patch.Offer{}, nil
	} else if err != nil {
		return patch.Offer{}, err
	}
	return patch.OfferArchived(appends, shard.Identity(), r), nil
}
