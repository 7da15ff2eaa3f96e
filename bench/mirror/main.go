// Command mirror measures `millrace mirror` beside MirrorMaker 2. Both copy from one Apache Kafka into a new millrace broker.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"millrace/bench/internal/command"
	"millrace/bench/peer"
)

const (
	mirror      = "millrace mirror"
	mirrorMaker = "MirrorMaker 2"
	rowTimeout  = 10 * time.Minute
)

type options struct {
	binary, kafkaHome, dir                 string
	rows                                   []string
	rounds, megabytes, seconds, partitions int
}

func parse(args []string) (*options, error) {
	o, known := &options{}, []string{"copy", "lag", "promote"}
	flags := flag.NewFlagSet("bench-mirror", flag.ContinueOnError)
	rows := flags.String("rows", strings.Join(known, ","), "what to measure")
	flags.StringVar(&o.binary, "binary", "bin/millrace", "the broker")
	flags.StringVar(&o.kafkaHome, "against-home", "",
		"an installed Apache Kafka as the source; by default Maven fetches "+peer.KafkaVersion)
	flags.StringVar(&o.dir, "dir", "/var/tmp", "directory below which data is written and removed")
	flags.IntVar(&o.rounds, "rounds", 3, "repetitions; the table shows median and range")
	flags.IntVar(&o.megabytes, "mb", 2000, "megabytes of the first copy")
	flags.IntVar(&o.seconds, "seconds", 20, "how long the lag is measured, after half as long a warm-up")
	flags.IntVar(&o.partitions, "partitions", 1000, "partitions of the large promotion")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	o.rows = strings.Split(*rows, ",")
	switch {
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	case slices.ContainsFunc(o.rows, func(row string) bool { return !slices.Contains(known, row) }):
		return nil, fmt.Errorf("-rows takes %s", strings.Join(known, ", "))
	case min(o.rounds, o.megabytes, o.seconds, o.partitions) < 1 || max(o.megabytes, o.seconds, o.partitions) > 1e6:
		return nil, errors.New("-rounds, -mb, -seconds and -partitions must be between 1 and 1000000")
	}
	return o, nil
}

func main() { command.Main("bench-mirror", run) }

func say(text string) { fmt.Fprintln(os.Stderr, text) }

func run(ctx context.Context, args []string) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "millrace-bench-mirror-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := &bench{options: o, dir: dir}
	b.maker, err = peer.MirrorMaker(ctx, say)
	if err != nil {
		return err
	}
	spec, err := peer.Kafka(ctx, o.kafkaHome, []string{"offsets.topic.num.partitions=1"}, say)
	if err != nil {
		return err
	}
	b.source, err = spec.Start(ctx, dir, nil)
	if err != nil {
		return err
	}
	defer b.source.Kill()
	for _, row := range o.rows {
		err = map[string]func(context.Context) error{"copy": b.firstCopy, "lag": b.lag, "promote": b.promote}[row](ctx)
		if err != nil {
			break
		}
	}
	fmt.Printf("From Apache Kafka %s; MirrorMaker %s. Median (range) of %d rounds.\n\n", spec.Version, b.maker.Version, o.rounds)
	return errors.Join(err, b.figures.print())
}

// figures holds the samples by measured quantity and system.
type figures struct {
	names   []string
	samples map[[2]string][]float64
}

func (f *figures) add(name, system string, value float64) {
	if f.samples == nil {
		f.samples = map[[2]string][]float64{}
	}
	if !slices.Contains(f.names, name) {
		f.names = append(f.names, name)
	}
	f.samples[[2]string{name, system}] = append(f.samples[[2]string{name, system}], value)
	say(fmt.Sprintf("%s, %s: %.2f", system, name, value))
}

func (f *figures) print() error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "\t%s\t%s\tratio\n", mirror, mirrorMaker)
	for _, name := range f.names {
		var medians []float64
		fmt.Fprint(w, name)
		for _, system := range []string{mirror, mirrorMaker} {
			if s := slices.Sorted(slices.Values(f.samples[[2]string{name, system}])); len(s) > 0 {
				medians = append(medians, (s[(len(s)-1)/2]+s[len(s)/2])/2)
				fmt.Fprintf(w, "\t%.2f (%.2f-%.2f)", medians[len(medians)-1], s[0], s[len(s)-1])
			} else {
				fmt.Fprint(w, "\t-")
			}
		}
		if len(medians) == 2 {
			fmt.Fprintf(w, "\t%.2f", medians[0]/medians[1])
		}
		fmt.Fprintln(w)
	}
	return w.Flush()
}
