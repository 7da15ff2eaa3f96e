// Command pages writes the figures of one build into the manual. It reads the files that bench/cluster has saved in a directory, and
// replaces what stands between the lines <!-- figures: NAME --> and <!-- end --> of each page. `make bench-figures` runs both.
//
//	go run ./bench/pages [-incomplete] DIRECTORY PAGE...
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"millrace/bench/internal/command"
	"millrace/bench/internal/figures"
)

func main() { command.Main("bench-pages", run) }

// run changes no page unless it has every figure for all of them, or is told that it has not.
func run(_ context.Context, args []string) error {
	flags := flag.NewFlagSet("bench-pages", flag.ContinueOnError)
	incomplete := flags.Bool("incomplete", false, "write the pages although figures are missing, whose lines then say so")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if args = flags.Args(); len(args) < 2 {
		return errors.New("usage: pages [-incomplete] DIRECTORY PAGE [PAGE ...]")
	}
	all, err := merged(args[0])
	if err != nil {
		return err
	}

	w := &writer{Run: all}
	filled := map[string]string{}
	for _, path := range args[1:] {
		page, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if filled[path], err = w.fill(string(page)); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}

	if w.missing != nil && !*incomplete {
		return fmt.Errorf("these were not measured on both millrace and kafka; -incomplete writes the pages without them:\n  %s",
			strings.Join(w.missing, "\n  "))
	}

	for path, page := range filled {
		if err := os.WriteFile(path, []byte(page), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// merged returns the runs in a directory as one.
func merged(dir string) (*figures.Run, error) {
	paths, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil || len(paths) == 0 {
		return nil, fmt.Errorf("%s has no figures: `make bench-figures` measures them", dir)
	}

	all := &figures.Run{}
	for i, path := range paths {
		r, err := figures.Load(path)
		if err != nil {
			return nil, err
		}
		if i > 0 && r.Setup != all.Setup {
			return nil, fmt.Errorf("%s is of %v, but %s of %v: a page has one build and one host", path, r.Setup, paths[0], all.Setup)
		}
		all.Add(r)
	}
	return all, nil
}
