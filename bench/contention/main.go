package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/internal/command"
	"millrace/bench/peer"
)

type options struct {
	loads                                        []load
	settings                                     []string
	dir                                          string
	procs, connections, partitions, seconds, top int
}

func parse(args []string) (*options, error) {
	o := &options{loads: loads()}
	var names []string
	for _, l := range loads() {
		names = append(names, l.name)
	}
	flags := flag.NewFlagSet("bench-contention", flag.ContinueOnError)
	flags.Func("loads", "what to profile (default "+strings.Join(names, ",")+")", func(text string) error {
		o.loads = nil
		for name := range strings.SplitSeq(text, ",") {
			i := slices.Index(names, name)
			if i < 0 {
				return fmt.Errorf("%q is not one of %s", name, strings.Join(names, ", "))
			}
			o.loads = append(o.loads, loads()[i])
		}
		return nil
	})
	flags.Func("set", "`KEY=VALUE` for the brokers; may be repeated", func(text string) error {
		o.settings = append(o.settings, text)
		return peer.ParseSettings(o.settings)
	})
	flags.StringVar(&o.dir, "dir", "/var/tmp", "directory below which data is written and removed")
	flags.IntVar(&o.procs, "procs", 16, "GOMAXPROCS of the brokers")
	flags.IntVar(&o.connections, "connections", 32, "producers, or readers for the fetch load")
	flags.IntVar(&o.partitions, "partitions", 256, "partitions of the topic")
	flags.IntVar(&o.seconds, "seconds", 10, "length of each profile")
	flags.IntVar(&o.top, "top", 4, "goroutines and locks to show")
	switch err := flags.Parse(args); {
	case err != nil:
		return nil, err
	case flags.NArg() > 0:
		return nil, fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	case min(o.procs, o.connections, o.partitions, o.seconds, o.top) < 1:
		return nil, errors.New("-procs, -connections, -partitions, -seconds and -top must be at least 1")
	case o.procs > 1024 || o.seconds > 60:
		return nil, errors.New("-procs takes at most 1024, -seconds at most 60")
	}
	return o, nil
}

func main() {
	command.Main("bench-contention", func(ctx context.Context, args []string) error { return run(ctx, args, os.Stdout, os.Stderr) })
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	o, err := parse(args)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "millrace-bench-contention-")
	if err != nil {
		return fmt.Errorf("-dir: %w", err)
	}
	defer os.RemoveAll(dir)
	fmt.Fprintln(progress, "building the broker and finding its critical sections")
	binary := filepath.Join(dir, "millrace")
	if _, err := goTool(ctx, "build", "-ldflags=-s -w", "-o", binary, brokerPackage); err != nil {
		return err
	}
	found, err := findSections(ctx)
	if err != nil {
		return err
	}
	os.Setenv("GOMAXPROCS", strconv.Itoa(o.procs)) // Only the brokers see this; the runtime of this process has already read it.
	host := compare.HostOf(dir)
	fmt.Fprintf(out, "GOMAXPROCS=%d, %d connections, %d partitions; %s, %d CPUs, Linux %s, %s\n",
		o.procs, o.connections, o.partitions, host.CPU, host.CPUs, host.Kernel, host.FileSystem)
	fmt.Fprintln(out, "Shares are of the broker's CPU time. A lock's share is the sum over all its instances.")
	for i, l := range o.loads {
		fmt.Fprintf(progress, "%s (%d of %d): profiling for %d s\n", l.name, i+1, len(o.loads), o.seconds)
		recordings, err := l.record(ctx, o, binary, dir)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		for node, r := range recordings {
			p, err := r.Parse()
			if err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			title := l.name
			if l.nodes > 1 {
				title += fmt.Sprintf(", node %d", node+1)
			}
			if err := report(out, title, p, found, o.top); err != nil {
				return err
			}
		}
	}
	return nil
}
