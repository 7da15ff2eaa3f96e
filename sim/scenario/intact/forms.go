package intact

import (
	"fmt"
	"strings"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/packed"
)

// formless returns a header without what differs between the copies of an append: its form, and the delete horizon, which each replica
// sets by its own clock in the place of TransactionStarted.
func formless(h model.AppendHeader) model.AppendHeader {
	h.Length, h.BlockCount = 0, 0
	h.BodyCodec, h.BodyCRC, h.ContentLength = model.CodecNone, 0, 0
	if h.Flags&model.FlagLogAppendTime != 0 { // Only the packed form keeps the base of the producer's times.
		h.BaseTimestamp = h.MaxTimestamp
	}
	h.Flags &^= model.FlagDeleteHorizon
	h.DeleteHorizon, h.TransactionStarted = 0, 0
	return h
}

// is reports whether two appends have the same header, in any form.
func (a Append) is(other Append) bool { return formless(a.Header) == formless(other.Header) }

// Mix says between which copies of a shard some append differs in its form.
type Mix struct {
	Replicas bool
	Store    bool // and a replica
}

// Mix looks at the copies of a shard that are in service.
func (c *Census) Mix(id model.ShardID) (m Mix) {
	c.eachMixed(id, func(_, _ Append, inStore bool) {
		m.Store = m.Store || inStore
		m.Replicas = m.Replicas || !inStore
	})
	return m
}

// eachMixed visits the appends of which a replica has one form, and another replica or the store the other. In a compacted log the two may
// have other records left.
func (c *Census) eachMixed(id model.ShardID, visit func(a, b Append, inStore bool)) {
	type form struct {
		appendID
		packed bool
	}
	local := map[form]Append{}
	meet := func(a Append, inStore bool) {
		if other, ok := local[form{identify(a), !a.Header.Packed()}]; ok && a.Header.RecordCount > 0 && other.Header.RecordCount > 0 {
			visit(other, a, inStore)
		}
	}

	for _, dir := range c.Dirs() {
		for _, a := range c.inReplica(dir, id) {
			meet(a, false)
			local[form{identify(a), a.Header.Packed()}] = a
		}
	}
	for _, a := range c.InStore(id) {
		meet(a, true)
	}
}

// CompareForms returns an error if a packed append and its unpacked copy differ in more than their form, and else how many it has compared.
// It reads the records of both, so it does not rely on the code that has unpacked them.
func (c *Census) CompareForms() (compared int, err error) {
	whole := func(a Append) bool { return int64(a.Header.RecordCount) == a.End-a.Base }
	reading := Census{Reader: Reader{keepsBytes: true}, Dirs: c.Dirs, Store: c.Store}
	for _, id := range c.shards() {
		reading.eachMixed(id, func(a, b Append, _ bool) {
			if err != nil || !whole(a) || !whole(b) {
				return
			}
			compared++
			if one, other := a.describe(), b.describe(); one != other {
				err = fmt.Errorf("forms differ: offsets %d to %d of %s are\n%.600s\nand\n%.600s", a.Base, a.End-1, id, one, other)
			}
		})
	}
	return compared, err
}

// describe returns all that a reader can learn from an append.
func (a Append) describe() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%+v", formless(a.Header))

	var r packed.Reader
	defer r.Close()
	for r.Reset(packed.Whole(&a.Header, a.stored)); r.Next(); {
		fmt.Fprintf(&text, "\n%d at %d:", r.Record.Offset, r.Timestamp())
		for _, field := range [][]byte{r.Record.Key, r.Record.Value} {
			fmt.Fprintf(&text, " %t %x", field != nil, field)
		}
		fmt.Fprintf(&text, " %x", r.Record.Headers)
	}
	fmt.Fprintf(&text, "\n%v", r.Err())
	return text.String()
}

// shards lists those of which any directory has a replica.
func (c *Census) shards() (all []model.ShardID) {
	seen := map[model.ShardID]bool{}
	for _, dir := range c.Dirs() {
		for _, name := range dir.Disk.Names(dir.Path) {
			if id, ok := ondisk.ParseShardName(name); ok && !seen[id] {
				seen[id] = true
				all = append(all, id)
			}
		}
	}
	return all
}
