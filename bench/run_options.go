package bench

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// Limits on the intervals, which bound the size of a result.
const (
	IntervalMin  = 100 * time.Millisecond
	intervalsMax = 100_000
)

// Validate returns the *UsageError with which Run would reject the workload and its settings, or nil.
func (o *Options) Validate() error {
	if _, err := o.Settled(); err != nil {
		return &UsageError{err}
	}
	if err := o.validateProcesses(); err != nil {
		return &UsageError{err}
	}
	return nil
}

func (o *Options) workload() *Workload {
	if o.File != nil {
		return o.File
	}
	return Find(o.Workload)
}

func (o *Options) interval() time.Duration { return cmp.Or(o.Interval, IntervalDefault) }

// Settled returns the settings of each of the workload's parts as Run would use them: with the flags, the scale and the clients'
// settings applied. It fails if they are invalid, and touches no broker.
func (o *Options) Settled() ([]Settings, error) {
	w := o.workload()
	if w == nil {
		return nil, fmt.Errorf("there is no workload %q", o.Workload)
	}

	parts, err := w.partsWith(o.Given, o.Settings)
	for i := 0; err == nil && i < len(parts); i++ {
		s := &parts[i]
		s.scale(o.Scale)
		s.WholePool = o.WholePool
		s.RandomBytes = o.Settings.RandomBytes
		s.Producers = cmp.Or(o.Settings.Producers, s.Producers)

		switch {
		case o.interval() < max(IntervalMin, s.Duration/intervalsMax):
			err = fmt.Errorf("--interval %v must be at least %v", o.interval(), max(IntervalMin, s.Duration/intervalsMax))
		// A client library generates this load, and o.Clients holds the pairs of --client-set for it.
		case s.hasClients():
			err = s.setClients(o.Clients, o.Given)
		case len(o.Clients) > 0:
			err = fmt.Errorf("--client-set does not apply to %s, which uses no client library; it does to files, R1 and R2", w.ID)
		}

		if err == nil && w.file != nil {
			if err = w.file.validate(*s, max(o.Processes, 1)); err != nil {
				err = fmt.Errorf("%s: %w", w.ID, err)
			}
		}
	}
	return parts, err
}

// validateProcesses checks the options with which several processes share the load of a workload file.
func (o *Options) validateProcesses() error {
	switch {
	case o.File == nil && (o.Processes > 0 || !o.Start.IsZero()):
		return fmt.Errorf("--process and --start need a workload file, which %s is not", o.Workload)
	case o.Processes > 1 && o.Start.IsZero():
		return errors.New("--process needs --start, with the same time in all processes")
	case !o.Start.IsZero() && time.Until(o.Start) < 0:
		return fmt.Errorf("--start %s has passed: it is %s here", o.Start.UTC().Format(time.RFC3339), time.Now().UTC().Format(time.RFC3339))
	}
	return nil
}
