package engine

import (
	"time"

	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/engine/scrubplan"
)

// hadDamage reports whether the last run knew of damage in a shard. It blocks.
func (s *Store) hadDamage(id model.ShardID) bool {
	return scrubplan.HadDamage(s.fs, s.opts.Dir, id.String())
}

// load resumes the last run's pass, and scans each saved range of damage again. It blocks.
func (c *scrubber) load() {
	c.saved = time.Now()
	for _, d := range c.plan.Load() {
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
	var damage []scrubplan.Damage
	for _, sh := range c.store.Damaged() {
		for _, d := range sh.Damage() {
			place := scrubplan.Place{Shard: sh.id.String(), Offset: d.Base}
			damage = append(damage, scrubplan.Damage{Place: place, End: d.End})
		}
	}
	c.plan.SetDamage(damage)
	if !c.plan.Unsaved() || c.store.Failed() != nil {
		return
	}

	if err := c.plan.Save(); err != nil {
		c.store.log.Debug("the scrubber's progress is not saved", "path", c.plan.Path(), "err", err)
	}
	c.saved = time.Now()
}
