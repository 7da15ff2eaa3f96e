package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"millrace/sim/overlay"
)

// build compiles the scenarios, and returns a runner for the program.
func build(ctx context.Context, jobs int) (*runner, error) {
	out, err := exec.CommandContext(ctx, "go", "env", "GOROOT", "GOVERSION", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	env := strings.Split(string(out), "\n")
	goroot, version, root := env[0], env[1], filepath.Dir(env[2])
	o, err := overlay.Runtime(goroot)
	if err != nil {
		return nil, fmt.Errorf("the simulation edits the runtime of %s, and does not fit %s: %w; "+
			"install that release, or adapt sim/overlay/runtime.go", overlay.GoRelease, version, err)
	}
	if err := insertProbes(o, root); err != nil {
		return nil, err
	}
	dir := filepath.Join(root, "tmp", "sim")
	index, err := o.Write(dir)
	if err != nil {
		return nil, err
	}
	fmt.Println("building; the first time takes a few minutes")
	binary := filepath.Join(dir, "scenario.test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-ldflags=-w", "-tags=sim,invariants", "-overlay", index,
		"-o", binary, "./sim/scenario")
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = root, append(os.Environ(), "CGO_ENABLED=0"), os.Stdout, os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("build with %s (the overlay is written for %s): %w", version, overlay.GoRelease, err)
	}
	return &runner{root, binary, jobs}, nil
}
