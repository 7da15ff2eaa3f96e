// Command check runs what a change calls for: the simulation's scripts, the tests of the changed packages, also with the race detector,
// the suites that table.go names for them, new and changed tests several times, and lint. `make check` calls it from the root of the repository.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func main() {
	base := flag.String("base", "", "the `commit` to compare with (default HEAD if the tree has changes, and otherwise its parent)")
	dryRun := flag.Bool("n", false, "only print the commands")
	flag.Parse()
	if err := run(*base, *dryRun); err != nil {
		fmt.Fprintln(os.Stderr, "check:", err)
		os.Exit(1)
	}
}

func run(base string, dryRun bool) error {
	changes, err := changesSince(base)
	if err != nil {
		return err
	}
	dirs, err := lines("go", "list", "-e", "-f", "{{if or .GoFiles .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}", "./...")
	if err != nil {
		return err
	}
	p := newPlan(changes, func(dir string) bool { return dir != scriptsDir && slices.Contains(dirs, "millrace/"+dir) })

	began := time.Now()
	steps := p.steps()
	for i, args := range steps {
		fmt.Printf("== step %d of %d: make %s\n", i+1, len(steps), quoted(args))
		if dryRun {
			continue
		}
		step := exec.Command("make", append([]string{"--no-print-directory", "--silent"}, args...)...)
		step.Env = append(os.Environ(), "MAKEFLAGS=", "ARGS=") // The step must not inherit those of `make check`.
		step.Stdout = os.Stdout
		step.Stderr = os.Stderr
		if err := step.Run(); err != nil {
			return fmt.Errorf("make %s: %w", quoted(args), err)
		}
	}

	if !dryRun {
		fmt.Printf("== passed in %v\n", time.Since(began).Round(time.Second))
	}
	if len(p.ci) > 0 {
		fmt.Println("== .ci/run tests this change further with:", strings.Join(sorted(p.ci), ", "))
	}
	if len(p.release) > 0 {
		fmt.Println("== it touches what only .ci/release tests, so also run: make", strings.Join(sorted(p.release), " "))
	}
	return nil
}

// changesSince returns the files that differ between a commit and the working tree, also those that git does not know yet.
func changesSince(base string) ([]change, error) {
	if base == "" {
		dirty, err := lines("git", "status", "--porcelain")
		if err != nil {
			return nil, err
		}
		base = "HEAD~"
		if len(dirty) > 0 {
			base = "HEAD"
		}
	}

	changed, diffErr := lines("git", "diff", "--name-only", "--no-renames", base, "--")
	untracked, listErr := lines("git", "ls-files", "--others", "--exclude-standard")
	if err := errors.Join(diffErr, listErr); err != nil {
		return nil, err
	}

	var changes []change
	for _, name := range slices.Concat(changed, untracked) {
		c := change{path: name}
		if strings.HasSuffix(name, "_test.go") { // Either read fails where the file is new or deleted.
			c.before, _ = exec.Command("git", "show", base+":"+name).Output()
			c.after, _ = os.ReadFile(filepath.FromSlash(name))
		}
		changes = append(changes, c)
	}
	fmt.Printf("== files that differ from %s: %d\n", base, len(changes))
	return changes, nil
}

func lines(program string, args ...string) ([]string, error) {
	cmd := exec.Command(program, args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", program, args[0], err)
	}
	return strings.FieldsFunc(string(out), func(r rune) bool { return r == '\n' }), nil
}

// quoted returns arguments as a shell would need them.
func quoted(args []string) string {
	words := slices.Clone(args)
	for i, word := range words {
		if strings.ContainsAny(word, ` '|()\$`) {
			words[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(words, " ")
}
