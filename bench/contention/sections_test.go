package main

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"millrace/bench/profile"
)

const source = `package p
import "sync"
type T struct { mu sync.Mutex; rw sync.RWMutex }
type E struct { sync.Mutex }
func work(string) bool { return true }
func (t *T) plain() {
	work("before")
	t.mu.Lock() // "acquire"
	if work("condition") {
		t.mu.Unlock()
		work("early exit")
		return
	}
	go func() {
		work("started")
	}()
	work("inside")
	t.mu.Unlock()
	work("after")
}
func (t *T) deferred(e *E) {
	t.rw.RLock()
	work("shared")
	e.Lock()
	defer e.Unlock()
	if !t.mu.TryLock() {
		work("refused")
		return
	}
	work("both")
}
func (t *T) calledLocked() {
	work("caller's")
	t.mu.Unlock()
	work("released")
	t.mu.Lock()
}
`

func TestCriticalSections(t *testing.T) {
	files, s := token.NewFileSet(), newSections()
	parsed, err := parser.ParseFile(files, "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	// The default importer needs GOROOT, which -trimpath removes from the test.
	imports := importer.ForCompiler(files, "gc", func(path string) (io.ReadCloser, error) {
		export, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
		if err != nil {
			return nil, err
		}
		return os.Open(strings.TrimSpace(string(export)))
	})
	if err := s.add("p", files, []*ast.File{parsed}, imports); err != nil {
		t.Fatal(err)
	}
	stack := func(places ...string) (frames []profile.Frame) {
		for _, place := range places {
			before, _, _ := strings.Cut(source, `"`+place+`"`)
			frames = append(frames, profile.Frame{File: "p.go", Line: uint64(strings.Count(before, "\n") + 1)})
		}
		return frames
	}
	f := func(want string, places ...string) {
		t.Helper()
		if got := strings.Join(slices.Sorted(slices.Values(s.held(stack(places...)))), " "); got != want {
			t.Errorf("at %q: %q, want %q", places, got, want)
		}
	}
	for _, free := range []string{"before", "acquire", "early exit", "started", "after", "shared", "caller's"} {
		f("", free)
	}
	f("p.T.mu", "condition")
	f("p.T.mu", "inside")
	f("p.E", "refused")
	f("p.E p.T.mu", "both")
	f("p.T.mu", "caller's", "inside")
	f("", "released", "inside")
	if got := s.awaited(stack("before", "acquire")); !slices.Equal(got, []string{"p.T.mu"}) {
		t.Errorf("waits for %q", got)
	}
}

func TestBadFlagsAreRefused(t *testing.T) {
	for _, args := range [][]string{{"-procs", "0"}, {"-seconds", "61"}, {"fetch"}} {
		if _, err := parse(args); err == nil {
			t.Errorf("%q is accepted", args)
		}
	}
}
