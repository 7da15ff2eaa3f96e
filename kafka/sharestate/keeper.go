package sharestate

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"millrace/engine"
	"millrace/engine/model"
	"millrace/internal/sleep"
	"millrace/node"
	"millrace/node/partition"
	"millrace/node/rpc"
	"millrace/node/tier"
)

const (
	loadReadBytes = 4 << 20
	loadRetry     = time.Second
)

// keeper holds the entries of one partition of the state topic in memory, on its leader.
type keeper struct {
	mu      sync.Mutex
	tenure  tenure            // The tenure for which entries is loaded or being loaded.
	entries map[string]*Entry // nil while loading
	records []byte
	value   []byte
}

// tenure identifies one period of leadership of a partition.
type tenure struct {
	shard *engine.Shard
	epoch int32
}

// write merges entries into the keeper and submits the results to the log. It sets Refused, and fills each seal with the stored
// entry. Unless it returns an error, s reports when the results are durable.
//
// The keeper runs ahead of the log. That is safe because nobody relies on an entry until an append of that entry has succeeded.
func (l *Log) write(p node.Partition, index int32, s *partition.Submission, entries []Entry) error {
	k := &l.keepers[index]
	k.mu.Lock()
	defer k.mu.Unlock()
	if !l.loadedLocked(k, p) {
		return rpc.ErrRetry
	}
	k.records = k.records[:0]
	now := time.Now().UnixMilli()
	for i := range entries {
		in := &entries[i]
		stored := k.entries[string(in.Key)]
		if stored == nil {
			stored = new(Entry)
			k.entries[string(in.Key)] = stored
		}
		in.Refused = !stored.merge(in)
		if !in.Refused && len(in.Window) == 0 {
			in.merge(stored)
		}
		k.value = stored.appendValue(k.value[:0])
		k.records = partition.AppendRecord(k.records, &model.Record{Key: in.Key, Value: k.value, TimestampDelta: now})
	}
	k.submitLocked(s)
	return nil
}

func (k *keeper) submitLocked(s *partition.Submission) {
	s.Submit(partition.AppendRequest{Shard: k.tenure.shard.ID(), Producer: partition.Producer{ID: -1}, Records: k.records}, k.tenure.epoch)
}

// loadedLocked reports whether the entries are loaded for p's leader epoch. If not, it starts loading them.
func (l *Log) loadedLocked(k *keeper, p node.Partition) bool {
	if t := (tenure{p.Shard, p.LeaderEpoch}); t != k.tenure {
		k.tenure, k.entries = t, nil
		l.spawn(func() { l.load(k, t) })
	}
	return k.entries != nil
}

func (l *Log) load(k *keeper, t tenure) {
	entries, err := l.scan(t)
	if err != nil && l.ctx.Err() == nil && t.shard.Leads() {
		if !errors.Is(err, node.ErrNotLeader) { // A lease may end before the shard hears of it.
			l.o.Logger.Error("share groups cannot load their state; if it is damaged permanently, delete the topic and reset their offsets",
				"topic", node.ShareStateTopic, "partition", t.shard.ID().Partition, "err", err)
		}
		sleep.For(l.ctx, loadRetry)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.tenure == t && k.entries == nil {
		k.entries = entries
		if err != nil {
			k.tenure = tenure{}
		}
	}
}

// scan reads the entries up to the log end rather than the high watermark, since the uncommitted tail will be committed.
// Nothing else appends meanwhile.
func (l *Log) scan(t tenure) (map[string]*Entry, error) {
	var reader partition.Reader
	v := &loader{entries: map[string]*Entry{}}
	for offset := int64(0); l.ctx.Err() == nil; {
		state := t.shard.State()
		offset = max(offset, state.LogStart)
		switch {
		case state.LeaderEpoch > t.epoch || !t.shard.Leads():
			return nil, node.ErrNotLeader
		case state.LeaderEpoch == t.epoch && offset >= t.shard.NextOffset():
			return v.entries, nil
		case offset >= state.LogEnd:
			sleep.For(l.ctx, time.Millisecond)
			continue
		}
		scan := partition.Scan{From: offset, To: state.LogEnd, BytesMax: loadReadBytes, Blocking: true}
		next, err := reader.Scan(tier.Log{Shard: t.shard}, scan, v)
		if err != nil {
			return nil, err
		} else if v.err != nil {
			return nil, fmt.Errorf("offset %d: %w", next-1, v.err)
		}
		offset = next
	}
	return nil, l.ctx.Err()
}

type loader struct {
	entries map[string]*Entry
	err     error
}

// Visit implements partition.Visitor.
func (v *loader) Visit(r *partition.Record) bool {
	e := v.entries[string(r.Key)]
	switch {
	case r.Append.Kind != model.KindData:
	case r.Value == nil:
		delete(v.entries, string(r.Key))
	case e == nil:
		e = new(Entry)
		v.entries[string(r.Key)] = e
		fallthrough
	default:
		v.err = e.parseValue(r.Value)
	}
	return v.err == nil
}
