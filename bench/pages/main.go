// Command pages writes the figures of one build into the manual. It reads the files that bench/cluster has saved in a directory, and
// replaces what stands between the lines <!-- figures: NAME --> and <!-- end --> of each page. `make bench-figures` runs both.
//
//	go run ./bench/pages DIRECTORY PAGE...
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"millrace/bench/internal/command"
	"millrace/bench/internal/figures"
)

func main() { command.Main("bench-pages", run) }

// run changes no page unless it has every figure for all of them.
func run(_ context.Context, args []string) error {
	if len(args) < 2 {
		return errors.New("usage: pages DIRECTORY PAGE [PAGE ...]")
	}
	all, err := merged(args[0])
	if err != nil {
		return err
	}

	filled := map[string]string{}
	for _, path := range args[1:] {
		page, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if filled[path], err = fill(string(page), all); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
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
