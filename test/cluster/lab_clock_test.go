package cluster

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"millrace/test/brokertest"
)

// addClocks gives each node a wall clock that setClock can move. Linux has none per process, so the nodes run a build in
// which an overlay redirects this module's calls of time.Now to testdata/wallclock.go.
func (l *lab) addClocks() bool {
	if os.Getenv("MILLRACE_TEST_BINARY") != os.Getenv(builtVariable) {
		l.t.Log("NOT RUN: clock jumps, which need a build of their own and not MILLRACE_TEST_BINARY")
		return false
	}
	root, err := brokertest.Root()
	l.check(err)
	dir := l.t.TempDir()
	replace := map[string]string{filepath.Join(root, "wallclock/wallclock.go"): filepath.Join(root, "test/cluster/testdata/wallclock.go")}
	clock, clause := regexp.MustCompile(`\btime\.(Now|Since|Until)\b`), regexp.MustCompile(`(?m)^package \w+$`)
	const ownFiles = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	for path := range strings.SplitSeq(l.run("go", "list", "-C", root, "-deps", "-f", ownFiles, "./cmd/millrace"), "\n") {
		source, err := os.ReadFile(path)
		l.check(err)
		if !clock.Match(source) || !strings.Contains(string(source), "\"time\"\n") {
			continue
		}
		source = clause.ReplaceAll(clock.ReplaceAll(source, []byte("wallclock.$1")), []byte(`$0; import "millrace/wallclock"`))
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		l.check(os.WriteFile(replace[path], append(source, "var _, _ = time.Now, wallclock.Now\n"...), 0o644))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	l.check(err)
	l.check(os.WriteFile(dir+"/overlay.json", overlay, 0o644))
	l.run("env", "CGO_ENABLED=0", "go", "build", "-C", root, "-ldflags=-w",
		"-overlay", dir+"/overlay.json", "-o", dir+"/millrace", "./cmd/millrace")
	for _, n := range l.Nodes {
		n.Binary, n.Wrapper = dir+"/millrace", append(n.Wrapper, "env", "WALLCLOCK_FILE="+n.DataDir+".clock")
		l.setClock(n, 0)
	}
	return true
}

// setClock sets how far a node's wall clock is ahead of the host's.
func (l *lab) setClock(n *brokertest.Node, offset time.Duration) {
	file, err := os.OpenFile(n.DataDir+".clock", os.O_WRONLY|os.O_CREATE, 0o644) // truncating would fault the mapping
	l.check(err)
	defer file.Close()
	l.check(binary.Write(file, binary.NativeEndian, int64(offset.Seconds())))
}
