package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"millrace/sim/overlay"
)

// buildDir holds the overlay and the program, below the root.
const buildDir = "tmp/sim"

// build compiles the scenarios, and returns a runner for the program.
func build(ctx context.Context, opts options) (*runner, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOROOT", "GOVERSION", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	env := strings.Split(string(out), "\n")
	goroot, version, root := env[0], env[1], filepath.Dir(env[2])
	if err := opts.checkTests(root); err != nil { // A typo should not cost a build.
		return nil, err
	}
	o, err := overlay.Runtime(goroot)
	if err != nil {
		return nil, fmt.Errorf("the simulation edits the runtime of %s, and does not fit %s: %w; "+
			"install that release, or adapt sim/overlay/runtime.go", overlay.GoRelease, version, err)
	}
	if err := insertProbes(o, root); err != nil {
		return nil, err
	}
	if err := insertTimerProbes(o, root); err != nil {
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
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-toolexec=env GOGC=400", "-gcflags=all=-dwarf=false", "-ldflags=-w",
		"-tags=sim,invariants", "-overlay", index, "-o", r.binary, "./sim/scenario")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = root, append(os.Environ(), "CGO_ENABLED=0"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("build with %s (the overlay is written for %s): %w", version, overlay.GoRelease, err)
	}
	return r, nil
}
