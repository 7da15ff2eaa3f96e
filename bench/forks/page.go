package main

import (
	"fmt"
	"os"
	"strings"
)

// withSaving returns a page in which the table row that begins with a fork's name has saving as its last cell.
func withSaving(page, name, saving string) (string, error) {
	lines := strings.Split(page, "\n")
	for i, line := range lines {
		if strings.HasPrefix(line, "| "+name+" |") {
			lastCell := strings.LastIndexByte(strings.TrimSuffix(line, "|"), '|')
			lines[i] = line[:lastCell] + "| " + saving + " |"
			return strings.Join(lines, "\n"), nil
		}
	}
	return "", fmt.Errorf("no row of a table begins with %q: add one", name)
}

// checkPage fails unless the page at path has a row for each fork. A missing one would otherwise show only after its measurement.
func checkPage(path string, forks []fork) error {
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	for _, f := range forks {
		if _, err := withSaving(string(page), f.name, ""); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// writeSaving changes only one fork's row, so a run of some forks keeps the figures of the others.
func writeSaving(path, name, saving string) error {
	old, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	page, err := withSaving(string(old), name, saving)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(page), 0o644)
}
