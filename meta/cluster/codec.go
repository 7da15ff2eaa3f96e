package cluster

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/internal/fields"
)

// In encoded commands, results and snapshots, integers are varints, strings and lists are prefixed with their length, and maps
// are written in key order.

func appendInts(dst []byte, list []int32) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, v := range list {
		dst = binary.AppendVarint(dst, int64(v))
	}
	return dst
}

func appendMap(dst []byte, m map[string]string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(m)))
	for _, k := range sortedKeys(m) {
		dst = fields.AppendText(dst, k)
		dst = fields.AppendText(dst, m[k])
	}
	return dst
}

func appendTime(dst []byte, t time.Time) []byte {
	return binary.AppendVarint(dst, t.UnixMilli())
}

func appendOutcome(dst []byte, o Outcome) []byte {
	dst = append(dst, byte(o.Code))
	if o.Code == OK {
		return dst
	}
	return fields.AppendText(dst, o.Message)
}

// reader reads what the append functions wrote. Go evaluates the calls in a struct literal from top to bottom, so a literal that
// is filled from a reader must list its fields in the order of the format.
type reader struct{ fields.Reader }

func (r *reader) ints() []int32 {
	n := r.Count(1)
	if n == 0 {
		return nil
	}
	list := make([]int32, n)
	for i := range list {
		list[i] = r.Int32()
	}
	return list
}

// intsLike reads a list. If it equals likely, it returns likely itself, so that the two share memory.
func (r *reader) intsLike(likely []int32) []int32 {
	encoded := appendInts(make([]byte, 0, 32), likely)
	if bytes.HasPrefix(r.Rest(), encoded) {
		r.Take(len(encoded))
		return likely
	}
	return r.ints()
}

// strings reads what appendMap wrote. An empty map is read as nil.
func (r *reader) strings() map[string]string {
	n := r.Count(2)
	if n == 0 {
		return nil
	}
	m := make(map[string]string, n)
	for range n {
		k := r.Text()
		m[k] = r.Text()
	}
	return m
}

func (r *reader) time() time.Time { return time.UnixMilli(r.Varint()).UTC() }

func (r *reader) outcome() Outcome {
	o := Outcome{Code: Code(r.Byte())}
	if o.Code != OK {
		o.Message = r.Text()
	}
	return o
}

func appendList[T any](dst []byte, list []T, appendOne func([]byte, T) []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(list)))
	for _, v := range list {
		dst = appendOne(dst, v)
	}
	return dst
}

// readList reads what appendList wrote. elementBytes is a lower bound of an element's encoded size, by which a corrupt count is refused.
func readList[T any](r *reader, elementBytes int, readOne func() T) (list []T) {
	for range r.Count(elementBytes) {
		list = append(list, readOne())
	}
	return list
}

const shardBytesMin = len(model.TopicID{}) + 1

func appendShard(dst []byte, id model.ShardID) []byte {
	dst = append(dst, id.Topic[:]...)
	return binary.AppendVarint(dst, int64(id.Partition))
}

func (r *reader) shard() model.ShardID {
	return model.ShardID{
		Topic:     r.ID(),
		Partition: r.Int32(),
	}
}

const topicIDBytes = len(model.TopicID{})

func (r *reader) texts() []string { return readList(r, 1, r.Text) }

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	return slices.Sorted(maps.Keys(m))
}
