package brokertest

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
)

// Binary builds the broker's command once per run of the test binary and returns its path.
func Binary() (string, error) { return built() }

var built = sync.OnceValues(buildBinary)

// buildBinary brings tmp/millrace up to date. Concurrent test binaries serialize on a file lock, so only the first one links.
func buildBinary() (string, error) {
	if path := os.Getenv("MILLRACE_TEST_BINARY"); path != "" {
		return path, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	path := filepath.Join(root, "tmp", "millrace")
	dependOnSources(root)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	lock, err := os.Create(path + ".lock")
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	// Other tests may be starting the old binary, so it is replaced by a rename. The go command leaves an up-to-date output
	// alone, and unlinks any other.
	next := path + ".next"
	defer os.Remove(next)   // a rename between two links of one file keeps both
	_ = os.Link(path, next) // on failure the broker is just linked again
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", next, "./cmd/millrace")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the broker: %w\n%s", err, out)
	}
	return path, os.Rename(next, path)
}

// dependOnSources lists the source tree. go test notes what a test opens, and would otherwise keep a cached result when the
// broker changes, since black-box tests do not import it.
func dependOnSources(root string) {
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && path != root && slices.Contains([]string{".git", "bin", "data", "tmp"}, entry.Name()) {
			return filepath.SkipDir
		}
		return nil // a directory that cannot be listed is not part of a successful build
	})
}

// Root returns the top of the source tree.
func Root() (string, error) {
	if _, file, _, _ := runtime.Caller(0); filepath.IsAbs(file) {
		return filepath.Join(filepath.Dir(file), "..", ".."), nil
	}
	mod, err := exec.Command("go", "env", "GOMOD").Output() // built with -trimpath
	return filepath.Dir(string(mod)), err
}
