package main

import (
	"context"
	"errors"
	"fmt"
	"go/version"
	"hash/crc32"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"millrace/sim/overlay"
)

// toolchain is an installation of Go.
type toolchain struct {
	root    string
	version string
	modules string // The module cache.
}

// chooseToolchain returns the user's Go if the overlay is written for its release. Otherwise the go command downloads one.
func chooseToolchain(ctx context.Context) (toolchain, error) {
	t, err := findToolchain(ctx)
	if err != nil {
		return t, err
	}

	if version.Lang(t.version) != version.Lang(overlay.Toolchain) {
		fmt.Printf("the simulation edits Go's runtime, so it uses %s instead of %s\n", overlay.Toolchain, t.version)
		t, err = findToolchain(ctx, "GOROOT=", "GOTOOLCHAIN="+overlay.Toolchain)
		if err != nil {
			return t, fmt.Errorf("%w; install %s and run `PATH=ITS_ROOT/bin:$PATH GOTOOLCHAIN=local make sim`", err, overlay.Toolchain)
		}
	}

	if strings.HasPrefix(t.root, t.modules+string(filepath.Separator)) {
		t.root, err = linkOutsideModules(t.root)
	}
	return t, err
}

func findToolchain(ctx context.Context, env ...string) (toolchain, error) {
	values, err := goEnv(ctx, env, "GOROOT", "GOVERSION", "GOMODCACHE")
	if err != nil {
		return toolchain{}, err
	}
	release, _, _ := strings.Cut(values[1], " ") // Distributions append their name.
	return toolchain{root: values[0], version: release, modules: values[2]}, nil
}

func goEnv(ctx context.Context, env []string, names ...string) ([]string, error) {
	cmd := exec.CommandContext(ctx, "go", append([]string{"env"}, names...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	return strings.Split(string(out), "\n"), nil
}

// linkOutsideModules gives a downloaded toolchain a second path, because an overlay cannot name files in the module cache.
func linkOutsideModules(root string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	link := filepath.Join(cache, "millrace", fmt.Sprintf("goroot-%08x", crc32.ChecksumIEEE([]byte(root))))
	if err := os.MkdirAll(filepath.Dir(link), 0o755); err != nil {
		return "", err
	}
	if err := os.Symlink(root, link); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return link, nil
}

// command returns a call of this toolchain's go command.
func (t toolchain) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(t.root, "bin", "go"), args...)
	cmd.Env = append(os.Environ(), "GOROOT="+t.root, "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd
}
