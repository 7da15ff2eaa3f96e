package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"millrace/bench"
	"millrace/bench/peer"
	"millrace/bench/sample"
)

const (
	// A request that writes to each partition of a leader has to stay below the brokers' limit.
	widthMax     = 10_000
	producersMax = 256

	// The row fsync runs twice for -long, and warms up twice, within rowTimeout and -warm-max.
	longMax = 6 * time.Minute
)

type options struct {
	binary, otherBinary, kafkaHome, secret string
	saveFile                               string
	parts                                  []int
	rows, systems, dirs                    []string
	settings, kafkaSettings                []string
	rounds, repeats, megabytes, partitions int
	long, warmMax, warmMore                time.Duration
	sample                                 []byte // see bench.Options

	// These apply to the rows of contestRows.
	widths, producers []int
	floods            []int
	chart             string
	latencyTime       time.Duration
	profiles, goFile  string
	sync              bool
	linkTime, limit   time.Duration
	began             time.Time
}

func parse(args []string) (*options, error) {
	o := &options{
		systems:   []string{single, millrace, plain, compressed, kafka, kafkaTLS},
		dirs:      []string{"/var/tmp", "/dev/shm"},
		widths:    []int{100, 1000},
		producers: []int{1, 8, 32},
		floods:    []int{8, 32, 128},
		began:     time.Now(),
	}
	for _, r := range rows() {
		o.rows = append(o.rows, r.name)
	}
	for _, r := range contestRows() {
		o.rows = append(o.rows, r.name)
	}
	known := o.rows
	if os.Geteuid() != 0 {
		o.rows = slices.DeleteFunc(slices.Clone(known), func(name string) bool { return row{name: name}.rig().confined })
	}
	o.rows = slices.DeleteFunc(slices.Clone(o.rows), needsDelayLine)

	flags := o.flags(known)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	}
	if o.otherBinary != "" {
		o.systems = append(o.systems, other)
	}
	return o, o.settle()
}

func (o *options) flags(knownRows []string) *flag.FlagSet {
	flags := flag.NewFlagSet("bench-cluster", flag.ContinueOnError)
	listFlag(flags, &o.rows, "rows",
		"what to measure; self-healing, the cold and the saturated rows need root, as do the further rows distant and near", knownRows)
	listFlag(flags, &o.systems, "systems", "one millrace node; three, also with plain and with compressed "+
		"replication; three of Apache Kafka, also with TLS between them", o.systems)
	listFlag(flags, &o.dirs, "dirs", "directories below which data is written and removed; "+onVolumes+" models a cloud volume", nil)
	o.brokerFlags(flags)
	flags.DurationVar(&o.warmMax, "warm-max", 5*time.Minute, "how long a row may warm up Kafka if its JIT compilers do not become quiet")
	flags.DurationVar(&o.warmMore, "warm-more", 5*time.Minute, "a lower -warm-max for further loads, once Kafka has had that of throughput")

	flags.IntVar(&o.rounds, "rounds", 1, "repetitions; the table shows median and range")
	flags.IntVar(&o.repeats, "repeats", 1,
		"repetitions of production and of the rows from one-broker on, on the same nodes, which saves warming Kafka again")
	flags.DurationVar(&o.limit, "limit", 0,
		"the rows from one-broker on begin no further repeat that would end this long after the start or -await (default no limit)")
	flags.StringVar(&o.goFile, "await", "", "after their warm-up, the rows from one-broker on wait until this `FILE` exists")
	flags.IntVar(&o.megabytes, "mb", 1000,
		"megabytes produced for the rows cpu, throughput, kafka-tools, catchup, self-healing, distant and near")

	flags.Func("part", "the `NUMBER` of a part of the row production, 1 to 4; may be repeated (default all)", func(text string) error {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > len(bench.Find("R1").Parts(1)) {
			return errors.New("there is no such part")
		}
		o.parts = append(o.parts, n)
		return nil
	})
	flags.IntVar(&o.partitions, "partitions", 9000, "partitions for the row of that name")
	flags.DurationVar(&o.long, "long", 130*time.Second, "how long the rows checkpoints, fsync and saturated measure")
	flags.DurationVar(&o.linkTime, "links-time", 15*time.Second, "how long the row links measures each load")
	numbersFlag(flags, &o.widths, "throughput-partitions", "the `NUMBERS` of partitions in the row throughput", 3, widthMax)
	numbersFlag(flags, &o.producers, "producers", "the `NUMBERS` of producers in the row throughput", 1, producersMax)
	numbersFlag(flags, &o.floods, "overload-producers", "the `NUMBERS` of producers in the row overload", 1, producersMax)
	flags.DurationVar(&o.latencyTime, "latency-time", time.Minute, "how long the row latency measures each rate")
	flags.StringVar(&o.chart, "chart", "", "an SVG `FILE` in which the row latency draws its percentiles against the rate")
	flags.Func("records", "a `FILE` of real records, from which the raw loads cut their values, to send them in lz4", o.readSample)
	flags.StringVar(&o.saveFile, "save", "", saveHelp)
	flags.StringVar(&o.profiles, "profile", "",
		"a `DIRECTORY` for CPU profiles of the millrace nodes, from further runs of throughput and overload")
	flags.BoolVar(&o.sync, "sync", true, "write back the files after each run whose CPU is compared, so that the host's CPU includes it")
	return flags
}

func (o *options) readSample(path string) error {
	corpus, err := sample.Read(path, "", 2*sample.RepeatedBytesMin)
	if err != nil {
		return err
	}
	for _, r := range corpus.Records {
		o.sample = append(o.sample, r.Value...)
	}
	if len(o.sample) < sample.RepeatedBytesMin {
		return fmt.Errorf("its values have %d bytes: take at least %d", len(o.sample), sample.RepeatedBytesMin)
	}
	return nil
}

// brokerFlags adds the flags that name the programs and their settings.
func (o *options) brokerFlags(flags *flag.FlagSet) {
	settingsFlag(flags, &o.settings, "set", "the millrace nodes")
	settingsFlag(flags, &o.kafkaSettings, "against-set", "the nodes of Apache Kafka")
	flags.StringVar(&o.binary, "binary", "bin/millrace", "the broker")
	flags.StringVar(&o.otherBinary, "other", "", "another build of millrace, which adds a column")
	flags.StringVar(&o.kafkaHome, "against-home", "", "an installed Apache Kafka; by default Maven fetches "+peer.KafkaVersion)
}

func listFlag(flags *flag.FlagSet, into *[]string, name, usage string, known []string) {
	flags.Func(name, usage+" (default "+strings.Join(*into, ",")+")", func(text string) error {
		*into = strings.Split(text, ",")
		for i, word := range *into {
			if known != nil && !slices.Contains(known, word) {
				return fmt.Errorf("%q is not one of %s", word, strings.Join(known, ", "))
			}
			if slices.Contains((*into)[:i], word) {
				return fmt.Errorf("%q is named twice", word)
			}
		}
		return nil
	})
}

func numbersFlag(flags *flag.FlagSet, into *[]int, name, usage string, low, high int) {
	preset := strings.ReplaceAll(strings.Trim(fmt.Sprint(*into), "[]"), " ", ",")
	flags.Func(name, usage+" (default "+preset+")", func(text string) error {
		*into = nil
		for word := range strings.SplitSeq(text, ",") {
			n, err := strconv.Atoi(word)
			if err != nil || n < low || n > high {
				return fmt.Errorf("%q is not a number between %d and %d", word, low, high)
			}
			*into = append(*into, n)
		}
		return nil
	})
}

func settingsFlag(flags *flag.FlagSet, into *[]string, name, usage string) {
	flags.Func(name, "`KEY=VALUE` for "+usage+"; may be repeated", func(text string) error {
		*into = append(*into, text)
		return peer.ParseSettings(*into)
	})
}

// settle checks the flags together, and drops the systems that are in none of the rows.
func (o *options) settle() error {
	switch {
	case min(o.rounds, o.repeats, o.megabytes, o.partitions) < 1 || max(o.megabytes, o.partitions) > 1e6:
		return errors.New("-rounds, -repeats, -mb and -partitions must be between 1 and 1000000")
	case o.long < retentionTime || o.long > longMax:
		return fmt.Errorf("-long must be between %v and %v", retentionTime, longMax)
	case min(o.linkTime, o.latencyTime) < time.Second || max(o.linkTime, o.latencyTime) > rowTimeout/2:
		return fmt.Errorf("-links-time and -latency-time must be between 1s and %v", rowTimeout/2)
	case min(o.warmMax, o.warmMore, o.limit) < 0:
		return errors.New("-warm-max, -warm-more and -limit must not be negative")
	case o.profiles != "" && !slices.Contains(o.rows, "throughput") && !slices.Contains(o.rows, "overload"):
		return errors.New("-profile needs the row throughput or overload")
	case o.chart != "" && !slices.Contains(o.rows, "latency"):
		return errors.New("-chart needs the row latency")
	case o.saveFile != "" && len(o.dirs) > 1:
		return errors.New("-save holds the figures of one directory: name it with -dirs")
	case o.saveFile != "" && o.sample != nil:
		return errors.New("-save holds the figures of the manual's loads: leave out -records")
	case !slices.ContainsFunc(o.systems, o.measures):
		return fmt.Errorf("none of the rows %v applies to the systems %v", o.rows, o.systems)
	}
	o.systems = slices.DeleteFunc(slices.Clone(o.systems), func(system string) bool { return !o.measures(system) })
	return nil
}

// measures reports whether a selected row applies to a system.
func (o *options) measures(system string) bool {
	contests := func(r contestRow) bool { return slices.Contains(o.rows, r.name) && slices.Contains(r.systems, system) }
	return o.rowsOf(system, o.dirs[0]) != nil || slices.ContainsFunc(contestRows(), contests)
}

func (o *options) rowsOf(system, dir string) (selected []row) {
	for _, r := range rows() {
		repeats := dir != o.dirs[0] && (r.rig().confined || system == kafka && (r.name == "kill" || r.name == "freeze"))
		if slices.Contains(o.rows, r.name) && slices.Contains(r.systems, system) && !repeats {
			selected = append(selected, r)
		}
	}
	return selected
}
