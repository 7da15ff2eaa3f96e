package group

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// SharePartition is the state of one partition of a share group that is stored in Raft. The partition's leader tracks which
// records have been delivered.
type SharePartition struct {
	// StateEpoch is higher than that of any earlier entry of the store. Delivery state of another epoch is void.
	StateEpoch int64
	// Start is where delivery begins without delivery state: the first start offset, or the last checkpoint. If it is -1, the
	// leader resolves it from share.auto.offset.reset and Since.
	Start int64
	// Since is when the entry was made, in Unix milliseconds.
	Since int64
	// Altered says that an operator chose Start, which may then be beyond the log end.
	Altered bool
}

// ShareEntry is a SharePartition with its topic and partition.
type ShareEntry struct {
	Topic     model.TopicID
	Partition int32
	SharePartition
}

// SharePartition returns the entry of a partition that a share group was assigned, or whose offset was set.
func (s *Store) SharePartition(group string, topic model.TopicID, partition int32) (SharePartition, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groupLocked(group); g != nil {
		p, ok := g.shares[model.ShardID{Topic: topic, Partition: partition}]
		return p, ok
	}
	return SharePartition{}, false
}

// SharePartitions returns the entries of a share group, by topic id and partition.
func (s *Store) SharePartitions(group string) []ShareEntry {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if g := s.groupLocked(group); g != nil {
		return g.shareEntries()
	}
	return nil
}

// IsShareGroup reports whether an id is that of a share group.
func (s *Store) IsShareGroup(group string) bool {
	kind, _ := s.epoch(group)
	return kind == kindShare
}

// OnShareChange registers f to be called after a SharePartition is replaced or removed. f runs on the goroutine that applies
// the Raft log; it may read the store but must not block.
func (s *Store) OnShareChange(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onShareChange = append(s.onShareChange, f)
}

// unlockAndTell unlocks the store after a change, publishes its size, and calls the OnShareChange listeners if share entries changed.
func (s *Store) unlockAndTell() {
	changed, listeners := s.sharesChanged, s.onShareChange
	s.sharesChanged = false
	s.publishBytesLocked()
	s.mu.Unlock()
	if changed {
		for _, f := range listeners {
			f()
		}
	}
}

func (g *stored) shareEntries() []ShareEntry {
	list := make([]ShareEntry, 0, len(g.shares))
	for id, p := range g.shares {
		list = append(list, ShareEntry{id.Topic, id.Partition, p})
	}
	slices.SortFunc(list, func(a, b ShareEntry) int {
		return cmp.Or(bytes.Compare(a.Topic[:], b.Topic[:]), cmp.Compare(a.Partition, b.Partition))
	})
	return list
}

// putShareLocked creates an entry. An existing entry is replaced only by an operator's change.
func (s *Store) putShareLocked(g *stored, c *Change) {
	id := model.ShardID{Topic: c.Topic, Partition: c.Partition}
	_, had := g.shares[id]
	if had && !c.Share.Altered {
		return
	}
	s.stateEpoch++
	p := c.Share
	p.StateEpoch = s.stateEpoch
	s.setShareLocked(g, id, p)
	s.sharesChanged = s.sharesChanged || had
}

func (s *Store) setShareLocked(g *stored, id model.ShardID, p SharePartition) {
	if g.shares == nil {
		g.shares = map[model.ShardID]SharePartition{}
	}
	had := len(g.shares)
	g.shares[id] = p
	s.shareTopics.add(id.Topic, len(g.shares)-had)
	s.usage.kept += shareBytes * (len(g.shares) - had)
}

// ShareCheckpoint returns the change that records a share-partition's start offset, which any node may propose. It has no effect
// once the state epoch has ended.
func ShareCheckpoint(group string, id model.ShardID, stateEpoch, start int64) Change {
	return Change{
		kind: kindShareCheckpoint, Group: group, Topic: id.Topic, Partition: id.Partition,
		Share: SharePartition{StateEpoch: stateEpoch, Start: start},
	}
}

func (g *stored) checkpointShare(c *Change) {
	id := model.ShardID{Topic: c.Topic, Partition: c.Partition}
	if p, ok := g.shares[id]; ok && p.StateEpoch == c.Share.StateEpoch {
		p.Start, p.Altered = c.Share.Start, false
		g.shares[id] = p
	}
}

func (s *Store) dropSharesLocked(g *stored, topics func(model.TopicID) bool) {
	for id := range g.shares {
		if topics(id.Topic) {
			delete(g.shares, id)
			s.shareTopics.add(id.Topic, -1)
			s.usage.kept -= shareBytes
			s.sharesChanged = true
		}
	}
	if len(g.shares) == 0 {
		g.shares = nil
	}
}

// appendShare appends an entry without its state epoch, which the store assigns.
func appendShare(dst []byte, e ShareEntry) []byte {
	dst = binary.AppendVarint(append(dst, e.Topic[:]...), int64(e.Partition))
	return fields.AppendBool(binary.AppendVarint(binary.AppendVarint(dst, e.Start), e.Since), e.Altered)
}

func (r *reader) share() ShareEntry {
	return ShareEntry{r.ID(), r.Int32(), SharePartition{Start: r.Varint(), Since: r.Varint(), Altered: r.Bool()}}
}

func appendShares(dst []byte, g *stored) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(g.shares)))
	for _, e := range g.shareEntries() {
		dst = binary.AppendVarint(appendShare(dst, e), e.StateEpoch)
	}
	return dst
}

func (r *reader) shares(s *Store, g *stored) {
	for range r.Count(len(model.TopicID{}) + 5) {
		e := r.share()
		e.StateEpoch = r.Varint()
		s.setShareLocked(g, model.ShardID{Topic: e.Topic, Partition: e.Partition}, e.SharePartition)
	}
}
