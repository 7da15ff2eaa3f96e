package main

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"

	"millrace/bench/compare"
	"millrace/bench/internal/figures"
)

const saveHelp = "a JSON `FILE` for the figures, from which bench/pages writes the manual's tables"

// save writes the table to the file of -save.
func (o *options) save(ctx context.Context, t *table, host compare.Host) error {
	version, err := exec.CommandContext(ctx, o.binary, "--version").Output()
	if err != nil {
		return fmt.Errorf("%s --version: %w", o.binary, err)
	}
	r := &figures.Run{Notes: t.notes}
	r.Setup.Build, _, _ = strings.Cut(string(version), " go1.")
	r.Setup.Host = fmt.Sprintf("%s, %d CPUs, Linux %s, %s", host.CPU, host.CPUs, host.Kernel, host.FileSystem)

	if slices.Contains(o.systems, kafka) {
		spec, err := o.specOf(ctx, kafka, rig{}, t.progress)
		if err != nil {
			return err
		}
		r.Kafka = fmt.Sprintf("Apache Kafka %s on Java %s", spec.Version, spec.Java)
	}

	for c, values := range t.rounds {
		r.Append(c.figure, c.system, values)
	}
	return r.Save(o.saveFile)
}
