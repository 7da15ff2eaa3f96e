// Command forks measures what each fork of the hot path saves, in alternating runs with and without it. It is also the broker that
// it starts, since only a program of this module can give a broker other thresholds.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"millrace/bench/compare"
	"millrace/bench/internal/command"
	"millrace/bench/volume"
	"millrace/cmd/cli"
	"millrace/cmd/cli/base"
	"millrace/internal/hotpath"
)

// thresholdsSetting carries the thresholds as JSON among a broker's settings. serve takes it out.
const thresholdsSetting = "thresholds="

// onVolume in place of a directory puts all data on one modelled cloud volume.
const onVolume = "volume"

func main() {
	volume.ServeIfAsked()
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		os.Exit(serve(os.Args[1:]))
	}
	command.Main("bench-forks", func(ctx context.Context, args []string) error { return run(ctx, args, os.Stdout) })
}

func serve(args []string) (exitCode int) {
	var t hotpath.Thresholds
	at := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, thresholdsSetting) })
	if at < 0 || json.Unmarshal([]byte(args[at][len(thresholdsSetting):]), &t) != nil {
		fmt.Fprintln(os.Stderr, "bench-forks: serve is for the brokers that the command starts itself")
		return 2
	}
	app := base.App{Args: slices.Delete(args, at-1, at+1), Out: os.Stdout, Err: os.Stderr, Context: hotpath.With(context.Background(), t)}
	return cli.Run(&app)
}

func run(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("bench-forks", flag.ContinueOnError)
	pattern := flags.String("forks", ".", "measure the forks whose names match this `regexp`")
	dir := flags.String("dir", "/var/tmp", "the directory below which data is written and removed, or '"+onVolume+
		"' for a modelled cloud volume, which needs root")
	limit := flags.Duration("time", 2*time.Minute, "how long to go on with a fork that has no verdict yet")
	page := flags.String("page", "", "a Markdown `FILE`, such as docs/contributing/hot-path.md, whose table gets each fork's saving")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q; -help lists the flags", flags.Arg(0))
	}
	chosen, err := choose(*pattern)
	if err != nil {
		return err
	}
	if *page != "" {
		if err := checkPage(*page, chosen); err != nil {
			return err
		}
	}
	if *dir != onVolume {
		return report(ctx, chosen, *dir, *page, *limit, out)
	}
	parent, err := os.MkdirTemp("", "millrace-bench-forks-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(parent)
	v, err := volume.Mount(filepath.Join(parent, onVolume))
	if err != nil {
		return err
	}
	if err = v.Limit(volume.Typical()); err == nil {
		err = report(ctx, chosen, v.Dir, *page, *limit, out)
	}
	return errors.Join(err, v.Close())
}

// report prints a line for each fork, and writes its saving to page unless that is empty. A fork that fails does not keep the
// others from running.
func report(ctx context.Context, chosen []fork, dir, page string, limit time.Duration, out io.Writer) (err error) {
	host := compare.HostOf(dir)
	fmt.Fprintf(out, "%s (%s); %s, %d CPUs shared by all nodes and the load; Linux %s\n\n",
		dir, host.FileSystem, host.CPU, host.CPUs, host.Kernel)
	fmt.Fprintln(out, "| Fork | Load | Figure | With | Without | Saves, % (95 % interval) | Pairs | Verdict |")
	fmt.Fprintln(out, "|---|---|---|--:|--:|--:|--:|---|")
	for _, f := range chosen {
		p, failed := f.measure(ctx, dir, limit)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", f.name, failed))
			continue
		}
		fmt.Fprintf(out, "| %s | %s | %s | %s |\n", f.name, f.load.name, f.figure.name, p)
		if page != "" {
			err = errors.Join(err, writeSaving(page, f.name, p.savingText()))
		}
	}
	return err
}

func choose(pattern string) ([]fork, error) {
	matcher, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("-forks: %w", err)
	}
	var names []string
	chosen := slices.DeleteFunc(forks(), func(f fork) bool {
		names = append(names, f.name)
		return !matcher.MatchString(f.name)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("-forks %q matches none of: %s", pattern, strings.Join(names, "; "))
	}
	return chosen, nil
}
