package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"text/tabwriter"
	"time"

	"millrace/bench/compare"
	"millrace/bench/sample"
	"millrace/bench/tune/needs"
	"millrace/bench/tune/sizing"
)

const (
	bytesTolerance = 0.1
	coresTolerance = 1.0 / 3

	nodeCount = 3 // Each leads one partition, and has a replica of all.
	groups    = 2
)

// producerShape is how the producers of a file batch. The files take these in turn.
type producerShape struct {
	codec      string
	batchBytes int
}

func producerShapes() []producerShape {
	return []producerShape{{"lz4", 16 << 10}, {"zstd", 64 << 10}, {"none", 4 << 10}}
}

// sampleCheck is the check of one file.
type sampleCheck struct {
	binary, dir string
	megabytes   float64
	onlyBytes   bool

	producerShape
	corpus *sample.Corpus
	rate   float64 // records a second
}

func checkSamples(ctx context.Context, args []string) (missed error) {
	var c sampleCheck
	flags := flag.NewFlagSet("bench-sizing", flag.ContinueOnError)
	flags.StringVar(&c.binary, "binary", "bin/millrace", "the broker")
	flags.StringVar(&c.dir, "dir", "/var/tmp", "the directory below which data is written and removed")
	flags.Float64Var(&c.megabytes, "mb", 6, "the load's MB/s of keys, values and headers")
	flags.BoolVar(&c.onlyBytes, "only-bytes", false, "do not fail for the cores, which need a quiet host")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() == 0 || !(c.megabytes >= 1 && c.megabytes <= 1000) {
		return errors.New("name files of records after the flags, as in make bench-sizing RECORDS='a.json b.rec'; -mb is from 1 to 1000")
	}

	for i, path := range flags.Args() {
		c.producerShape = producerShapes()[i%len(producerShapes())]
		if err := c.run(ctx, path); err != nil {
			missed = errors.Join(missed, fmt.Errorf("%s: %w", path, err))
		}
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
	}
	return missed
}

func (c *sampleCheck) run(ctx context.Context, path string) (err error) {
	if c.corpus, err = sample.Read(path, "", sizing.FileBytesMax); err != nil {
		return err
	}
	c.rate = math.Round(c.megabytes * 1e6 * float64(len(c.corpus.Records)) / float64(max(c.corpus.Bytes, 1)))

	var estimate struct {
		Measured sizing.Result
		Computed needs.Needs
	}
	began := time.Now()
	err = runEstimate(ctx, c.binary, &estimate, "--sample", path, "--data-dir", c.dir, "--node", "volume=1GB/s", // The volume is not tried.
		fmt.Sprint("--rate=", c.rate), "--codec", c.codec, fmt.Sprintf("--batch=%dB", c.batchBytes),
		fmt.Sprint("--nodes=", nodeCount), fmt.Sprint("--partitions=", nodeCount), fmt.Sprint("--groups=", groups))
	if err != nil {
		return err
	}
	took := time.Since(began)

	var actual observed
	if err := errors.Join(c.observeLife(ctx, &actual), c.observeLinks(ctx, &actual)); err != nil {
		return err
	}
	fmt.Printf("\n%s: %.0f records/s, %s in batches of %d bytes; the estimate took %v\n",
		c.corpus.Name, c.rate, c.codec, c.batchBytes, took.Round(time.Second))
	for _, warning := range estimate.Measured.Warnings {
		fmt.Println("it warns: " + warning)
	}
	return c.compare(estimate.Measured.Costs, estimate.Computed.Node, actual)
}

func (c *sampleCheck) compare(costs needs.Costs, node needs.Node, actual observed) (missed error) {
	b := costs.Bytes
	coresOffMax := coresTolerance
	if c.onlyBytes {
		coresOffMax = math.Inf(1)
	}

	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "FIGURE\tESTIMATED\tTHREE NODES\tOFF BY")
	for _, row := range []struct {
		name                      string
		estimated, actual, offMax float64
	}{
		{"the batches, B/record", b.Batches, actual.Batches, bytesTolerance},
		{"on disk as it arrives, B/record", b.Young, actual.Young, bytesTolerance},
		{"on disk at rest, B/record", b.AtRest, actual.AtRest, bytesTolerance},
		{"on a compressed link, B/record", b.ToFollowerCompressed, actual.ToFollowerCompressed, bytesTolerance},
		{"a replay from another zone, B/record", b.ReplayFromOtherZone, actual.ReplayFromOtherZone, bytesTolerance},
		{"a node's volume, MB/s", node.Volume / 1e6, actual.Volume / 1e6, bytesTolerance},
		{"its network in, MB/s", node.NetworkIn / 1e6, actual.NetworkIn / 1e6, bytesTolerance},
		{"its network out, MB/s", node.NetworkOut / 1e6, actual.NetworkOut / 1e6, bytesTolerance},
		{"its cores", node.Cores, actual.Cores, coresOffMax},
		{"of those, for compression", c.rate * costs.CPU.Compression / 1e6, actual.workerCores, math.Inf(1)}, // It tells where a miss is.
	} {
		off := row.estimated/row.actual - 1
		fmt.Fprintf(w, "%s\t%s\t%s\t%+.1f %%\n", row.name, compare.Number(row.estimated), compare.Number(row.actual), 100*off)
		if !(math.Abs(off) <= row.offMax) {
			missed = errors.Join(missed, fmt.Errorf("%s is off by more than %.0f %%", row.name, 100*row.offMax))
		}
	}
	return errors.Join(missed, w.Flush())
}
