package main

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"

	"millrace/sim/overlay"
)

// buildDir holds the overlay and the program, below the root.
const buildDir = "tmp/sim"

// build compiles the scenarios, and returns a runner for the program.
func build(ctx context.Context, opts options) (*runner, error) {
	module, err := goEnv(ctx, nil, "GOMOD")
	if err != nil {
		return nil, err
	}
	root := filepath.Dir(module[0])
	if err := opts.checkTests(root); err != nil { // A typo should not cost a build.
		return nil, err
	}

	tools, err := chooseToolchain(ctx)
	if err != nil {
		return nil, err
	}
	o, err := overlay.Runtime(tools.root)
	if err != nil {
		return nil, fmt.Errorf("the simulation's edits of the runtime do not fit %s: %w; "+
			"run `GOTOOLCHAIN=%s make sim`, or adapt sim/overlay/runtime.go", tools.version, err, overlay.Toolchain)
	}
	if err := insertProbes(o, root); err != nil {
		return nil, err
	}
	r := &runner{root: root, jobs: opts.jobs}
	if opts.cover {
		r.coverage, err = insertCounters(o, root)
	} else if opts.mutants > 0 {
		if r.mutants, err = insertMutants(o, root, opts.mutants, opts.draw); err == nil {
			r.mutants, err = selectMutants(r.mutants, regexp.MustCompile(opts.only))
		}
	}
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(root, buildDir)
	index, err := o.Write(dir)
	if err != nil {
		return nil, err
	}
	fmt.Println("building; the first time takes a few minutes")
	r.binary = filepath.Join(dir, "scenario.test")
	// The compiler's flags are the Makefile's, so the build cache serves `make sim` and `go run ./sim` alike.
	cmd := tools.command(ctx, "test", "-c", "-vet=off", "-toolexec=env GOGC=400", "-gcflags=all=-dwarf=false", "-trimpath", "-ldflags=-w",
		"-tags=sim,invariants", "-overlay", index, "-o", r.binary, "./sim/scenario")
	cmd.Dir = root
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("build with %s: %w", tools.version, err)
	}
	return r, nil
}
