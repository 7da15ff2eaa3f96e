package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"millrace/bench/compare"
	"millrace/bench/sample"
)

// Invariants of the rows of compression at rest:
//
//   - All systems get the same batches, and every record is read back and compared.
//   - A topic is written plain and then compressed, as at the default age. Only the row beside does both at once.
//   - No chunk holds a record twice (sample.RepeatedBytesMin).

const restUsage = `Name files of records, each of at least 2 MiB, or directories of such files:

    make bench-rest ARGS='-rows disk /var/log/events.log'

` + recordsUsage

const recordsUsage = `A file has what millrace consume --format json or kcat -J writes, or a value on each line.
In a file named *.rec, each record is a key and a value, both after a big-endian length of 4 bytes.
Any may be packed with gzip or xz.`

// study is one run of the rows of compression at rest.
type study struct {
	*options
	paths     []string
	dir       string
	volumes   bool
	age, time time.Duration
	deep      int
	rate      int

	corpora []*sample.Corpus
	streams map[streamKey]*sample.Stream
}

type streamKey struct {
	corpus   *sample.Corpus
	batching sample.Batching
}

// restGroup is some rows that share their nodes and their topics.
type restGroup struct {
	rows []string
	// Against Kafka, the nodes have volumes. The other rows compare builds of millrace, in a directory.
	againstKafka bool
	oneNode      bool
	run          func(*study, context.Context, *contest) error
}

func restGroups() []restGroup {
	return []restGroup{
		{rows: []string{"disk"}, againstKafka: true, oneNode: true, run: (*study).disk},
		{rows: []string{"replica"}, againstKafka: true, run: (*study).newReplica},
		{rows: []string{"partitions", "offsets", "lookups", "retries"}, oneNode: true, run: (*study).scatteredReads},
		{rows: []string{"beside"}, oneNode: true, run: (*study).beside},
	}
}

func parseRest(args []string) (*study, error) {
	s := &study{options: &options{systems: []string{millrace, kafka}, began: time.Now()}, streams: map[streamKey]*sample.Stream{}}
	for _, g := range restGroups() {
		s.rows = append(s.rows, g.rows...)
	}

	flags := flag.NewFlagSet("bench-rest", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprintf(flags.Output(), "%s\n\n", restUsage)
		flags.PrintDefaults()
	}
	listFlag(flags, &s.rows, "rows", "what to measure; Kafka takes part in the first two", s.rows)
	listFlag(flags, &s.systems, "systems", "the brokers", s.systems)
	s.brokerFlags(flags)
	flags.IntVar(&s.megabytes, "mb", 100, "megabytes of keys and values in a topic, and the most that is read of a file")
	flags.IntVar(&s.repeats, "repeats", 3, "repetitions of what is timed, except the row replica; the table shows median and range")
	flags.DurationVar(&s.age, "age", time.Second, "the topics' "+ageConfig+"; a negative one is never")
	flags.DurationVar(&s.time, "time", 3*time.Second, "how long lookups, retries and each load of beside are measured")
	flags.IntVar(&s.partitions, "partitions", 10_000, "partitions for the row of that name")
	flags.IntVar(&s.deep, "deep", 200, "how many of those hold 2 MiB; the others hold one batch")
	flags.IntVar(&s.rate, "rate", 100_000, "records a second at which beside measures latency")
	flags.BoolVar(&s.volumes, "volumes", os.Geteuid() == 0,
		"run disk and replica on modelled volumes, which needs root; otherwise the figures of the device are left out")
	flags.StringVar(&s.dir, "dir", "/var/tmp", "the directory below which data is written and removed, unless it is on a volume")

	if err := s.parseAmongFiles(flags, args); err != nil {
		return nil, err
	}
	return s, s.settleRest()
}

// parseAmongFiles parses flags, which may follow files.
func (s *study) parseAmongFiles(flags *flag.FlagSet, args []string) error {
	for {
		if err := flags.Parse(args); err != nil {
			return err
		}
		if flags.NArg() == 0 {
			break
		}
		s.paths = append(s.paths, flags.Arg(0))
		args = flags.Args()[1:]
	}
	if s.otherBinary != "" && !slices.Contains(s.systems, other) {
		s.systems = append(s.systems, other)
	}
	return nil
}

// settleRest checks the flags together, and drops Kafka if it is in none of the rows.
func (s *study) settleRest() error {
	if !slices.ContainsFunc(restGroups(), func(g restGroup) bool { return g.againstKafka && s.wants(g.rows...) }) {
		s.systems = slices.DeleteFunc(slices.Clone(s.systems), isKafka)
	}
	switch {
	case min(s.megabytes, s.repeats, s.partitions, s.deep, s.rate) < 1 || max(s.megabytes, s.partitions, s.deep) > 100_000:
		return errors.New("-mb, -repeats, -partitions, -deep and -rate must be at least 1, and -mb, -partitions and -deep at most 100000")
	case s.time < 100*time.Millisecond || s.time > time.Minute:
		return errors.New("-time must be between 100ms and 1m")
	case len(s.systems) == 0:
		return fmt.Errorf("none of the rows %v applies to Apache Kafka", s.rows)
	case s.paths == nil:
		return fmt.Errorf("there are no records to measure. %s", restUsage)
	}
	return nil
}

// wants reports whether one of the rows is selected.
func (s *study) wants(rows ...string) bool {
	return slices.ContainsFunc(rows, func(row string) bool { return slices.Contains(s.rows, row) })
}

func (s *study) topicBytes() int64 { return int64(s.megabytes) * 1e6 }

// stream encodes a corpus once for all systems and rows.
func (s *study) stream(c *sample.Corpus, b sample.Batching) (_ *sample.Stream, err error) {
	key := streamKey{c, b}
	if s.streams[key] == nil {
		s.streams[key], err = sample.NewStream(c, b)
	}
	return s.streams[key], err
}

// runRest prints one table. A system that fails in a group of rows does not keep the others from running.
func runRest(ctx context.Context, args []string, out, progress io.Writer) error {
	s, err := parseRest(args)
	if err != nil {
		return err
	}
	s.corpora, err = readCorpora(s.paths, max(s.topicBytes(), 2*sample.RepeatedBytesMin))
	if err != nil {
		return err
	}
	s.secret, err = writeSecret()
	if err != nil {
		return err
	}
	defer os.Remove(s.secret)
	setup, err := s.describeSetup(ctx, progress)
	if err != nil {
		return err
	}

	t := &table{systems: s.systems, progress: progress}
	for _, g := range restGroups() {
		if s.wants(g.rows...) && ctx.Err() == nil {
			began := time.Now()
			err = errors.Join(err, s.hold(ctx, g, t))
			fmt.Fprintf(progress, "%s: took %v\n", strings.Join(g.rows, ", "), time.Since(began).Round(time.Second))
		}
	}

	fmt.Fprintf(out, "\n%s\n", setup)
	t.groupFigures()
	err = errors.Join(err, t.print(out), t.printMeans(out, headlines()))
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return err
}

// describeSetup returns a line for the host, each system and each corpus. It fails if Kafka is among the systems and cannot run.
func (s *study) describeSetup(ctx context.Context, progress io.Writer) (string, error) {
	var lines strings.Builder
	host := compare.HostOf(s.dir)
	fmt.Fprintf(&lines, "%s, %d CPUs shared by all nodes and the load; Linux %s\n", host.CPU, host.CPUs, host.Kernel)
	for _, system := range s.systems {
		spec, err := s.specOf(ctx, system, rig{}, progress)
		if err != nil {
			return "", fmt.Errorf("%w\n-systems millrace runs without Kafka", err)
		}
		fmt.Fprintf(&lines, "%s: %s\n", system, s.describeSystem(system, spec))
	}
	for _, c := range s.corpora {
		fmt.Fprintf(&lines, "%s: %d records of %d bytes on average\n", c.Name, len(c.Records), c.Bytes/int64(len(c.Records)))
	}
	return lines.String(), nil
}

// hold runs a group of rows on fresh nodes.
func (s *study) hold(ctx context.Context, g restGroup, t *table) error {
	k := &contest{options: s.options, table: t}
	parent := s.dir
	if g.againstKafka && s.volumes {
		parent = onVolumes
	}
	for _, system := range s.systems {
		if g.againstKafka || !isKafka(system) {
			c := &cluster{options: s.options, system: system, parent: parent, table: t, row: strings.Join(g.rows, ", ")}
			k.clusters = append(k.clusters, c)
			defer c.stop()
		}
	}

	if g.oneNode { // Larger clusters start in turn, since their heartbeats would disturb each other.
		k.each(ctx, "starting", rowTimeout, func(c *cluster, ctx context.Context) error { return c.startAtRest(ctx, true) })
	}
	err := g.run(s, ctx, k)
	return errors.Join(err, k.failures)
}

// startAtRest starts nodes that free the files of a deleted topic at once, and whose volumes have no limit yet.
func (c *cluster) startAtRest(ctx context.Context, oneNode bool) error {
	c.say("starting")
	if err := c.start(ctx, rig{oneNode: oneNode, settings: []string{"log.segment.delete.delay.ms=0"}}); err != nil {
		return err
	}
	return c.unlimit()
}

// timed reports the rate of some work, whose units run counts, and the nodes' CPU time for each.
func (c *cluster) timed(rateName, cpuName string, run func() (int64, error)) error {
	before, _ := c.cpuTime() // The second reading fails too.
	began := time.Now()
	units, err := run()
	if err != nil {
		return err
	}
	elapsed := time.Since(began)
	after, err := c.cpuTime()
	if err != nil {
		return err
	}
	if units == 0 {
		return fmt.Errorf("%s: nothing was done in %v", rateName, elapsed)
	}

	c.reportPaired(rateName, float64(units)/elapsed.Seconds())
	c.reportPaired(cpuName, (after-before).Seconds()*1e6/float64(units))
	return nil
}
