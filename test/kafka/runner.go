package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// runner spreads classes over workers, and repeats the methods whose results are unexpected.
type runner struct {
	options
	expected expectations
}

// harnessDir is where setup.sh puts what a version needs.
func harnessDir(version string) string { return filepath.Join("bin", "kafka-tests", version) }

func (r *runner) runAll(ctx context.Context, classes []class) ([]*classResult, error) {
	if err := r.prepare(ctx, classes); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	results := make([]*classResult, len(classes))
	var next, finished atomic.Int64
	var group sync.WaitGroup
	for range r.workers {
		group.Go(func() {
			w := &worker{program: r.program, limit: r.limit}
			defer w.stop()
			for i := int(next.Add(1)) - 1; i < len(classes) && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				start := time.Now()
				results[i] = &classResult{class: classes[i], Methods: map[string][]caseResult{}}
				if err := r.runClass(ctx, w, results[i]); err != nil {
					cancel(fmt.Errorf("%s: %w", classes[i].id(), err))
					return
				}
				v := judge(results[i:i+1], r.expected)
				fmt.Printf("[%d/%d] %s: %d passed, %d failed, %d unexpected, %.0f s\n", finished.Add(1), len(classes),
					classes[i].id(), v.passed, v.failed, len(v.problems), time.Since(start).Seconds())
			}
		})
	}
	group.Wait()
	return results, context.Cause(ctx)
}

func (r *runner) prepare(ctx context.Context, classes []class) error {
	versions := map[string]bool{}
	for _, c := range classes {
		versions[c.version] = true
	}
	for version := range versions {
		fmt.Println("preparing the tests of Kafka", version)
		setup := exec.CommandContext(ctx, "test/kafka/setup.sh", version, harnessDir(version))
		setup.Stdout, setup.Stderr = os.Stdout, os.Stderr
		if err := setup.Run(); err != nil {
			return fmt.Errorf("prepare the tests of Kafka %s: %w", version, err)
		}
		if err := os.MkdirAll(filepath.Join(r.out, version), 0o755); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) runClass(ctx context.Context, w *worker, result *classResult) error {
	c := result.class
	base, err := filepath.Abs(filepath.Join(r.out, c.id()))
	if err != nil {
		return err
	}
	if r.resume {
		err = result.load(base + ".json")
	} else if err = os.Remove(base + ".log"); errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	tries := map[string]int{}
	record := func(e event) error {
		for _, method := range e.Methods {
			if _, known := result.Methods[method]; !known {
				result.Methods[method] = nil
			}
		}
		if e.Event == "result" {
			tries[e.Method]++
			for i := range e.Cases {
				e.Cases[i].Retried = tries[e.Method] > 1
			}
			result.Methods[e.Method] = e.Cases
		}
		result.Complete = result.Complete || e.Event == "plan" && c.methods == nil
		return result.save(base + ".json")
	}
	// Only a worker can list the methods of a class, so the first job names them by patterns.
	if err == nil && !result.Complete && r.tries > 0 {
		err = w.run(ctx, c.version, job{ClassName: c.name, Methods: anyOf(c.methods), Log: base + ".log"}, record)
	}
	for err == nil {
		pending := slices.DeleteFunc(slices.Sorted(maps.Keys(result.Methods)), func(method string) bool {
			cases := result.Methods[method]
			return !c.selects(method) || tries[method] >= r.tries || cases != nil && r.expected.met(c, method, cases)
		})
		if len(pending) == 0 {
			break
		}
		before := maps.Clone(tries)
		err = w.run(ctx, c.version, job{ClassName: c.name, Methods: anyOf(pending), Log: base + ".log"}, record)
		if maps.Equal(before, tries) {
			break // The verdict reports the methods that have not run.
		}
	}
	return err
}

// anyOf turns patterns of methods into a regular expression, which matches all methods if there are none.
func anyOf(patterns []string) string {
	var alternatives []string
	for _, pattern := range patterns {
		alternatives = append(alternatives, strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*"))
	}
	return cmp.Or(strings.Join(alternatives, "|"), ".*")
}
