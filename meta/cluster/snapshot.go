package cluster

import (
	"encoding/binary"
	"fmt"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// The invariants of snapshots:
//
//   - Equal states have equal snapshots on all nodes, so maps are written in key order.
//   - A snapshot has only the sections of its feature level, so that every release that supports the level can read it.
//   - Every format that was ever written can still be read.

// snapshotVersion is the format of appendImage. Version 1 had no configs of groups, version 2 no deleted topics, version 3 no
// quotas. Version 4, which LevelAlone writes, ends before appendReplication; version 5, of a cluster at LevelCluster, after it. From
// version 6 on, the level selects the sections. Versions 7 and 8 differ only in that the releases below their levels call them
// unknown, not damaged.
const (
	snapshotVersion         = 8
	healingSnapshotVersion  = 7
	sectionsSnapshotVersion = 6
	clusterSnapshotVersion  = 5
	aloneSnapshotVersion    = 4
)

// appendImage writes a snapshot in the format of the image's feature level.
func appendImage(dst []byte, i *Image) []byte {
	if i.Level == LevelAlone {
		dst = append(dst, aloneSnapshotVersion)
		return appendState(dst, i)
	}

	dst = slices.Grow(dst, 16*i.partitionCount+64*i.TopicCount()) // typical of three replicas
	if i.Level == LevelCluster && i.clustered {
		dst = append(dst, clusterSnapshotVersion)
		dst = appendState(dst, i)
		return appendReplication(dst, i)
	}

	switch {
	case i.Level < LevelHealing:
		dst = append(dst, sectionsSnapshotVersion)
	case i.Level < LevelStandstills:
		dst = append(dst, healingSnapshotVersion)
	default:
		dst = append(dst, snapshotVersion)
	}
	dst = appendState(dst, i)
	dst = appendReplication(dst, i)
	dst = fields.AppendBool(dst, i.clustered)

	if i.Level >= LevelSecurity {
		dst = appendUsers(dst, i)
		dst = appendList(dst, i.acls, appendRule)
	}
	if i.Level >= LevelEnforced {
		dst = appendProtection(dst, i)
	}
	if i.Level >= LevelTiering {
		dst = appendTiers(dst, i)
		dst = appendStoreClaim(dst, i.Store)
	}
	if i.Level >= LevelMirror {
		dst = appendMirror(dst, i)
	}
	if i.Level >= LevelHealing {
		dst = appendHealing(dst, i)
	}
	if i.Level >= LevelStandstills {
		dst = appendStandstills(dst, i.Standstills)
	}
	return dst
}

// appendState writes the sections that snapshots have at every feature level.
func appendState(dst []byte, i *Image) []byte {
	dst = fields.AppendText(dst, i.ClusterID)
	dst = binary.AppendUvarint(dst, i.Version)
	dst = binary.AppendVarint(dst, i.nextProducerID)

	dst = binary.AppendUvarint(dst, uint64(len(i.brokers)))
	for _, b := range i.brokers {
		dst = appendBroker(dst, b)
	}

	dst = binary.AppendUvarint(dst, uint64(len(i.brokerConfigs)))
	for _, scope := range i.BrokerConfigScopes() {
		c := i.brokerConfigs[scope]
		dst = binary.AppendVarint(dst, int64(scope))
		dst = binary.AppendUvarint(dst, c.Version)
		dst = appendMap(dst, c.Configs)
	}

	dst = binary.AppendUvarint(dst, uint64(len(i.groupConfigs)))
	for _, group := range i.GroupsWithConfigs() {
		c := i.groupConfigs[group]
		dst = fields.AppendText(dst, group)
		dst = binary.AppendUvarint(dst, c.Version)
		dst = appendMap(dst, c.Configs)
	}

	dst = binary.AppendUvarint(dst, uint64(i.TopicCount()))
	i.Topics(func(t *Topic) bool {
		dst = appendTopic(dst, t)
		return true
	})

	dst = binary.AppendUvarint(dst, uint64(len(i.deleted)))
	for _, id := range i.deleted {
		dst = append(dst, id[:]...)
	}

	return appendQuotaTable(dst, i.quotas)
}

// parseImage decodes a snapshot of any known version into a new image. The reader keeps its first error, which End returns.
func parseImage(src []byte) (*Image, error) {
	r := &reader{fields.New(src)}
	version := r.Byte()
	if r.Err() == nil && (version < 1 || version > snapshotVersion) {
		return nil, fmt.Errorf("snapshot version %d is unknown (this program knows 1 to %d)", version, snapshotVersion)
	}

	t := newTransaction(emptyImage())
	t.next.ClusterID = r.Text()
	t.next.Version = r.Uvarint()
	t.next.nextProducerID = r.Varint()
	for range r.Count(minBrokerBytes) {
		t.next.brokers = append(t.next.brokers, r.broker())
	}
	r.brokerConfigs(&t.next)
	if version >= 2 {
		r.groupConfigs(&t.next)
	}

	for range r.Count(len(model.TopicID{}) + 5) {
		topic := r.topic(PartitionsMax - t.next.partitionCount)
		if r.Err() != nil {
			break
		}
		if t.topicByName(topic.Name) != nil {
			return nil, fmt.Errorf("topic %q appears twice in the snapshot", topic.Name)
		}
		t.put(topic)
	}

	if version >= 3 {
		t.next.deleted = make([]model.TopicID, r.Count(len(model.TopicID{})))
		for n := range t.next.deleted {
			t.next.deleted[n] = model.TopicID(r.ID())
		}
	}
	if version >= 4 {
		r.quotas(t)
	}
	if version >= 5 {
		r.replication(&t.next)
		if version == clusterSnapshotVersion {
			t.next.clustered = true
		} else {
			t.next.clustered = r.Bool()
		}
	}

	// The feature level, which r.replication has read, decides which sections follow.
	if t.next.Level >= LevelSecurity {
		r.users(t)
		r.acls(&t.next)
	}
	if t.next.Level >= LevelEnforced {
		r.protections(&t.next)
	}
	if t.next.Level >= LevelTiering {
		r.tiers(t)
		t.next.Store = r.storeClaim()
	}
	if t.next.Level >= LevelMirror {
		r.mirror(&t.next)
	}

	image := t.commit().Image // Only a committed image lists its topics.
	if image.Level >= LevelHealing {
		r.healing(image)
	}
	if image.Level >= LevelStandstills {
		image.Standstills = r.standstills()
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("snapshot is damaged: %w", err)
	}
	return image, nil
}

func (r *reader) brokerConfigs(i *Image) {
	n := r.Count(3)
	if n == 0 {
		return
	}

	i.brokerConfigs = make(map[int32]*ConfigResource, n)
	for range n {
		scope := r.Int32()
		i.brokerConfigs[scope] = r.configResource()
	}
}

func (r *reader) groupConfigs(i *Image) {
	n := r.Count(3)
	if n == 0 {
		return
	}

	i.groupConfigs = make(map[string]*ConfigResource, n)
	for range n {
		group := r.Text()
		i.groupConfigs[group] = r.configResource()
	}
}

func (r *reader) configResource() *ConfigResource {
	return &ConfigResource{
		Version: r.Uvarint(),
		Configs: r.strings(),
	}
}

// appendReplication writes the level, the state of the brokers, and the partitions in transition.
func appendReplication(dst []byte, i *Image) []byte {
	dst = append(dst, byte(i.Level))
	for _, b := range i.brokers {
		dst = appendTraits(dst, b.Traits)
		dst = append(dst, byte(b.LevelMax))
		dst = fields.AppendBool(dst, b.Fenced)
		dst = fields.AppendBool(dst, b.Stopped)
	}

	var ids []model.ShardID
	for topic := range i.Topics {
		for n := range topic.Partitions {
			if topic.Partitions[n].transition != nil {
				ids = append(ids, model.ShardID{Topic: topic.ID, Partition: int32(n)})
			}
		}
	}

	return appendList(dst, ids, func(dst []byte, id model.ShardID) []byte {
		_, p := i.Partition(id)
		t := p.transition
		dst = appendShard(dst, id)
		dst = appendInts(dst, t.elr)
		dst = appendInts(dst, t.lastKnown)
		dst = appendInts(dst, t.from)
		dst = appendInts(dst, t.to)
		dst = fields.AppendBool(dst, t.prefer)
		if i.Level >= LevelMoveRate && p.Reassigning() {
			dst = binary.AppendVarint(dst, t.rate)
			dst = fields.AppendBool(dst, t.automatic)
		}
		return dst
	})
}

// replication reads what appendReplication wrote into an image that has its brokers and topics and is not yet published.
func (r *reader) replication(i *Image) {
	i.Level = Level(r.Byte())
	if i.Level < LevelCluster {
		r.Fail(fmt.Errorf("feature level %d", i.Level))
	}

	for _, b := range i.brokers {
		b.Traits = r.traits()
		b.LevelMax = Level(r.Byte())
		b.Fenced = r.Bool()
		b.Stopped = r.Bool()
	}

	for range r.Count(shardBytesMin) {
		id := r.shard()
		_, p := i.Partition(id)
		if p == nil {
			r.Fail(fmt.Errorf("state of unknown partition %s", id))
			return
		}

		p.transition = &transition{
			elr:       r.ints(),
			lastKnown: r.ints(),
			from:      r.ints(),
			to:        r.ints(),
			prefer:    r.Bool(),
		}
		if i.Level >= LevelMoveRate && p.Reassigning() {
			p.transition.rate = r.Varint()
			p.transition.automatic = r.Bool()
		}
	}
}
