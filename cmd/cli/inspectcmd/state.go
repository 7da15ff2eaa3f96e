package inspectcmd

import (
	"maps"
	"slices"

	"millrace/engine"
	"millrace/engine/inspect"
	"millrace/engine/model"
)

// addState makes the visitor replay each shard's appends and print the state derived from them.
func (i *inspection) addState(v *inspect.Visitor) {
	var replay *engine.StateReplay
	v.Shard = func(s *inspect.ShardInfo) error {
		replay = engine.NewStateReplay(s.ID, s.LogStart)
		return i.shard(s)
	}
	v.Segment = func(s *inspect.SegmentInfo) error {
		replay.Segment(s.BaseOffset)
		return i.segment(s)
	}
	v.Stored = func(h *model.AppendHeader, stored []byte) { replay.Append(h, stored) }
	v.ShardEnd = func(*inspect.ShardInfo) error { return i.state(replay.Describe()) }
}

func (i *inspection) state(kinds map[string][]string) error {
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for _, text := range kinds[kind] {
			object := struct {
				Type string `json:"type"`
				Kind string `json:"kind"`
				Text string `json:"text"`
			}{"state", kind, text}
			if err := i.print(object, "  %s: %s", kind, text); err != nil {
				return err
			}
		}
	}
	return nil
}
