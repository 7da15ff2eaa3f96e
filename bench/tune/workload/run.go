package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"millrace/bench"
	"millrace/bench/tune/search"
)

const (
	// cleanupTime is kept from the time limit for deleting the last topics and writing the report.
	cleanupTime = 3 * time.Second
	// A trial measures for a share of the time limit, so that more time buys both longer trials and more of them.
	trialDivisor       = 100
	trialMin, trialMax = 2 * time.Second, time.Minute
	// recordsMin is the least that gives a trial a p99.
	recordsMin = 100
	// firstRateMax is where a search for the highest rate begins, unless the file's rate is lower.
	firstRateMax = 20_000
)

// Options say what to tune.
type Options struct {
	Load    bench.Options // The file with its flags, and the access to a running cluster.
	Brokers *Brokers      // If not nil, these are started and take the load.
	Goal    search.Goal   // If empty, Cost for a fixed rate and Throughput otherwise.
	Bound   time.Duration // on the p99
	Limit   time.Duration // of the whole run
	Held    []search.Dimension
	Command string
	Say     func(line string) // Gets a line for each trial.
	// FindNodes returns the admin endpoints of a running cluster. It is called if the goal needs the brokers' CPU time, and Load
	// names neither their endpoints nor their processes.
	FindNodes func(context.Context) ([]bench.Endpoint, error)
}

var (
	errTimeLimit   = errors.New("the time limit was reached")
	errInterrupted = errors.New("interrupted")
)

// Run searches for the best settings. Invalid options are a *bench.UsageError. If it is cancelled or fails during the search, it
// returns the report so far with the error. It leaves no topics, brokers or files.
func Run(parent context.Context, o Options) (_ *Report, err error) {
	l, err := newLab(o)
	if err != nil {
		return nil, &bench.UsageError{Err: err}
	}
	ctx, cancel := context.WithDeadline(parent, l.deadline)
	defer cancel()
	l.ctx = ctx

	if o.Brokers != nil {
		o.Say("starting the brokers")
		nodes, failed := o.Brokers.start(ctx, &l.load)
		if failed != nil {
			return nil, l.explain(failed)
		}
		defer func() { err = nodes.Stop(err) }()
	}

	r := l.report
	if r.Goal != search.Throughput && l.load.BrokerPID == 0 && len(l.load.Nodes) == 0 {
		if l.load.Nodes, err = o.FindNodes(ctx); err != nil {
			return nil, l.explain(err)
		}
	}

	o.Say(fmt.Sprintf("searching for %s, for at most %v", r.Aim(), o.Limit))
	if err := l.survey(); err != nil {
		return nil, err
	}
	r.Result, err = search.Run(r.Problem, l)
	if err == nil && r.Outcome == search.Unfinished {
		err = l.tooShort()
	}
	if errors.Is(err, errTimeLimit) && r.Outcome != search.Unfinished { // Only the search for a partition count is unfinished.
		r.CutShort = true
		err = nil
	}
	r.Ended = time.Now().UTC()
	r.explain()
	return r, err
}

// newLab validates the options and fills in their defaults.
func newLab(o Options) (*lab, error) {
	parts, err := o.Load.Settled()
	if err != nil {
		return nil, err
	}
	s := parts[0]
	if !slices.Contains(o.Load.Given, "duration") {
		s.Duration = min(max(o.Limit/trialDivisor, trialMin), trialMax)
	}
	if !slices.Contains(o.Load.Given, "warmup") {
		s.Warmup = max(s.Duration/5, time.Second)
	}

	if o.Goal == "" && s.Rate == 0 {
		o.Goal = search.Throughput
	}
	o.Goal = cmp.Or(o.Goal, search.Cost)
	if o.Goal == search.Throughput {
		s.Rate = min(max(cmp.Or(s.Rate, firstRateMax), search.RateMin), firstRateMax)
	}
	if err := o.validate(s); err != nil {
		return nil, err
	}

	r := &Report{Command: o.Command, Workload: o.Load.File.Summary, Settings: s, Began: time.Now().UTC(), OwnBrokers: o.Brokers != nil}
	r.SampleRecords = o.Load.File.SampleRecords()
	r.TopicConfigs = o.Load.TopicConfigs
	r.Problem = search.Problem{Goal: o.Goal, BoundMs: o.Bound.Seconds() * 1000, Rate: s.Rate, Start: candidateOf(s),
		Held: slices.Clone(o.Held), Consumers: s.Members}
	if !o.Load.File.ModelsCompression() {
		r.Held = append(r.Held, search.Codec)
		r.Notes = append(r.Notes, "Codecs were not compared, since the file's values are random or all alike: "+
			"give --sample FILE with real records.")
	}
	return &lab{load: o.Load, report: r, say: o.Say, deadline: time.Now().Add(o.Limit - cleanupTime)}, nil
}

// validate takes the settings of a trial.
func (o *Options) validate(s bench.Settings) error {
	for _, d := range o.Held {
		if !slices.Contains(search.Dimensions(), d) {
			return fmt.Errorf("--hold %q must be one of %v", d, search.Dimensions())
		}
	}

	least := (search.TrialsMin+1)*(s.Warmup+s.Duration) + cleanupTime
	switch {
	case !slices.Contains([]search.Goal{search.CPU, search.Cost, search.Throughput}, o.Goal):
		return fmt.Errorf("--for %q must be cpu, cost or throughput with a workload file; --p99 bounds the latency", o.Goal)
	case o.Bound < time.Millisecond:
		return fmt.Errorf("--p99 %v must be at least 1ms", o.Bound)
	case o.Limit < least:
		return fmt.Errorf("--time %v is too short for trials of %v: give more than %v", o.Limit, s.Warmup+s.Duration, least)
	case s.Backlog > 0:
		return errors.New("records in a backlog cannot meet a latency target: add --backlog 0")
	case o.Goal == search.Throughput:
		return nil
	case s.Rate == 0:
		return fmt.Errorf("--for %s needs a fixed rate: set producerRate or --rate", o.Goal)
	case s.Rate*s.Duration.Seconds() < recordsMin:
		return fmt.Errorf("a trial of %v has fewer than %d records, and so no p99: raise --duration or --rate", s.Duration, recordsMin)
	}
	return nil
}
