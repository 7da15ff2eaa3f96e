package cluster

import (
	"encoding/binary"

	"millrace/engine/model"
	"millrace/engine/tierformat"
)

// The bits of an encoded Tier's last byte.
const (
	tierBehind = 1 << iota
	tierCatchingUp
)

// appendTier encodes a partition's state in the object store, for CommitTier and for snapshots.
func appendTier(dst []byte, t Tier) []byte {
	for _, v := range [...]int64{
		t.Revision,
		t.Start,
		t.End,
		t.Sequence,
		t.Head.Sequence,
		int64(t.Head.LeaderEpoch),
		t.Head.Base,
		int64(t.Head.Random),
		t.Head.Size,
		t.Head.FooterSize,
		int64(t.LastEpoch),
		t.Bytes,
		t.ObjectBytes,
		t.OldestTime,
		t.NewestTime,
		t.MaxTimestamp,
		t.Evicted,
		t.EvictedTimestamp,
	} {
		dst = binary.AppendVarint(dst, v)
	}

	var flags byte
	if t.Behind {
		flags |= tierBehind
	}
	if t.CatchingUp {
		flags |= tierCatchingUp
	}
	return append(dst, flags)
}

// tier reads what appendTier wrote.
func (r *reader) tier() Tier {
	t := Tier{
		Revision: r.Varint(),
		Start:    r.Varint(),
		End:      r.Varint(),
		Sequence: r.Varint(),
		Head: tierformat.Ref{
			ID: tierformat.ID{
				Sequence:    r.Varint(),
				LeaderEpoch: r.Int32(),
				Base:        r.Varint(),
				Random:      uint64(r.Varint()),
			},
			Size:       r.Varint(),
			FooterSize: r.Varint(),
		},
		LastEpoch:        r.Int32(),
		Bytes:            r.Varint(),
		ObjectBytes:      r.Varint(),
		OldestTime:       r.Varint(),
		NewestTime:       r.Varint(),
		MaxTimestamp:     r.Varint(),
		Evicted:          r.Varint(),
		EvictedTimestamp: r.Varint(),
	}

	flags := r.Byte()
	t.Behind = flags&tierBehind != 0
	t.CatchingUp = flags&tierCatchingUp != 0
	return t
}

func appendTiers(dst []byte, i *Image) []byte {
	dst = binary.AppendUvarint(dst, uint64(treeOf(i.tiers).Len()))
	treeOf(i.tiers).Root().Walk(func(key []byte, t Tier) (stop bool) {
		partition := binary.BigEndian.Uint32(key[topicIDBytes:])
		dst = appendShard(dst, model.ShardID{Topic: model.TopicID(key), Partition: int32(partition)})
		dst = appendTier(dst, t)
		return false
	})

	return appendList(dst, i.deletedTiers, func(dst []byte, id model.TopicID) []byte { return append(dst, id[:]...) })
}

func (r *reader) tiers(t *transaction) {
	for range r.Count(shardBytesMin) {
		id := r.shard()
		t.putTier(id, r.tier())
	}
	t.next.deletedTiers = readList(r, len(model.TopicID{}), func() model.TopicID { return r.ID() })
}
