package bench

import (
	"context"
	"fmt"
	"math"
	"time"

	"millrace/internal/sleep"
)

// A workload file may ask for a backlog of Settings.Backlog bytes: its real consumers pause until the producers have written that
// much, and then have to catch up while the producers go on. Settings.Readers is the number of groups of each topic, and a record counts
// toward the backlog once for each group. The consumers do not poll while gate.paused is set.

const (
	backlogEvery = 500 * time.Millisecond // The cluster is asked for the backlog this often.
	// drainStallMax is how long a backlog may fail to shrink before the run goes on without draining it.
	drainStallMax = time.Minute
	// lagTolerated is how far, in time, consumers may be behind without that being a backlog.
	lagTolerated = 2 * time.Second
)

// backlogRecords returns the backlog to build, summed over the groups.
func (s *Settings) backlogRecords() int64 { return s.Backlog / int64(s.Size) }

// backlogAllowed returns how many records the groups together may be behind producers of rate records per second and still count as
// caught up: the fraction of the backlog that need not be drained, plus what is produced in lagTolerated and the linger.
func (s *Settings) backlogAllowed(rate float64) int64 {
	return int64((1-s.DrainRatio)*float64(s.backlogRecords()) + (lagTolerated+s.Linger).Seconds()*rate*float64(s.Readers))
}

// roundToPolls returns the seconds of a time that was found by asking every backlogEvery, and so is no more exact than that.
func roundToPolls(d time.Duration) float64 { return d.Round(backlogEvery).Seconds() }

// buildAndDrainBacklog pauses the consumers until the backlog has its size, and returns when they have drained it, or with a note when
// it has stopped shrinking. It runs after the warm-up as the measurement's prelude, and goes by what the cluster reports, so that all
// processes agree.
func (l *clientLoad) buildAndDrainBacklog(ctx context.Context) error {
	s := l.settings
	began := time.Now()
	l.gate.paused.Store(true)
	first, err := l.sumOfEndOffsets(ctx)
	for stored, grown := first, began; err == nil && (stored-first)*int64(s.Readers) < s.backlogRecords(); {
		sleep.For(ctx, backlogEvery)
		before := stored
		stored, err = l.sumOfEndOffsets(ctx)
		if stored != before {
			grown = time.Now()
		} else if time.Since(grown) > stallMax {
			err = fmt.Errorf("the backlog has not grown for %v", stallMax)
		}
	}
	if err != nil {
		return err
	}

	l.gate.paused.Store(false)
	built := time.Now()
	l.extras = append(l.extras, Extra{"backlog built in", roundToPolls(built.Sub(began)), "s"})

	// A rate that was not reached must not pass a real backlog off as the usual delay.
	rate := float64(s.backlogRecords()) / float64(s.Readers) / built.Sub(began).Seconds()
	lowest := int64(math.MaxInt64)
	for shrunk := built; time.Since(shrunk) < drainStallMax; {
		sleep.For(ctx, backlogEvery)
		lag, err := l.lag(ctx, l.groups)
		if err != nil {
			return err
		}
		if lag <= s.backlogAllowed(rate) {
			l.extras = append(l.extras, Extra{"backlog drained in", roundToPolls(time.Since(built)), "s"})
			return nil
		}
		if lag < lowest {
			lowest = lag
			shrunk = time.Now()
		}
	}
	l.runner.note("the backlog was not drained: it did not shrink for %v", drainStallMax)
	return nil
}
