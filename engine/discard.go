package engine

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"time"

	"millrace/diskio"
	"millrace/engine/model"
	"millrace/engine/ondisk"
	"millrace/internal/sleep"
	"millrace/perf"
)

var errNotWhole = errors.New("the log is not whole yet")

// discardFile removes a segment file that was set aside, if the log has every intact append of it below the offset end, verified and
// durable. What the log start has passed does not count. It returns ErrOnlyCopy for a file that has to stay, and other errors
// where it cannot tell yet. The replica must be in sync with others. It blocks, and gives way to clients.
func (sh *Shard) discardFile(ctx context.Context, path string, end int64) error {
	cuts := sh.cleaned.cuts.Load()
	c := comparison{ctx: ctx, shard: sh, path: path, end: end, rested: time.Now()}
	err := c.run()
	if err == nil {
		err = errors.Join(sh.Fault(), sh.store.checkpointer.checkpointAll([]*Shard{sh}))
	}
	if sh.cleaned.cuts.Load() != cuts || sh.unusable() != nil {
		return errLogChanged
	} else if err != nil {
		return err
	}
	if err := sh.store.fs.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	sh.store.log.Info("segment that was set aside is removed: the log has its records", "segment", path)
	return nil
}

// comparison compares a file that was set aside with the log. Two logs that have the same leader epoch at an offset were given
// the same record there. That also holds for a record that compaction has removed since, because it preserves the epochs.
type comparison struct {
	ctx   context.Context
	shard *Shard
	path  string
	end   int64

	needed offsets   // spans the file's records that the log start has not passed
	holes  []offsets // where the log has no records although no compaction removed them, in order

	rested time.Time
}

type offsets struct{ from, end int64 }

func (c *comparison) run() error {
	if c.end <= c.shard.logStart.Load() {
		return nil
	}
	if err := c.checkFile(); err != nil || c.needed.end == 0 {
		return err
	}
	if err := c.findHoles(); err != nil || c.holes == nil {
		return err
	}
	return c.checkFile()
}

func (c *comparison) checkFile() error {
	sh := c.shard
	size, err := sh.store.fs.Size(c.path)
	var file diskio.Uncached
	if err == nil {
		err = file.Open(sh.store.fs, c.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if diskio.Short(err) {
		return err
	} else if err != nil {
		return fmt.Errorf("%w: %w", ErrOnlyCopy, err)
	}
	defer file.Close()
	scan := ondisk.Survey{File: &file, Identity: sh.identity, Position: ondisk.SegmentHeaderSize, Size: size, End: c.end}
	for scan.More() {
		st, _, err := scan.Step()
		if err == nil {
			err = c.check(&st)
		}
		if err == nil {
			err = c.rest()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) check(st *ondisk.Stretch) error {
	state := c.shard.State()
	from := max(st.Base, state.LogStart)
	i := sort.Search(len(c.holes), func(i int) bool { return c.holes[i].end > from })
	switch {
	case st.End <= state.LogStart:
	case st.Unreadable: // The disk may read it another time.
		return fmt.Errorf("%w: %s at %d: %w", ErrOnlyCopy, c.path, st.From, st.Err)
	case st.Err != nil || st.Header.Kind == model.KindEmpty:
	case c.shard.epochInLog(st.End-1) != st.Header.LeaderEpoch || i < len(c.holes) && c.holes[i].from < st.End:
		return fmt.Errorf("%w: %s has offset %d of leader epoch %d", ErrOnlyCopy, c.path, from, st.Header.LeaderEpoch)
	case st.End > state.HighWatermark: // The log may yet be truncated.
		return errNotWhole
	case c.needed.end == 0:
		c.needed = offsets{from, st.End}
	default:
		c.needed.end = st.End
	}
	return nil
}

// findHoles verifies the part of the log that takes the place of the file.
func (c *comparison) findHoles() (err error) {
	compacted := c.shard.progress().Compacted
	failure := c.shard.survey(c.needed.from, func(s *segment, st *ondisk.Stretch, _ []byte) bool {
		if st.Err != nil || s.gap || st.Header.Kind == model.KindEmpty && !compacted {
			c.holes = append(c.holes, offsets{st.Base, st.End})
		}
		err = c.rest()
		return err == nil && st.End < c.needed.end
	})
	if err == nil && failure == nil && c.shard.awaitsMending() {
		return errNotWhole
	}
	return errors.Join(failure, err)
}

// awaitsMending reports whether the log has damage for which a copy may still be found.
func (sh *Shard) awaitsMending() bool {
	return slices.ContainsFunc(sh.Damage(), func(d Damage) bool { return d.State != DamageLost })
}

// rest paces the comparison like a scrubber that is behind.
func (c *comparison) rest() error {
	if owed := scrubRestFactor * time.Since(c.rested); owed >= scrubRestMin {
		for sleep.For(c.ctx, owed) && c.shard.store.Slow() {
			owed = scrubRetry
		}
		perf.GiveWay()
		c.rested = time.Now()
	}
	return c.ctx.Err()
}
