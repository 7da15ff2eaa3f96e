package tidy

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// simulated lists the directories whose code runs in the simulation, apart from the doors to the kernel themselves.
var simulated = []string{"cmd/broker", "cmd/offline", "engine", "kafka", "meta", "mirror", "mqtt", "netio", "node", "packed"}

// harmless lists the functions that reach no file, descriptor or resolver.
var harmless = []string{"os.Environ", "os.Getpid", "os.Geteuid", "os.IsTimeout", "os.NewSyscallError", "syscall.Errno"}

// unsimulated lists the files that may bypass the doors, because the simulation never gets there.
var unsimulated = map[string]string{
	"cmd/broker/access.go":         "the audit file and the modes of secrets",
	"cmd/broker/hostname.go":       "a listener without an address",
	"cmd/broker/objectstore.go":    "a store in a directory",
	"kafka/layout/gen":             "a generator",
	"meta/file.go":                 "the mode of a file on a real disk",
	"netio/limits.go":              "connection limits by host name",
	"netio/peer/secret.go":         "a secret in a file",
	"netio/unixsocket.go":          "Unix sockets",
	"node/datadir/disk.go":         "the sizes of disks for the admin page",
	"node/datadir/place.go":        "whether metadata.log.dir is writable and lasting",
	"node/membership/localgate.go": "a secured node without a secret",
}

// TestTidyDoors keeps internal/sys, diskio and the dialers and listeners of package net the broker's only ways to the kernel. Any
// other would reach the real one from the simulation.
func TestTidyDoors(t *testing.T) {
	set, all := sources(t)
	used := map[string]bool{}
	for _, s := range all {
		if s.test || !anyInside(simulated, s.dir) {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || !reachesKernel(dotted(call.Fun)) {
				return true
			}
			used[s.name], used[s.dir] = true, true
			if unsimulated[s.name] == "" && unsimulated[s.dir] == "" {
				t.Errorf("%s: %s bypasses the simulation: use internal/sys or diskio", set.Position(n.Pos()), dotted(call.Fun))
			}
			return true
		})
	}
	for name := range unsimulated {
		if !used[name] {
			t.Errorf("%s no longer bypasses the doors: remove it from the list", name)
		}
	}
}

func reachesKernel(function string) bool {
	return !slices.Contains(harmless, function) && slices.ContainsFunc([]string{
		"os.", "unix.", "syscall.", "netpoll.Open", "filepath.Glob", "filepath.Walk", "filepath.EvalSymlinks",
		"net.Lookup", "net.DefaultResolver.", "net.DialTCP", "net.DialU", "net.ListenTCP", "net.ListenU", "net.ListenPacket",
	}, func(prefix string) bool { return strings.HasPrefix(function, prefix) })
}

// dotted returns a name such as a.b.c, or "" for any other expression.
func dotted(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return dotted(e.X) + "." + e.Sel.Name
	}
	return ""
}
