package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/engine/tierformat"
	"millrace/meta/config"
)

// The invariants of a partition's Tier:
//
//   - A commit needs the current leader epoch and revision, so neither a deposed leader nor a late retry overwrites a newer state.
//   - No commit lowers Start, End or Sequence. Switching tiering off clears the offsets, but raises the sequence.
//   - A deleted topic keeps a tombstone until its objects are gone, so that their removal survives a restart.

// sequenceLeap advances a partition's sequence past any upload that may be in progress.
const sequenceLeap = 1 << 20

// Tier describes the part of a partition that is in the object store. The zero value means that the store has none of it.
type Tier struct {
	Revision int64 // rises with each change
	// The store holds the offsets [Start, End). Start is the log start offset, unless the range is empty and the local log
	// begins higher.
	Start, End int64
	// Sequence never decreases. Objects numbered up to it that are not reachable from Head are garbage.
	Sequence  int64
	Head      tierformat.Ref // the newest object
	LastEpoch int32          // leader epoch of offset End-1

	// Aggregates over the objects, which save retention and lookups a read from the store. They are only upper bounds while
	// OldestTime is 0.
	Bytes, ObjectBytes     int64 // before and after compression
	OldestTime, NewestTime int64 // tierformat.Entry.Time of the first object, and the largest of all
	MaxTimestamp           int64

	// Replicas may have evicted the offsets below Evicted, none of which has a timestamp above EvictedTimestamp.
	Evicted, EvictedTimestamp int64
	// Behind means that the store may have newer objects than Head. The leader looks for them before it serves the partition.
	Behind bool
	// CatchingUp means that the leader's log may end below End, so only the tier knows which offsets have been assigned.
	CatchingUp bool
}

// Holds reports whether the store has any records.
func (t Tier) Holds() bool { return t.Start < t.End }

// HasEvicted reports whether some records may be only in the store.
func (t Tier) HasEvicted() bool { return t.Evicted > t.Start }

// LogStart returns the log start offset, given that of the local log.
func (t Tier) LogStart(local int64) int64 {
	if t.Holds() {
		return t.Start
	}
	return max(t.Start, local)
}

// tierKey returns a partition's key in Image.tiers. The topic ID comes first, so that a topic's tiers can be deleted by prefix.
func tierKey(id model.ShardID) (key [len(model.TopicID{}) + 4]byte) {
	n := copy(key[:], id.Topic[:])
	binary.BigEndian.PutUint32(key[n:], uint32(id.Partition))
	return key
}

// Tier returns the state of a partition in the object store. It does not allocate.
func (i *Image) Tier(id model.ShardID) Tier {
	key := tierKey(id)
	t, _ := treeOf(i.tiers).Get(key[:])
	return t
}

// WasTiered reports whether the store may have objects of a topic.
func (i *Image) WasTiered(topic *Topic) bool {
	// Switching tiering off gives every partition a revision.
	return config.Tiered(topic.Configs) || i.Tier(model.ShardID{Topic: topic.ID}).Revision > 0
}

// DeletedTiers returns the deleted topics whose objects may still be in the store. The slice must not be changed.
func (i *Image) DeletedTiers() []model.TopicID { return i.deletedTiers }

// MayHaveDeleted reports whether a topic is among the deleted ones, or so many were deleted that the state cannot tell.
func (i *Image) MayHaveDeleted(id model.TopicID) bool {
	return len(i.deleted) >= deletedTopicsMax || slices.Contains(i.deleted, id)
}

func (t *transaction) putTier(id model.ShardID, tier Tier) {
	key := tierKey(id)
	tiers, _, _ := treeOf(t.next.tiers).Insert(key[:], tier)
	t.next.tiers = wrapTree(tiers)
}

// editTiers changes the tier of each partition of a topic.
func (t *transaction) editTiers(topic *Topic, edit func(*Tier)) {
	for p := range topic.Partitions {
		id := model.ShardID{Topic: topic.ID, Partition: int32(p)}
		tier := t.next.Tier(id)
		edit(&tier)
		tier.Revision++
		t.putTier(id, tier)
	}
}

// alterTiering refuses config changes that would lose records in the store, and resets the tiers if tiering is turned off. configs
// are the topic's new configs, which the caller stores.
func (t *transaction) alterTiering(topic *Topic, configs map[string]string) Outcome {
	if t.next.Level < LevelTiering || !config.Tiered(topic.Configs) {
		return Outcome{}
	}

	switch {
	case !config.Tiered(configs) && !config.DeletesOnDisable(configs):
		return Outcome{ErrInvalidConfig, fmt.Sprintf(
			"switching %s off deletes the records in the object store: set %s=true to confirm that, "+
				"or keep them readable and stop uploads with %s=true",
			config.RemoteStorage, config.RemoteDeleteOnDisable, config.RemoteCopyDisable)}

	case !config.Tiered(configs):
		for p := range topic.Partitions {
			// Check the old configs, so that a download that is unblocked by accepting the loss can finish first.
			tier := t.next.Tier(model.ShardID{Topic: topic.ID, Partition: int32(p)})
			if (tier.Behind || tier.CatchingUp) && !config.AcceptsLoss(topic.Configs) {
				return Outcome{ErrInvalidConfig, fmt.Sprintf(
					"partition %d is still being restored from the object store, and without %s it would give offsets out again: "+
						"wait until it is served (`millrace cluster status` says what holds it up), "+
						"or first accept the loss with unclean.leader.election.enable=true", p, config.RemoteStorage)}
			}
		}
		t.editTiers(topic, func(tier *Tier) { *tier = Tier{Revision: tier.Revision, Sequence: tier.Sequence + sequenceLeap} })

	case config.Compacts(configs) && !config.Compacts(topic.Configs):
		for p := range topic.Partitions {
			if tier := t.next.Tier(model.ShardID{Topic: topic.ID, Partition: int32(p)}); tier.HasEvicted() {
				return Outcome{ErrInvalidConfig, fmt.Sprintf(
					"cleanup.policy cannot include compact, since partition %d has the offsets below %d only in the object store: "+
						"delete those records, or copy the topic to a compacted one", p, tier.Evicted)}
			}
		}
	}
	return Outcome{}
}

// removeTiers leaves a tombstone in place of a deleted topic's tiers.
func (t *transaction) removeTiers(topic *Topic) {
	if t.next.Level >= LevelTiering && t.next.WasTiered(topic) {
		tiers, _ := treeOf(t.next.tiers).DeletePrefix(topic.ID[:])
		t.next.tiers = wrapTree(tiers)
		t.next.deletedTiers = append(slices.Clip(t.next.deletedTiers), topic.ID)
	}
}

// markTiersBehind sets Behind on all tiered partitions. It is called when the latest changes to the state have been lost.
func (t *transaction) markTiersBehind() {
	for topic := range t.before.Topics {
		if t.next.Level >= LevelTiering && config.Tiered(topic.Configs) {
			t.editTiers(topic, func(tier *Tier) { tier.Behind = true })
		}
	}
}

// CommitTier replaces a partition's Tier. It is accepted only in the current leader epoch, and only if Tier.Revision equals the
// stored revision; a different revision yields ErrConflict.
type CommitTier struct {
	ID          model.ShardID
	LeaderEpoch int32
	Tier        Tier
}

// AppendCommand implements Command.
func (c CommitTier) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindCommitTier, commandVersion)
	dst = appendShard(dst, c.ID)
	dst = binary.AppendVarint(dst, int64(c.LeaderEpoch))
	return appendTier(dst, c.Tier)
}

func parseCommitTier(r *reader) CommitTier {
	return CommitTier{
		ID:          r.shard(),
		LeaderEpoch: r.Int32(),
		Tier:        r.tier(),
	}
}

func (c CommitTier) apply(t *transaction) []byte { return appendOutcomes(nil, []Outcome{c.run(t)}) }

// run stores c.Tier under the next revision, unless that would break one of the invariants above.
func (c CommitTier) run(t *transaction) Outcome {
	topic, p := t.next.Partition(c.ID)
	old, next := t.next.Tier(c.ID), c.Tier
	switch err := t.next.Require(LevelTiering, "tiered storage"); {
	case err != nil:
		return Outcome{ErrUnsupportedLevel, err.Error()}
	case p == nil:
		return Outcome{ErrUnknownTopicID, fmt.Sprintf("there is no partition %s", c.ID)}
	case p.LeaderEpoch != c.LeaderEpoch:
		return Outcome{ErrStaleBroker, fmt.Sprintf("leader epoch %d has ended", c.LeaderEpoch)}
	case !config.Tiered(topic.Configs):
		return Outcome{ErrInvalidConfig, fmt.Sprintf("topic %q is not tiered", topic.Name)}
	case next.Revision != old.Revision:
		return Outcome{ErrConflict, "the tier changed meanwhile"}
	case next.Start < old.Start || next.End < max(old.End, next.Start) || next.Sequence < max(old.Sequence, next.Head.Sequence):
		return Outcome{ErrInvalidRequest, fmt.Sprintf("offsets %d to %d with sequence %d cannot follow %d to %d with %d",
			next.Start, next.End, next.Sequence, old.Start, old.End, old.Sequence)}
	}

	next.Revision++
	t.putTier(c.ID, next)
	return Outcome{}
}

// CommitTier proposes the command. Unlike Operate, it also does so on a standalone broker.
func (c *Client) CommitTier(ctx context.Context, command CommitTier) (Outcome, error) {
	outcomes, err := c.outcomes(ctx, command)
	if err != nil {
		return Outcome{}, err
	}
	return outcomes[0], nil
}

// ForgetTier drops the tombstone of a deleted topic whose objects are gone.
type ForgetTier struct{ Topic model.TopicID }

// AppendCommand implements Command.
func (c ForgetTier) AppendCommand(dst []byte) []byte {
	dst = append(dst, kindForgetTier, commandVersion)
	return append(dst, c.Topic[:]...)
}

func parseForgetTier(r *reader) ForgetTier { return ForgetTier{Topic: r.ID()} }

func (c ForgetTier) apply(t *transaction) []byte {
	t.next.deletedTiers = slices.DeleteFunc(slices.Clone(t.next.deletedTiers), func(id model.TopicID) bool { return id == c.Topic })
	return appendOutcomes(nil, []Outcome{{}})
}

// ForgetTier proposes the command, which cannot be refused.
func (c *Client) ForgetTier(ctx context.Context, command ForgetTier) error {
	_, err := c.outcomes(ctx, command)
	return err
}
