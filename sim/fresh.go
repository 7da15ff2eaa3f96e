package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"strings"
)

// freshSeedMin leaves the lower seeds to the batches that are fixed.
const freshSeedMin = 1_000_000

func currentCommit(ctx context.Context) (string, error) {
	cmd := exec.CommandContext(ctx, "git", "rev-parse", "HEAD")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("-fresh needs a git clone; elsewhere choose a seed with -first: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// firstSeedOf spreads commits over so many seeds that their batches hardly ever overlap.
func firstSeedOf(commit string) uint64 {
	return freshSeedMin + uint64(crc32.ChecksumIEEE([]byte(commit)))
}
