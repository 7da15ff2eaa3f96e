package scrubplan

import (
	"encoding/json"
	"path/filepath"
	"slices"

	"millrace/diskio"
	"millrace/engine/ondisk"
)

const (
	stateVersion  = 1
	stateBytesMax = 16 << 20
	// damageMax limits the saved ranges of damage. The next pass finds any others again.
	damageMax = 10_000
)

// state is the content of ondisk.ScrubName. It is only a hint: without it a new pass begins, and finds all damage again.
type state struct {
	Version int      `json:"version"`
	Since   int64    `json:"verified_since"` // when the last complete pass began, or else the first run
	Began   int64    `json:"began"`          // when the last pass began, or 0
	Passes  int64    `json:"passes"`
	Running bool     `json:"running"`
	Bytes   int64    `json:"bytes"` // verified by the last pass
	At      Place    `json:"at"`
	Damage  []Damage `json:"damage,omitempty"`
	Tables  []string `json:"damaged_tables,omitempty"`
}

// Damage is a range of offsets that has failed verification.
type Damage struct {
	Place
	End int64 `json:"end"`
}

func readState(fsys diskio.FS, dir string) (s state, ok bool) {
	b, err := ondisk.ReadFile(fsys, filepath.Join(dir, ondisk.ScrubName), stateBytesMax)
	if err != nil {
		return s, false
	}
	err = json.Unmarshal(b, &s)
	return s, err == nil && s.Version == stateVersion
}

// HadDamage reports whether the plan that was last saved in a directory knew of damage in a shard. It blocks.
func HadDamage(fsys diskio.FS, dir, shard string) bool {
	s, _ := readState(fsys, dir)
	return slices.ContainsFunc(s.Damage, func(d Damage) bool { return d.Shard == shard })
}

// Path returns the file in which the plan is saved.
func (p *Plan) Path() string { return filepath.Join(p.dir, ondisk.ScrubName) }

// Load continues the plan that was last saved, if that can be read, and returns the damage that it knew of. It blocks.
func (p *Plan) Load() []Damage {
	saved, ok := readState(p.fs, p.dir)
	if !ok {
		return nil
	}
	p.change(func(s *state) { *s = saved })
	p.unsaved = false
	return slices.Clone(saved.Damage)
}

// SetDamage records all known damage.
func (p *Plan) SetDamage(damage []Damage) {
	damage = damage[:min(len(damage), damageMax)]
	if !slices.Equal(damage, p.state.Damage) {
		p.change(func(s *state) { s.Damage = damage })
	}
}

// Unsaved reports whether the plan has changed since Load, or since the last Save that succeeded.
func (p *Plan) Unsaved() bool { return p.unsaved }

// Save writes the plan without an fsync. It blocks.
func (p *Plan) Save() error {
	s := p.state
	s.Version = stateVersion
	b, _ := json.Marshal(&s) // Numbers and strings always marshal.

	err := ondisk.ReplaceFile(p.fs, p.Path(), append(b, '\n'), false /* durable */)
	p.unsaved = err != nil
	return err
}
