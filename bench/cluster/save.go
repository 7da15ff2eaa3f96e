package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/internal/figures"
)

const saveHelp = "a JSON `FILE` for the figures, from which bench/pages writes the manual's tables"

// saved returns the table as bench/pages reads it.
func (t *table) saved() *figures.Run {
	r := &figures.Run{Compilers: t.compilers}
	for c, values := range t.rounds {
		r.Append(c.figure, c.system, values)
		r.Direct(c.figure, directionOf(c.figure))
	}
	return r
}

// save adds the setup to a run, and writes it to the file of -save. It does so after an interrupt too.
func (o *options) save(ctx context.Context, r *figures.Run, host compare.Host) error {
	ctx = context.WithoutCancel(ctx)
	version, err := exec.CommandContext(ctx, o.binary, "--version").Output()
	if err != nil {
		return fmt.Errorf("%s --version: %w", o.binary, err)
	}
	r.Setup.Build, _, _ = strings.Cut(string(version), " go1.")
	r.Setup.Host = fmt.Sprintf("%s, %d CPUs, Linux %s, %s", host.CPU, host.CPUs, host.Kernel, host.FileSystem)

	if slices.Contains(o.systems, kafka) {
		spec, err := o.specOf(ctx, kafka, rig{}, io.Discard)
		if err != nil {
			return err
		}
		r.Kafka = fmt.Sprintf("Apache Kafka %s on Java %s", spec.Version, spec.Java)
	}
	return r.Save(o.saveFile)
}
