package group

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sort"

	"millrace/engine/model"
)

// offsetList holds a group's committed offsets, sorted by topic id and partition. It is cut into pages, so that an insertion,
// and the first change after a View, cost the same in a group of any size.
type offsetList []offsetPage

const pageOffsetsMax = 128

type offsetPage struct {
	offsets []storedOffset // Never empty.
	version uint32         // See Store.version.
}

// storedOffset is a committed offset in 40 bytes.
type storedOffset struct {
	topic                  *storedTopic
	extra                  *offsetExtra // Nil without metadata and with the broker's retention.
	offset, committed      int64
	partition, leaderEpoch int32
}

// storedTopic is shared by all offsets of a topic.
type storedTopic struct {
	id      model.TopicID
	name    string
	offsets int // How many refer to it. Views do not read this.
}

// offsetExtra holds the fields that most offsets lack, or have in common with their neighbours. It never changes.
type offsetExtra struct {
	metadata string
	expires  int64
}

// shortMetadataMax is the length up to which offsets share equal metadata. Some clients commit their member id with each offset.
const shortMetadataMax = 128

func (o *storedOffset) value() Offset {
	v := Offset{Offset: o.offset, LeaderEpoch: o.leaderEpoch, Committed: o.committed, Expires: -1}
	if o.extra != nil {
		v.Metadata, v.Expires = o.extra.metadata, o.extra.expires
	}
	return v
}

func (o *storedOffset) compare(topic *model.TopicID, partition int32) int {
	return cmp.Or(bytes.Compare(o.topic.id[:], topic[:]), cmp.Compare(o.partition, partition))
}

// find returns where an offset is, or where it belongs.
func (l offsetList) find(topic model.TopicID, partition int32) (page, i int, found bool) {
	if len(l) == 0 {
		return 0, 0, false
	}
	page = sort.Search(len(l)-1, func(p int) bool { return l[p].offsets[len(l[p].offsets)-1].compare(&topic, partition) >= 0 })
	offsets := l[page].offsets
	i = sort.Search(len(offsets), func(i int) bool { return offsets[i].compare(&topic, partition) >= 0 })
	return page, i, i < len(offsets) && offsets[i].compare(&topic, partition) == 0
}

func (l offsetList) get(topic model.TopicID, partition int32) (Offset, bool) {
	if page, i, found := l.find(topic, partition); found {
		return l[page].offsets[i].value(), true
	}
	return Offset{}, false
}

// all yields the offsets in order. They are read-only.
func (l offsetList) all() iter.Seq[*storedOffset] {
	return func(yield func(*storedOffset) bool) {
		for _, p := range l {
			for i := range p.offsets {
				if !yield(&p.offsets[i]) {
					return
				}
			}
		}
	}
}

func (l offsetList) count() (n int) {
	for _, p := range l {
		n += len(p.offsets)
	}
	return n
}

// bytes returns the page's memory. An offsetExtra counts once for each run of offsets that share it.
func (p *offsetPage) bytes() int {
	n := pageBytes + cap(p.offsets)*offsetBytes
	var last *offsetExtra
	for i := range p.offsets {
		if extra := p.offsets[i].extra; extra != last && extra != nil {
			n, last = n+extraBytes+textBytes(extra.metadata), extra
		}
	}
	return n
}

// fitted returns a copy of offsets with room for so many more. Unlike append it does not double the capacity, which in most
// groups would never be used.
func fitted(offsets []storedOffset, more int) []storedOffset {
	return append(slices.Grow([]storedOffset(nil), len(offsets)+more), offsets...)
}

// editPageLocked lets edit change a page's offsets in place and return them.
func (s *Store) editPageLocked(p *offsetPage, edit func([]storedOffset) []storedOffset) {
	if len(p.offsets) > 0 {
		s.usage.kept -= p.bytes()
	}
	if p.version != s.version {
		p.offsets, p.version = fitted(p.offsets, 0), s.version
	}
	p.offsets = edit(p.offsets)
	if len(p.offsets) > 0 {
		s.usage.kept += p.bytes()
	}
}

// extraLocked returns the offsetExtra for o, which is old or the one made last if that is equal.
func (s *Store) extraLocked(o Offset, old *offsetExtra) *offsetExtra {
	switch wanted := (offsetExtra{o.Metadata, o.Expires}); {
	case wanted == offsetExtra{expires: -1}:
		return nil
	case old != nil && *old == wanted:
		return old
	case s.lastExtra == nil || *s.lastExtra != wanted || len(o.Metadata) > shortMetadataMax:
		s.lastExtra = new(wanted)
	}
	return s.lastExtra
}

func (s *Store) putOffsetLocked(g *stored, p Place, o Offset) {
	page, i, found := g.offsets.find(p.Topic, p.Partition)
	next := storedOffset{offset: o.Offset, committed: o.Committed, partition: p.Partition, leaderEpoch: o.LeaderEpoch}
	if !found {
		next.topic, next.extra = s.holdTopicLocked(p), s.extraLocked(o, nil)
		s.insertOffsetLocked(g, page, i, next)
		return
	}
	in := &g.offsets[page]
	old := &in.offsets[i]
	next.topic, next.extra = old.topic, s.extraLocked(o, old.extra)
	if in.version == s.version && next.extra == old.extra {
		*old = next
		return
	}
	s.editPageLocked(in, func(offsets []storedOffset) []storedOffset {
		offsets[i] = next
		return offsets
	})
}

func (s *Store) insertOffsetLocked(g *stored, page, i int, o storedOffset) {
	switch {
	case len(g.offsets) == 0:
		g.offsets = make(offsetList, 1)
	case i == pageOffsetsMax: // Offsets that come in order leave full pages.
		g.offsets, page, i = slices.Insert(g.offsets, page+1, offsetPage{}), page+1, 0
	case len(g.offsets[page].offsets) == pageOffsetsMax:
		const half = pageOffsetsMax / 2
		upper := g.offsets[page].offsets[half:]
		g.offsets = slices.Insert(g.offsets, page+1, offsetPage{})
		s.editPageLocked(&g.offsets[page+1], func([]storedOffset) []storedOffset { return fitted(upper, 0) })
		s.editPageLocked(&g.offsets[page], func(offsets []storedOffset) []storedOffset { return fitted(offsets[:half], 0) })
		if i > half {
			page, i = page+1, i-half
		}
	}
	s.editPageLocked(&g.offsets[page], func(offsets []storedOffset) []storedOffset {
		if len(offsets) == cap(offsets) {
			offsets = fitted(offsets, 1)
		}
		return slices.Insert(offsets, i, o)
	})
}

func (s *Store) dropOffsetLocked(g *stored, topic model.TopicID, partition int32) {
	page, i, found := g.offsets.find(topic, partition)
	if !found {
		return
	}
	s.editPageLocked(&g.offsets[page], func(offsets []storedOffset) []storedOffset {
		s.releaseTopicLocked(offsets[i].topic)
		offsets = slices.Delete(offsets, i, i+1)
		if len(offsets) <= cap(offsets)/2 {
			return fitted(offsets, 0)
		}
		return offsets
	})
	if len(g.offsets[page].offsets) == 0 {
		g.offsets = slices.Delete(g.offsets, page, page+1)
	}
	if len(g.offsets) == 0 {
		g.offsets = nil
	}
}

func (s *Store) dropOffsetsLocked(g *stored) {
	for o := range g.offsets.all() {
		s.releaseTopicLocked(o.topic)
	}
	for i := range g.offsets {
		s.usage.kept -= g.offsets[i].bytes()
	}
	g.offsets = nil
}

// holdTopicLocked counts a new offset and returns its topic.
func (s *Store) holdTopicLocked(p Place) *storedTopic {
	t := s.topics[p.Topic]
	if t == nil {
		t = &storedTopic{id: p.Topic, name: p.Name}
		s.topics[p.Topic] = t
		s.usage.kept += topicBytes + textBytes(t.name)
	}
	t.offsets++
	s.offsets++
	return t
}

func (s *Store) releaseTopicLocked(t *storedTopic) {
	t.offsets--
	s.offsets--
	if t.offsets == 0 {
		delete(s.topics, t.id)
		s.usage.kept -= topicBytes + textBytes(t.name)
	}
}
