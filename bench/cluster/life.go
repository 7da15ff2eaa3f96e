package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/compare"
	"millrace/bench/sample"
)

// Invariants of the rows of a record's life:
//
//   - All rows have one configuration: the defaults, but for the brokers' age of compression. No topic has a config that bears on bytes.
//   - The systems take each case in turn, with the same batches.
//   - A measurement is saved as soon as it ends, and one that fails costs no other.

// failuresMax is how often in succession a system may fail in a row before the rest of that row is left out for it.
const failuresMax = 2

// lifeRow is one load, which yields one or more figures.
type lifeRow struct {
	name    string
	oneNode bool
	timed   bool // Its figures need a quiet host and a warm Kafka. The other rows count bytes.
	replays bool // It reads the topics of the row stored.
	measure func(*life, context.Context, *site, *sample.Stream, *measurement) error
}

// lifeRows returns the rows in the order in which they run. Those that count bytes come first, and so help to warm Kafka up, but racks
// reads the topics of steady. The row slow empties the page cache, so it follows the other replays.
func lifeRows() []lifeRow {
	return []lifeRow{
		{name: "compacted", measure: (*life).compacted},
		{name: "stored", oneNode: true, measure: (*life).stored},
		{name: "quota", oneNode: true, replays: true, measure: (*life).replayUnderQuota},
		{name: "steady", timed: true, measure: (*life).steady},
		{name: "racks", measure: (*life).replayAmongRacks},
		{name: "peak", timed: true, measure: (*life).peak},
		{name: "fast", oneNode: true, timed: true, replays: true, measure: (*life).replayFast},
		{name: "link", oneNode: true, timed: true, replays: true, measure: (*life).replayOverLink},
		{name: "slow", oneNode: true, timed: true, replays: true, measure: (*life).replayFromVolume},
		{name: "volume", oneNode: true, timed: true, measure: (*life).volumeRate},
	}
}

// life is one run of the rows.
type life struct {
	*lifeOptions
	out, progress io.Writer
	results       *lifeResults
	builds        map[string]string // by system
	sites         map[siteKey]*site
	keyedCorpora  map[*sample.Corpus]*sample.Corpus
	pages         *bench.WarmPages
}

// turn is one measurement that is still to be taken.
type turn struct {
	row    lifeRow
	system string
	streamKey
}

func (t turn) site() siteKey { return siteKey{t.system, t.row.oneNode} }

func (t turn) subject() subject {
	return subject{Row: t.row.name, System: t.system, Shape: t.batching.Name, Corpus: t.corpus.Name}
}

// runLife measures what the file of results lacks, and prints all that it then has.
func runLife(ctx context.Context, args []string, out, progress io.Writer) error {
	o, err := parseLife(args)
	if err != nil {
		return err
	}
	l := &life{lifeOptions: o, out: out, progress: progress, sites: map[siteKey]*site{}, keyedCorpora: map[*sample.Corpus]*sample.Corpus{}}
	if l.results, err = loadResults(o.resultsFile); err != nil {
		return err
	}
	if o.printOnly {
		return l.results.print(out)
	}
	if l.builds, err = o.describeBuilds(ctx, progress); err != nil { // This also downloads Kafka, while there is a network.
		return err
	}
	if !isolated() {
		return runIsolated(ctx, append([]string{"life"}, args...), out, progress)
	}

	if err := errors.Join(l.results.continueWith(o.method()), o.readCorpora()); err != nil {
		return err
	}
	if o.secret, err = writeSecret(); err != nil {
		return err
	}
	defer os.Remove(o.secret)

	err = l.takeAll(ctx, l.turns())
	err = errors.Join(err, l.results.print(out))
	if o.saveFile != "" {
		err = errors.Join(err, o.save(ctx, l.results.saved(), compare.HostOf(o.dir)))
	}
	if ctx.Err() != nil {
		return errors.New("interrupted; the same command continues")
	}
	return err
}

// turns returns the selected measurements that are not saved yet. The order of the systems is reversed from each case to the next, which
// cancels a steady drift of the host.
func (l *life) turns() (all []turn) {
	for _, r := range lifeRows() {
		systems := slices.Clone(l.systems)
		for _, key := range l.cases() {
			for _, system := range systems {
				t := turn{r, system, key}
				selected := l.wants(r.name) && (system != other || slices.Contains(l.otherRows, r.name))
				if selected && (l.again || l.results.find(t.subject()) < 0) {
					all = append(all, t)
				}
			}
			slices.Reverse(systems)
		}
	}
	return all
}

// takeAll prints the ratios of each row as it ends, and stops nodes as soon as no turn is left for them.
func (l *life) takeAll(ctx context.Context, turns []turn) (failures error) {
	l.pages = bench.NewWarmPages()
	defer l.pages.Close()
	defer l.stopSites(nil)
	fmt.Fprintf(l.progress, "%d measurements to take; %s has %d\n", len(turns), l.resultsFile, len(l.results.Measurements))

	prepared := false
	for len(turns) > 0 && ctx.Err() == nil {
		r := turns[0].row
		if r.timed && !prepared {
			failures = errors.Join(failures, l.prepareAll(ctx, turns))
			l.awaitGo(ctx, l.progress)
			prepared = true
		}

		began := time.Now()
		failed := map[string]int{}
		for ; len(turns) > 0 && turns[0].row.name == r.name && ctx.Err() == nil; turns = turns[1:] {
			t := turns[0]
			if failed[t.system] == failuresMax {
				continue
			}
			if err := l.take(ctx, t); err != nil {
				failures = errors.Join(failures, err)
				failed[t.system]++
			} else {
				failed[t.system] = 0
			}
		}

		fmt.Fprintf(l.out, "\nThe row %s took %v.\n", r.name, time.Since(began).Round(time.Second))
		failures = errors.Join(failures, l.results.ofRow(r.name).printRatios(l.out))
		l.stopSites(turns)
	}
	return failures
}

// prepareAll does all for the timed rows that needs no quiet host. The turns repeat whatever has failed here.
func (l *life) prepareAll(ctx context.Context, turns []turn) (failures error) {
	failed := map[siteKey]bool{}
	// A single node has its archives before it warms up. Three warm up last, since their rows come next.
	turns = slices.Clone(turns)
	rank := func(t turn) int { return slices.Index([]bool{t.row.replays, t.row.oneNode, true}, true) }
	slices.SortStableFunc(turns, func(a, b turn) int { return rank(a) - rank(b) })
	for _, t := range turns {
		if failed[t.site()] || ctx.Err() != nil {
			continue
		}
		if at, _, err := l.prepare(ctx, t); err != nil && ctx.Err() == nil {
			failures = errors.Join(failures, at.fail("preparing "+t.row.name, err))
			failed[t.site()] = true
		}
	}
	return failures
}

// take measures a turn and saves it.
func (l *life) take(ctx context.Context, t turn) error {
	m := &measurement{subject: t.subject(), Build: l.builds[t.system]}
	at, s, err := l.prepare(ctx, t)
	began := time.Now()
	if err == nil {
		before := bench.ReadJVMTime(at.pids()...)
		err = l.inTime(ctx, func(ctx context.Context) error { return t.row.measure(l, ctx, at, s, m) })
		if t.row.timed {
			m.Compilers = bench.ReadJVMTime(at.pids()...).Minus(before).Share()
		}
	}
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return at.fail(m.subject.String(), err)
	}

	for _, f := range m.Figures {
		at.say(fmt.Sprintf("%s: %s: %s", m.subject, f.Name, compare.Number(f.Value)))
	}
	for _, note := range m.Notes {
		at.say(fmt.Sprintf("%s: %s", m.subject, note))
	}
	m.Seconds = time.Since(began).Seconds()
	l.results.put(m)
	return l.results.save(l.resultsFile)
}

// inTime limits a step to -timeout.
func (l *life) inTime(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	err := step(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("not done within -timeout %v: %w", l.timeout, err)
	}
	return err
}
