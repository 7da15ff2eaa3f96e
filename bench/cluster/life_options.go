package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"millrace/bench/compare"
	"millrace/bench/sample"
)

const lifeUsage = `Name files of records, each of at least 2 MiB, or directories of such files:

    make bench-life RECORDS=samples/ ARGS=-quick

` + recordsUsage

// lifeOptions uses the age, the rate, the partitions and the megabytes of a study, but not its time.
type lifeOptions struct {
	*study
	shapes, corpusNames, otherRows []string
	resultsFile                    string
	again, printOnly               bool

	linkMbit, volumeMB               int
	steadyTime, peakTime, volumeTime time.Duration
	still, timeout                   time.Duration
}

// quickFlags returns what -quick stands for.
func quickFlags() map[string]string {
	return map[string]string{"age": "2s", "mb": "250", "steady-time": "6s", "peak-time": "3s", "volume-time": "6s",
		"still": "1s", "warm-max": "3m", "timeout": "2m"}
}

func parseLife(args []string) (*lifeOptions, error) {
	o := &lifeOptions{
		study: &study{
			options: &options{systems: []string{millrace, kafka}, producers: []int{1, 8, 32}},
			streams: map[streamKey]*sample.Stream{},
		},
		shapes:    []string{"lz4", "zstd"},
		otherRows: []string{"stored"},
	}
	for _, r := range lifeRows() {
		o.rows = append(o.rows, r.name)
	}

	flags := o.lifeFlags()
	var preset []string
	for _, name := range slices.Sorted(maps.Keys(quickFlags())) {
		preset = append(preset, "-"+name+" "+quickFlags()[name])
	}
	quick := flags.Bool("quick", false, "about half an hour for five files: unless they are given, "+strings.Join(preset, " "))
	if err := o.parseAmongFiles(flags, args); err != nil {
		return nil, err
	}
	if *quick {
		missing := quickFlags()
		flags.Visit(func(given *flag.Flag) { delete(missing, given.Name) })
		for name, value := range missing {
			if err := flags.Set(name, value); err != nil {
				return nil, err
			}
		}
	}
	return o, o.settleLife()
}

func (o *lifeOptions) lifeFlags() *flag.FlagSet {
	flags := flag.NewFlagSet("bench-life", flag.ContinueOnError)
	flags.Usage = func() {
		fmt.Fprintf(flags.Output(), "%s\n\n", lifeUsage)
		flags.PrintDefaults()
	}
	listFlag(flags, &o.otherRows, "other-rows", "the rows in which the build of -other takes part", o.rows)
	listFlag(flags, &o.rows, "rows", "what to measure", o.rows)
	listFlag(flags, &o.systems, "systems", "the brokers", []string{millrace, kafka, other})
	listFlag(flags, &o.shapes, "shapes", "the batches: 20 records in lz4, 500 in zstd, or none for uncompressed single records",
		[]string{"lz4", "zstd", "none"})
	flags.Func("corpora", "the `NAMES` of some of the files, without .rec, .gz and .xz (default all)", func(text string) error {
		o.corpusNames = strings.Split(text, ",")
		return nil
	})
	o.brokerFlags(flags)

	flags.StringVar(&o.resultsFile, "results", "bench-results/life.json", "the `FILE` of the measurements; those in it are not taken again")
	flags.BoolVar(&o.again, "again", false, "take the selected measurements again, and replace those in the file")
	flags.BoolVar(&o.printOnly, "print", false, "only print the file's tables")
	flags.StringVar(&o.saveFile, "save", "", saveHelp)
	flags.StringVar(&o.goFile, "await", "", "after the rows that count bytes and the warm-up, wait until this `FILE` exists")
	flags.StringVar(&o.dir, "dir", "/var/tmp", "the directory below which the three nodes' data is written and removed")

	flags.DurationVar(&o.age, "age", 5*time.Second, "the brokers' "+ageConfig+", in all rows")
	flags.IntVar(&o.megabytes, "mb", 400, "megabytes of keys and values that are stored and replayed, and the most that is read of a file")
	flags.IntVar(&o.partitions, "partitions", 24, "partitions in the rows steady, compacted, peak and volume")
	flags.IntVar(&o.rate, "rate", 40_000, "records a second in the rows steady and compacted")
	numbersFlag(flags, &o.producers, "producers", "the `NUMBERS` of producers in the row peak", 1, producersMax)
	flags.IntVar(&o.linkMbit, "link-mbit", 500, "Mbit/s of the link in the row link, and of the consumer's quota in the row quota")
	flags.IntVar(&o.volumeMB, "volume-mb", 20, "MB/s of the volume in the row volume")

	flags.DurationVar(&o.steadyTime, "steady-time", 30*time.Second, "how long the rows steady and compacted produce")
	flags.DurationVar(&o.peakTime, "peak-time", 8*time.Second, "how long each number of producers runs in the row peak")
	flags.DurationVar(&o.volumeTime, "volume-time", 30*time.Second, "how long the row volume produces")
	flags.DurationVar(&o.still, "still", stillTime, "how long a directory must keep its size for compression to count as done")
	flags.DurationVar(&o.warmMax, "warm-max", 12*time.Minute, "how long three nodes of Kafka may warm up; a single one gets a tenth")
	flags.DurationVar(&o.timeout, "timeout", 10*time.Minute, "how long a measurement may take before it fails")
	return flags
}

func (o *lifeOptions) settleLife() error {
	shortest := min(o.age, o.steadyTime, o.peakTime, o.volumeTime, o.still, o.timeout)
	switch {
	case o.printOnly:
		return nil
	case min(o.megabytes, o.rate, o.linkMbit, o.volumeMB) < 1 || max(o.megabytes, o.linkMbit, o.volumeMB) > 100_000:
		return errors.New("-mb, -rate, -link-mbit and -volume-mb must be at least 1, and all but -rate at most 100000")
	case o.partitions < leaders || o.partitions > widthMax:
		return fmt.Errorf("-partitions must be between %d and %d", leaders, widthMax)
	case shortest < 100*time.Millisecond || o.warmMax < 0:
		return errors.New("-age, -still, -timeout and the rows' times must be at least 100ms, and -warm-max must not be negative")
	case o.otherBinary == "" && slices.Contains(o.systems, other):
		return errors.New("the system other needs -other PROGRAM")
	case o.paths == nil:
		return fmt.Errorf("there are no records to measure. %s", lifeUsage)
	}
	return nil
}

// readCorpora reads the files, and keeps those that -corpora names.
func (o *lifeOptions) readCorpora() (err error) {
	o.corpora, err = readCorpora(o.paths, max(o.topicBytes(), 2*sample.RepeatedBytesMin))
	if err != nil || o.corpusNames == nil {
		return err
	}

	var known []string
	for _, c := range o.corpora {
		known = append(known, c.Name)
	}
	for _, name := range o.corpusNames {
		if !slices.Contains(known, name) {
			return fmt.Errorf("-corpora: %q is not one of %s", name, strings.Join(known, ", "))
		}
	}
	o.corpora = slices.DeleteFunc(o.corpora, func(c *sample.Corpus) bool { return !slices.Contains(o.corpusNames, c.Name) })
	return nil
}

// cases returns each corpus in each shape.
func (o *lifeOptions) cases() (all []streamKey) {
	for _, c := range o.corpora {
		for _, b := range batchings() {
			if slices.Contains(o.shapes, b.Codec) {
				all = append(all, streamKey{c, b})
			}
		}
	}
	return all
}

// method describes all that measurements must have in common to make one table.
func (o *lifeOptions) method() []string {
	host := compare.HostOf(o.dir)
	return []string{
		fmt.Sprintf("%s, %d CPUs shared by all nodes and the load; Linux %s", host.CPU, host.CPUs, host.Kernel),
		fmt.Sprintf("In all rows millrace has its defaults, but for %s=%d.", ageConfig, o.age.Milliseconds()),
		fmt.Sprintf("Three nodes on %s, in three racks, with three replicas and acks=all; one node on a modelled volume, with acks=1.",
			host.FileSystem),
		fmt.Sprintf("-mb %d -partitions %d -rate %d -link-mbit %d -volume-mb %d", o.megabytes, o.partitions, o.rate, o.linkMbit, o.volumeMB),
		fmt.Sprintf("-steady-time %v -peak-time %v -volume-time %v", o.steadyTime, o.peakTime, o.volumeTime),
	}
}

// describeBuilds returns each system's version and further settings. It fails if one cannot run.
func (o *lifeOptions) describeBuilds(ctx context.Context, progress io.Writer) (map[string]string, error) {
	builds := map[string]string{}
	for _, system := range o.systems {
		var build string
		if isKafka(system) {
			spec, err := o.specOf(ctx, system, rig{}, progress)
			if err != nil {
				return nil, fmt.Errorf("%w\n-systems millrace runs without Kafka", err)
			}
			build = fmt.Sprintf("Apache Kafka %s on Java %s", spec.Version, spec.Java)
		} else {
			var err error
			if build, err = describeProgram(ctx, o.binaryOf(system)); err != nil {
				return nil, err
			}
		}
		builds[system] = strings.Join(append([]string{build}, o.settingsOf(system)...), " and ")
	}
	return builds, nil
}

// describeProgram adds a hash to the version, which all builds between two releases share.
func describeProgram(ctx context.Context, program string) (string, error) {
	command := exec.CommandContext(ctx, program, "--version")
	version, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("%s --version: %w", program, err)
	}
	release, _, _ := strings.Cut(strings.TrimSpace(string(version)), " go1.")

	content, err := os.ReadFile(command.Path)
	hash := sha256.Sum256(content)
	return fmt.Sprintf("%s, SHA-256 %x", release, hash[:4]), err
}
