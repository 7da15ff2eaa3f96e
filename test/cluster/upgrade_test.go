package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

// nextRelease builds this tree with one more feature level.
func (o operated) nextRelease() string {
	root, err := brokertest.Root()
	o.is("root", err, nil)
	dir, original := o.TempDir(), filepath.Join(root, "meta/cluster/featurelevel.go")
	source, err := os.ReadFile(original)
	o.is("source", err, nil)
	o.is("patch", os.WriteFile(dir+"/level.go", regexp.MustCompile(`\tLevelMax += \w+`).ReplaceAll(source, []byte("$0 + 1")), 0o644), nil)
	o.is("overlay", os.WriteFile(dir+"/overlay.json", fmt.Appendf(nil, `{"Replace": {%q: %q}}`, original, dir+"/level.go"), 0o644), nil)
	if out, err := exec.Command("go", "build", "-C", root, "-overlay", dir+"/overlay.json",
		"-o", dir+"/millrace", "./cmd/millrace").CombinedOutput(); err != nil {
		o.Fatalf("%v\n%s", err, out)
	}
	return dir + "/millrace"
}

func TestN62RollingUpgradeAndBack(t *testing.T) {
	if os.Getenv("MILLRACE_TEST_UPGRADE") == "" {
		t.Skip("builds a second broker: make test-upgrade-older")
	}
	o := operate(t)
	next := o.nextRelease()
	roll := func(binary string, nodes ...*brokertest.Node) {
		for _, n := range nodes {
			n.Stop(t)
			n.Binary = binary
			n.Restart(t)
			o.awaitOutput("cluster status --json", `"healthy": true`)
		}
	}
	o.cli(0, "topic create orders -p 6 -r 3 -c min.insync.replicas=2")
	verify := o.load("orders")
	roll(next, o.Nodes[0])
	o.cli(1, "cluster upgrade", "broker 2 supports feature levels up to")
	roll(next, o.Nodes[1:]...)
	o.cli(0, "cluster upgrade --dry-run", "would raise")
	roll("", o.Nodes...)
	o.cli(0, "cluster upgrade", "no running node supports")
	roll(next, o.Nodes...)
	o.cli(0, "cluster status", "`millrace cluster upgrade`")
	o.cli(0, "cluster upgrade", "raised the feature level")

	n := o.Node(3)
	n.Stop(t)
	n.Binary = ""
	n.Spawn(t)
	o.is("the old release exits", n.AwaitExit(t), 1)
	o.is("it names the level", strings.Contains(n.LogTail(2000), "feature level"), true)
	n.Binary = next
	n.Restart(t)
	o.awaitOutput("cluster status --json", `"healthy": true`)
	verify()
}
