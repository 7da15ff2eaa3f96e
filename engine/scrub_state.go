package engine

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
)

const (
	scrubStateVersion  = 1
	scrubStateBytesMax = 16 << 20
	scrubDamageMax     = 10_000
)

// scrubState is the content of ondisk.ScrubName. It is only a hint: without it a new pass begins, and finds all damage again.
// Times are in milliseconds.
type scrubState struct {
	Version int           `json:"version"`
	Since   int64         `json:"verified_since"` // when the last complete pass began, or else the first run
	Began   int64         `json:"began"`          // when the last pass began, or 0
	Passes  int64         `json:"passes"`
	Running bool          `json:"running"`
	Bytes   int64         `json:"bytes"` // verified by the last pass
	At      scrubPlace    `json:"at"`
	Damage  []savedDamage `json:"damage,omitempty"`
	Tables  []string      `json:"damaged_tables,omitempty"`
}

type scrubPlace struct {
	Shard  string `json:"shard"`
	Offset int64  `json:"offset"`
}

type savedDamage struct {
	scrubPlace
	End int64 `json:"end"`
}

func (c *scrubber) path() string { return filepath.Join(c.store.opts.Dir, ondisk.ScrubName) }

func (s *Store) readScrubState() (state scrubState, ok bool) {
	b, err := ondisk.ReadFile(s.fs, filepath.Join(s.opts.Dir, ondisk.ScrubName), scrubStateBytesMax)
	if err != nil {
		return state, false
	}
	err = json.Unmarshal(b, &state)
	return state, err == nil && state.Version == scrubStateVersion
}

// hadDamage reports whether the last run knew of damage in a shard. It blocks.
func (s *Store) hadDamage(id model.ShardID) bool {
	state, _ := s.readScrubState()
	return slices.ContainsFunc(state.Damage, func(d savedDamage) bool { return d.Shard == id.String() })
}

// load resumes the last run's pass, and scans each saved range of damage again. It blocks.
func (c *scrubber) load() {
	c.saved = time.Now()
	state, ok := c.store.readScrubState()
	if !ok {
		return
	}
	c.change(func(s *scrubState) { *s = state })
	c.unsaved = false

	for _, d := range state.Damage {
		id, _ := ondisk.ParseShardName(d.Shard)
		c.store.mu.RLock()
		sh, orphan := c.store.shards[id], c.store.orphans[id]
		c.store.mu.RUnlock()
		if sh == nil {
			sh = orphan
		}
		if sh != nil {
			_ = sh.locate(suspicion{from: d.Offset, end: d.End}) // The next pass finds it otherwise.
		}
	}
}

// save copies the store's known damage into the state, and writes that without an fsync if it has changed. After a failure the next
// call tries again.
func (c *scrubber) save() {
	var damage []savedDamage
	for _, sh := range c.store.Damaged() {
		for _, d := range sh.Damage() {
			place := scrubPlace{Shard: sh.id.String(), Offset: d.Base}
			damage = append(damage, savedDamage{scrubPlace: place, End: d.End})
		}
	}
	damage = damage[:min(len(damage), scrubDamageMax)]
	if !slices.Equal(damage, c.state.Damage) {
		c.change(func(s *scrubState) { s.Damage = damage })
	}
	if !c.unsaved || c.store.Failed() != nil {
		return
	}

	state := c.state
	state.Version = scrubStateVersion
	b, _ := json.Marshal(&state) // Numbers and strings always marshal.
	err := ondisk.ReplaceFile(c.store.fs, c.path(), append(b, '\n'), false /* durable */)
	if err != nil {
		c.store.log.Debug("the scrubber's progress is not saved", "path", c.path(), "err", err)
	}
	c.saved = time.Now()
	c.unsaved = err != nil
}
