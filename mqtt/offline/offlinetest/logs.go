// Package offlinetest runs the rules of the offline queue on logs in memory, for their scenarios and for the simulation in
// package session. It stands in for package coordinator, and nothing in it happens unless a test calls for it.
package offlinetest

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"millrace/engine/model"
	"millrace/mqtt/session"
	"millrace/mqtt/stored"
)

// The partitions of the model.
var (
	Topic = model.ShardID{Topic: model.TopicID{1}} // The only partition with messages. It has a retention.
	Home  = model.ShardID{Topic: model.TopicID{2}} // The partition of mqtt.sessions.
)

// Logs is the committed data, which outlasts a coordinator. The zero value is empty.
type Logs struct {
	Messages []Message // The records of Topic by offset, including the deleted ones.
	Start    int64     // The log start offset of Topic. Raising it deletes records.

	records []record         // The records of Home by offset.
	latest  map[string]int64 // The offset of each key that is not deleted. Compaction is instantaneous.
	numbers uint64
}

// Message is a record of Topic.
type Message struct {
	Name string
	QoS  byte
}

type record struct {
	key   string
	value []byte
}

// End returns the high watermark of Topic.
func (l *Logs) End() int64 { return int64(len(l.Messages)) }

func (l *Logs) commit(key string, value []byte) (offset int64) {
	if l.latest == nil {
		l.latest = map[string]int64{}
	}
	offset = int64(len(l.records))
	l.records, l.latest[key] = append(l.records, record{key, value}), offset
	if value == nil {
		delete(l.latest, key)
	}
	return offset
}

// offsets returns the offsets of the records of Home that are neither replaced nor deleted, in order.
func (l *Logs) offsets() []int64 { return slices.Sorted(maps.Values(l.latest)) }

// Session returns a committed session.
func (l *Logs) Session(id string) (session.Record, bool) {
	offset, ok := l.latest[id]
	if !ok {
		return session.Record{}, false
	}
	return session.ParseRecord(l.records[offset].value)
}

// Original returns the offset in Topic of the message that a delivery refers to, directly or through a copy, and whether
// the record that it refers to still exists.
func (l *Logs) Original(d stored.Delivery) (offset int64, exists bool) {
	if d.Shard != Home {
		return d.Offset, d.Offset >= l.Start
	}
	r := l.records[d.Offset]
	_, exists = l.latest[r.key]
	return sourceOf(r.value), exists
}

// Copies returns the offsets of the committed copies that are not deleted: those that a committed session refers to, and
// the others. missing has the copies that a committed session refers to although they are deleted.
func (l *Logs) Copies() (used, unused, missing []int64) {
	offsets, wanted := l.offsets(), map[int64]bool{}
	for _, offset := range offsets {
		if r := l.records[offset]; !strings.HasPrefix(r.key, stored.InternalKey) {
			s, _ := session.ParseRecord(r.value)
			state, _ := stored.ParseState(s.Body)
			for _, d := range state.Deliveries {
				if d.Shard == Home {
					wanted[d.Offset] = true
				}
			}
		}
	}
	for _, offset := range offsets {
		if wanted[offset] {
			used = append(used, offset)
			delete(wanted, offset)
		} else if strings.HasPrefix(l.records[offset].key, stored.CopyKey) {
			unused = append(unused, offset)
		}
	}
	return used, unused, slices.Sorted(maps.Keys(wanted))
}

// A copy's value is only the offset of its original, so every copy has the same size.
func encodeCopy(source stored.Position, _ *model.Record) []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(source.Offset))
}

func sourceOf(value []byte) int64 { return int64(binary.BigEndian.Uint64(value)) }
