package reconcile

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"

	"millrace/internal/fields"
)

var errOrder = errors.New("partitions out of order")

// Codec encodes and decodes assignments with keys of type K. The encoding is the number of keys, followed by each key in sorted
// order with its partition count and its partitions, ascending. Integers are varints.
type Codec[K comparable] struct {
	Compare     func(a, b K) int
	AppendKey   func(dst []byte, key K) []byte
	ReadKey     func(r *fields.Reader) K
	KeyBytesMin int
}

// AppendLists appends a target assignment, whose lists are ascending.
func (c Codec[K]) AppendLists(dst []byte, lists map[K][]int32) []byte {
	return c.append(dst, lists, nil)
}

// AppendProgress appends both epochs, the state, and the assigned and pending partitions, each followed by its epoch.
func (c Codec[K]) AppendProgress(dst []byte, p *Progress[K]) []byte {
	dst = binary.AppendVarint(dst, int64(p.Epoch))
	dst = binary.AppendVarint(dst, int64(p.PreviousEpoch))
	dst = c.append(append(dst, byte(p.State)), p.Assigned.Lists(), p.Assigned)
	return c.append(dst, p.Pending.Lists(), p.Pending)
}

func (c Codec[K]) append(dst []byte, lists map[K][]int32, epochs Owned[K]) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(lists)))
	for _, key := range slices.SortedFunc(maps.Keys(lists), c.Compare) {
		dst = binary.AppendUvarint(c.AppendKey(dst, key), uint64(len(lists[key])))
		for _, p := range lists[key] {
			dst = binary.AppendVarint(dst, int64(p))
			if epochs != nil {
				dst = binary.AppendVarint(dst, int64(epochs[key][p]))
			}
		}
	}
	return dst
}

// ReadLists reads what AppendLists wrote.
func (c Codec[K]) ReadLists(r *fields.Reader) map[K][]int32 { return c.read(r, nil) }

// ReadProgress reads what AppendProgress wrote.
func (c Codec[K]) ReadProgress(r *fields.Reader) Progress[K] {
	p := Progress[K]{
		Epoch: r.Int32(), PreviousEpoch: r.Int32(), State: min(State(r.Byte()), Unknown),
		Assigned: Owned[K]{}, Pending: Owned[K]{},
	}
	c.read(r, p.Assigned)
	c.read(r, p.Pending)
	return p
}

func (c Codec[K]) read(r *fields.Reader, epochs Owned[K]) map[K][]int32 {
	lists := map[K][]int32{}
	for range r.Count(c.KeyBytesMin + 1) {
		key := c.ReadKey(r)
		list := make([]int32, r.Count(1))
		for i := range list {
			list[i] = r.Int32()
			if list[i] < 0 || i > 0 && list[i] <= list[i-1] {
				r.Fail(errOrder)
			}
			if epochs != nil {
				epochs.Put(key, list[i], r.Int32())
			}
		}
		lists[key] = list
	}
	return lists
}
