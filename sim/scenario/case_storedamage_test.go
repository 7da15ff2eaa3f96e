//go:build sim

package scenario

import (
	"testing"
	"time"

	"millrace/engine"
	"millrace/engine/patch"
)

func TestStoreFindsAnOpenTransactionBehindDamageWhenItRebuildsItsIndex(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard()
		sh.fill(1, 1)
		sh.append(inTransaction(7, new(sh.Ticket())))
		sh.fill(1, 1, 1)
		time.Sleep(15 * time.Minute) // Damage in a younger segment would pass for a torn write.
		sh.fill(1)

		b.close()
		sh.damageHeader(1)
		b.Check(b.node.Disk().RemoveAll(b.options.Dir + "/index"))
		b.open()
		sh.reopen()
		b.sees("the stable offset and the end", "2 7", sh.State().LastStable, sh.State().LogEnd)
	})
}

// A follower would copy the placeholder, and so commit a record that nobody has.
func TestStoreRepairsWithNoPlaceholderAboveTheHighWatermark(t *testing.T) {
	onStore(t, func(b *bare) {
		sh := b.newShard(oneSegment)
		sh.Lead(1, 1)
		sh.fill(1)
		committed, err := sh.Offer(patch.Request{End: 2})
		b.Check(err)
		follower := func(r patch.Request) (patch.Offer, error) {
			if r.From > 0 {
				return patch.Offer{}, nil
			}
			return committed, nil
		}

		sh.fill(1)
		sh.damageHeader(1)
		sh.damageHeader(0)
		b.Check(sh.Reader().VerifyAll())
		b.wantError("the repair", sh.Repair(sh.Damage()[0], []engine.Donor{follower}), engine.ErrUncommittedDamage)

		sh.SetReplicatedEnd(2)
		b.wantError("the repair below the high watermark", sh.Repair(sh.Damage()[0], []engine.Donor{follower}), nil)
	})
}
