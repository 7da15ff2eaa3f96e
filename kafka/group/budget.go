package group

import (
	"math/bits"

	"github.com/RaduBerinde/btreemap"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Options.BytesMax fills up in steps, so that the groups that exist keep room to commit and to rebalance. Only the coordinator
// applies it: every store takes whatever is replicated. A request that adds nothing is never refused.
const (
	newGroupsPercent  = 90
	newOffsetsPercent = 95
	// livePercent is what members and staged offsets may always use, even if offsets have overrun a budget that was lowered.
	livePercent = 10
	// reservePercent is what one coordinator grants beyond newOffsetsPercent to groups that have members. Their clients would
	// otherwise read a partition again and again, and most of them do not report a failed automatic commit.
	reservePercent = 10
)

// The coordinator's own memory for a loaded group and for a member, in bytes, beside Coordinator.metadataBytes.
const (
	loadedGroupBytes  = 1000
	loadedMemberBytes = 400
)

// evictionsMax limits the work that one request does to make room.
const evictionsMax = 256

// WayOut tells operators what to do about a full budget.
const WayOut = "delete unused groups, or restart with a lower offsets.retention.minutes, a higher millrace.groups.bytes.max or more memory"

// applicant is who asks for room.
type applicant struct {
	group  string
	client Client
}

// Bytes returns the memory of the groups in the store, with the coordinator's copy of managed groups. It does not block.
func (s *Store) Bytes() int64 {
	bytes := s.keptBytes.Load() + s.liveBytes.Load()
	if s.copied.Load() {
		bytes += s.copyBytes.Load()
	}
	return bytes
}

// The memory that the reader of a Watch needs for a group and for an offset, in bytes.
const (
	CopiedGroupBytes  = 180
	CopiedOffsetBytes = 14
)

// CountCopy says whether Bytes includes the memory for the reader of a Watch.
func (s *Store) CountCopy(counts bool) { s.copied.Store(counts) }

func (s *Store) publishBytesLocked() {
	s.keptBytes.Store(int64(s.usage.kept))
	s.liveBytes.Store(int64(s.usage.live))
	s.copyBytes.Store(int64(CopiedGroupBytes*s.groups.Len() + CopiedOffsetBytes*s.offsets))
}

// Bytes returns the memory that the coordinator needs beside Store.Bytes.
func (c *Coordinator) Bytes() int {
	return loadedGroupBytes*len(c.groups) + loadedMemberBytes*c.members + c.metadataBytes
}

// free returns how many bytes are left below so many percent of the budget.
func (c *Coordinator) free(percent int) int {
	return c.o.BytesMax/100*percent - int(c.store.Bytes()) - c.Bytes() - c.promised
}

// freeForLive returns how many bytes are left for members and staged offsets.
func (c *Coordinator) freeForLive() int {
	return max(c.free(100), c.o.BytesMax/100*livePercent-int(c.store.liveBytes.Load())-c.Bytes())
}

// makeRoom returns an error unless the budget has room for a growth, and for a group if the applicant's does not exist.
func (c *Coordinator) makeRoom(a applicant, growth usage) error {
	bytes := growth.kept + growth.live
	switch {
	case c.group(a.group) == nil:
		return c.makeRoomFor(a, "a new group", loadedGroupBytes+len(a.group)+bytes, func() int { return c.free(newGroupsPercent) })
	case growth.kept > 0 && c.drawsOnReserve(a.group, bytes):
	case growth.kept > 0:
		return c.makeRoomFor(a, "further offsets", bytes, func() int { return c.free(newOffsetsPercent) })
	case growth.live > 0:
		return c.makeRoomFor(a, "members or pending offsets", bytes, c.freeForLive)
	}
	return nil
}

// drawsOnReserve takes bytes from the reserve if the group needs them and may have them.
func (c *Coordinator) drawsOnReserve(id string, bytes int) bool {
	if c.free(newOffsetsPercent) >= bytes || c.group(id).summary().Members == 0 || c.reserveUsed+bytes > c.o.BytesMax/100*reservePercent {
		return false
	}
	c.reserveUsed += bytes
	return true
}

// makeRoomFor evicts groups that have neither members nor offsets, the longest unused first, until so many bytes are free. Far above
// the budget that would take too long, so it is enough to evict more than the request adds.
func (c *Coordinator) makeRoomFor(a applicant, what string, bytes int, free func() int) error {
	before := c.free(100)
	for tries := 0; free() < bytes; tries++ {
		if tries < evictionsMax && c.evictNext(a.group) {
			continue
		}
		if c.free(100)-before >= bytes {
			break
		}
		c.metrics.Refused++
		c.o.OverBudget(a.group, a.client, what)
		return refusalOf(kerr.GroupMaxSizeReached, "The broker's memory for groups has no room for "+what+": "+WayOut+".")
	}
	return nil
}

// evictNext deletes the next unused group, unless that is spared or in use again. It returns false if none is left.
func (c *Coordinator) evictNext(spared string) bool {
	id, key, bytes := c.store.nextUnused(c.lastEvicted)
	if key == 0 {
		return false
	}
	c.lastEvicted = key
	g := c.groups[id]
	if id == spared || c.isChanging(id) || c.isAside(id) || g != nil && !g.expendable(c) {
		return true
	}
	if g != nil {
		g.drop(c)
	}
	c.emit(&written{group: id}, Change{kind: kindDeleteGroup, Group: id})
	c.touch(id, -bytes)
	c.o.Evicted()
	return true
}

// nextUnused returns the first group of Store.unused whose key is above after, with its memory. The key is 0 if there is none.
func (s *Store) nextUnused(after uint32) (id string, key uint32, bytes int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key, id := range s.unused.Ascend(btreemap.GT(after), btreemap.Max[uint32]()) {
		return id, key, s.groupLocked(id).usage(id).kept
	}
	return "", 0, 0
}

// smallMemberBytes is the size up to which a member may grow freely. Its metadata varies from one rebalance to the next.
const smallMemberBytes = 4 << 10

// memberGrowth returns what a member adds that grows from had to size bytes. had is 0 for a new member.
func memberGrowth(had, size int) int {
	switch {
	case had == 0:
		return loadedMemberBytes + size
	case size <= smallMemberBytes:
		return 0
	}
	return max(size-had, 0)
}

// offsetGrowth returns what storing an offset with that metadata adds. Metadata that is short, or within the same power of two as
// before, counts as nothing, because its length varies from commit to commit.
func (c *Coordinator) offsetGrowth(group string, o *CommitOffset) int {
	old, ok := c.store.Offset(group, o.Topic, o.Partition)
	switch {
	case !ok:
		return offsetBytes + len(o.Metadata)
	case len(o.Metadata) <= shortMetadataMax || bits.Len(uint(len(o.Metadata))) <= bits.Len(uint(len(old.Metadata))):
		return 0
	}
	return len(o.Metadata) - len(old.Metadata)
}

// admitOffsets returns nil if the budget has room for all offsets of a commit. Otherwise it returns which ones to refuse.
func (c *Coordinator) admitOffsets(req *Commit) (refused []bool) {
	a, most := applicant{req.Group, req.Client}, 0
	for i := range req.Offsets {
		most += stagedBytes + len(req.Offsets[i].Metadata)
	}
	if most <= c.free(newOffsetsPercent) {
		if c.free(newGroupsPercent) > 0 {
			c.reserveUsed = 0
		}
		return nil
	}
	noneStaged := req.transactionalID != "" && c.makeRoom(a, usage{live: most}) != nil
	refused = make([]bool, len(req.Offsets))
	growth := 0
	for i := range req.Offsets {
		bytes := c.offsetGrowth(req.Group, &req.Offsets[i])
		refused[i], growth = noneStaged || bytes > 0, growth+bytes
	}
	if !noneStaged && c.makeRoom(a, usage{kept: growth}) == nil {
		return nil
	}
	return refused
}
