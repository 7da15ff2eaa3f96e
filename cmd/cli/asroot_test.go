package cli

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
)

const serviceUser = 4711

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 || os.Chown(t.TempDir(), serviceUser, serviceUser) != nil {
		t.Skip("needs root")
	}
}

func giveToService(t *testing.T, dir string) {
	t.Helper()
	if err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		return errors.Join(err, os.Lchown(path, serviceUser, serviceUser))
	}); err != nil {
		t.Fatal(err)
	}
}

func wantRootOwns(t *testing.T, dir string, want ...string) {
	t.Helper()
	var got []string
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Sys().(*syscall.Stat_t).Uid != serviceUser {
			got = append(got, path[len(dir)+1:])
		}
		return err
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("root owns %q, want %q (%v)", got, want, err)
	}
}

func TestRootLeavesADataDirectoryToItsUser(t *testing.T) {
	needRoot(t)
	dir, outside := filepath.Join(t.TempDir(), "data"), t.TempDir()
	stop := func(c *child) {
		if err := c.end(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	stop(serve(t, dir))
	giveToService(t, dir)
	c := serve(t, dir)
	run(t, "kept\n", "produce", "a", "--broker", c.address)
	stop(c)
	wantRootOwns(t, dir)

	manifests, _ := filepath.Glob(dir + "/meta/MANIFEST-*")
	for _, path := range manifests {
		os.Truncate(path, 10)
	}
	if err := errors.Join(os.Mkdir(dir+"/lost+found", 0o700), os.WriteFile(dir+"/cluster.secret", nil, 0o600),
		os.WriteFile(outside+"/file", nil, 0o600),
		os.Symlink(outside, dir+"/meta.soft"), os.Link(outside+"/file", dir+"/meta.hard")); err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := run(t, "", "inspect", "--data-dir", dir, "--repair", "--dry-run=false"); code != 0 || len(manifests) == 0 {
		t.Fatalf("repair: code %d, %s%s", code, out, errOut)
	}
	wantRootOwns(t, dir, "cluster.secret", "lost+found", "meta.hard", "meta.soft")
	if info, _ := os.Stat(outside); info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Error("a link was followed out of the data directory")
	}
}

func TestRootLeavesABrokersKeysToTheOwnerOfTheirDirectory(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	giveToService(t, dir)
	for _, args := range [][]string{{"secure", "--cluster", "localhost:9193,localhost:9293", "--dir", dir},
		{"cluster", "secret", dir + "/other.secret"}} {
		if code, out, errOut := run(t, "", args...); code != 0 {
			t.Fatalf("%s: code %d, %s%s", args, code, out, errOut)
		}
	}
	wantRootOwns(t, dir, "admin.properties", "ca.key", "ca.pem", "client.properties")
}
