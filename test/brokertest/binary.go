package brokertest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"millrace/internal/sys"
)

// Binary builds the broker's command once per run of the test binary and returns its path.
func Binary() (string, error) { return built() }

var built = sync.OnceValues(buildBinary)

// buildBinary brings tmp/millrace up to date. Concurrent test binaries serialize on a file lock, so only the first one links.
func buildBinary() (string, error) {
	if sys.Simulated {
		return "millrace", nil
	}
	if path := os.Getenv("MILLRACE_TEST_BINARY"); path != "" {
		return path, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "tmp", "millrace")
	if err := dependOnSources(root); err != nil {
		return "", err
	}
	if err := os.Mkdir(filepath.Dir(path), 0o755); err != nil && !os.IsExist(err) {
		return "", err
	}
	// The directory is the lock. It is not opened through package os, or go test would make cached results depend on its content.
	lock, err := syscall.Open(filepath.Dir(path), syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return "", fmt.Errorf("open %s: %w", filepath.Dir(path), err)
	}
	defer syscall.Close(lock)
	if err := syscall.Flock(lock, syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", filepath.Dir(path), err)
	}
	// Other tests may be starting the old binary, so it is replaced by a rename. The go command leaves an up-to-date output
	// alone, and unlinks any other.
	next := path + ".next"
	defer os.Remove(next)   // a rename between two links of one file keeps both
	_ = os.Link(path, next) // on failure the broker is just linked again
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", next, "./cmd/millrace")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the broker: %w\n%s", err, out)
	}
	return path, os.Rename(next, path)
}

// dependOnSources makes the cached result of a test depend on the broker's source, which black-box tests do not import. go test
// records the files and directories that a test opens, so this opens those of the broker's packages and no others.
func dependOnSources(root string) error {
	list := exec.Command("go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.Dir}}{{end}}", "./cmd/millrace")
	list.Dir = root
	dirs, err := list.Output()
	if err != nil {
		return fmt.Errorf("list the broker's packages: %w", err)
	}
	for dir := range strings.Lines(string(dirs)) {
		if _, err := os.ReadDir(strings.TrimSuffix(dir, "\n")); err != nil {
			return err
		}
	}
	return nil
}

// Root returns the top of the source tree.
func Root() (string, error) {
	if _, file, _, _ := runtime.Caller(0); filepath.IsAbs(file) {
		return filepath.Join(filepath.Dir(file), "..", ".."), nil
	}
	mod, err := exec.Command("go", "env", "GOMOD").Output() // built with -trimpath
	return filepath.Dir(string(mod)), err
}
