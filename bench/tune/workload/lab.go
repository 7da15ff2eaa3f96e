package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/bench"
	"millrace/bench/tune/search"
)

const (
	// drainMax is how long beyond the bound a trial may take to deliver its last records. An overloaded one could take minutes.
	drainMax = 3 * time.Second
	// rateReached is the share of the rate that a trial must reach. It is short, so the records under way at its end weigh much.
	rateReached = 0.95
)

// lab runs the trials of a search.
type lab struct {
	ctx      context.Context
	load     bench.Options
	report   *Report
	say      func(line string)
	deadline time.Time

	trials    int
	spent     time.Duration // in all trials
	startTook time.Duration // The latest trial of the start.
}

// survey runs the load once as it is. That warms the brokers up, and shows their number.
func (l *lab) survey() error {
	r := l.report
	result, err := l.run(search.Trial{Candidate: r.Start, Rate: r.Rate})
	if err != nil {
		return l.explain(err)
	}

	f := result.Parts[0]
	r.Brokers = max(result.Brokers, 1)
	r.Replicas = result.Replicas
	if _, measured := f.CPU(); r.Goal != search.Throughput && measured < r.Brokers {
		return &bench.UsageError{Err: fmt.Errorf("the CPU time of only %d of the %d brokers is known: "+
			"name them all with --admin or --broker-pid", measured, r.Brokers)}
	}
	return nil
}

// trialTime estimates a trial with its set-up. Half of those in the pairs are of the start, which may have the most partitions.
func (l *lab) trialTime() time.Duration {
	mean := l.spent / time.Duration(l.trials)
	start := l.startTook
	if l.report.Goal == search.Throughput {
		start += drainMax // The pairs overload it.
	}
	return max(mean, (mean+start)/2)
}

// TrialsLeft implements search.Lab.
func (l *lab) TrialsLeft() int { return int(time.Until(l.deadline) / l.trialTime()) }

// tooShort returns the error for a time limit that allowed no verdict.
func (l *lab) tooShort() error {
	if l.trials == 0 {
		return fmt.Errorf("%w before one trial had ended: raise --time, or try the file with millrace bench run", errTimeLimit)
	}
	return fmt.Errorf("%w before a verdict: a trial takes %v here and a search about 40 of them, so raise --time",
		errTimeLimit, l.trialTime().Round(time.Second/10))
}

// Measure implements search.Lab.
func (l *lab) Measure(t search.Trial) (search.Figures, error) {
	r := l.report
	began := time.Now()
	result, err := l.run(t)
	switch {
	case err == nil:
		t.Figures = figuresOf(t, result.Parts[0])
	case t.Candidate != r.Start && refused(err):
		t.Refusal = err.Error()
	default:
		return t.Figures, l.explain(err)
	}

	took := time.Since(began)
	l.trials++
	l.spent += took
	if t.Candidate == r.Start {
		l.startTook = took
	}

	step := fmt.Sprint("trial ", l.trials)
	if t.Pair > 0 {
		step = fmt.Sprintf("pair %d of %d", t.Pair, search.PairCount)
	}
	l.say(fmt.Sprintf("%s, at most %v left: %s: %s", step, time.Until(l.deadline).Round(time.Second), r.name(t.Candidate), r.brief(t)))
	return t.Figures, nil
}

// refused reports whether a trial failed only because its settings are not allowed.
func refused(err error) bool {
	refusals := []error{kerr.InvalidConfig, kerr.PolicyViolation, kerr.InvalidPartitions, kerr.MessageTooLarge, kerr.RecordListTooLarge,
		kerr.UnsupportedCompressionType}
	return !errors.Is(err, bench.ErrNotDeleted) && slices.ContainsFunc(refusals, func(refusal error) bool { return errors.Is(err, refusal) })
}

// explain replaces the error of a cancelled step by the reason, unless it names topics that are left.
func (l *lab) explain(err error) error {
	switch {
	case l.ctx.Err() == nil, errors.Is(err, bench.ErrNotDeleted):
		return err
	case errors.Is(l.ctx.Err(), context.DeadlineExceeded):
		return l.tooShort()
	}
	return errInterrupted
}

// run runs a trial. The figures of one that did not drain are marked as interrupted.
func (l *lab) run(t search.Trial) (*bench.Result, error) {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	o := l.options(t)
	o.OnInterval = func(string, bench.Interval, bool) {
		time.AfterFunc(drainMax+time.Duration(l.report.BoundMs)*time.Millisecond, cancel)
	}

	result, err := bench.Run(ctx, o)
	undrained := ctx.Err() != nil && result != nil && result.Parts[0].Failure == ""
	if err == nil || (undrained && !errors.Is(err, bench.ErrNotDeleted)) {
		return result, l.ctx.Err()
	}
	return nil, err
}

// options returns the user's load with a trial's settings.
func (l *lab) options(t search.Trial) bench.Options {
	o, c := l.load, t.Candidate
	o.Given = slices.Concat(o.Given, []string{"partitions", "codec", "rate", "duration", "warmup"})
	o.Settings.Partitions = c.Partitions
	o.Settings.Codec = c.Codec
	o.Settings.Rate = t.Rate
	o.Settings.Duration = l.report.Settings.Duration
	o.Settings.Warmup = l.report.Settings.Warmup
	o.Interval = o.Settings.Duration + time.Minute // The only interval then ends with the load.
	o.WholePool = true                             // A producer that repeats a few values would flatter large batches.
	o.ColdMemory = true

	o.Clients = map[string]string{}
	for key, value := range l.load.Clients {
		o.Clients[strings.ToLower(key)] = value
	}
	for _, s := range clientSettings(c) {
		o.Clients[s.key] = s.value
	}

	// The files of earlier trials would otherwise fill the disks, and be deleted at the expense of a later one.
	o.TopicConfigs = map[string]string{"file.delete.delay.ms": "0"}
	maps.Copy(o.TopicConfigs, l.load.TopicConfigs)
	return o
}

// figuresOf picks what the search needs.
func figuresOf(t search.Trial, f *bench.Figures) search.Figures {
	got := search.Figures{GeneratorLimit: f.GeneratorLimit()}
	for _, l := range f.Latencies {
		got.P99Ms = max(got.P99Ms, l.P99) // With consumers, the longest is that from end to end.
	}
	records := float64(f.Produced.Records)
	if records == 0 {
		return got
	}

	due := rateReached * t.Rate * (f.Seconds - float64(t.Candidate.WaitMs())/1000)
	got.Carried = !f.Interrupted && records >= due
	if f.Fetched != nil && float64(f.Fetched.Records) < due*float64(f.Settings.Readers) {
		got.Carried = false
	}

	if cpu := f.Intervals[0].BrokerCPU; cpu > 0 {
		got.CPUMicros = 1e6 * cpu / records // The total would include the time after the load.
	} else if usage, _ := f.CPU(); usage != nil {
		got.CPUMicros = 1e6 * usage.CPUSeconds / records
	}
	got.ClientCPUMicros = 1e6 * f.Generators[0].CPU * f.Seconds / records

	got.ProducedBytes = float64(f.Produced.SentBytes) / records
	got.MeanBatchBytes = float64(f.Produced.PayloadBytes) / float64(max(f.Produced.Batches, 1))
	for _, e := range f.Extras {
		switch e.Name {
		case bench.ExtraOnDisk:
			got.StoredBytes = e.Value
		case bench.ExtraBetweenNodes:
			got.ReplicatedBytes = e.Value
		case bench.ExtraToConsumer:
			got.FetchedBytes = e.Value
		}
	}
	return got
}
