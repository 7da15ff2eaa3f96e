package cluster

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

// wantCheck compares the points of a dry run, each as its name, nodes and topics, and whether all could be read.
func (o operated) wantCheck(complete bool, points ...string) {
	o.Helper()
	var result struct {
		Executed bool
		Check    struct {
			Complete bool
			Points   []struct {
				Name   string
				Nodes  []int32
				Topics []string
			}
		}
	}
	out, err := o.command("cluster upgrade --dry-run --json").Output()
	o.is("the dry run", err, nil)
	o.is("its output", json.Unmarshal(out, &result), nil)

	var got []string
	for _, p := range result.Check.Points {
		got = append(got, fmt.Sprint(p.Name, p.Nodes, p.Topics))
	}
	o.is("the points", strings.Join(got, "; "), strings.Join(points, "; "))
	o.is("complete", result.Check.Complete, complete)
	o.is("executed", result.Executed, false)
}

func TestN62LastReleaseIsCheckedBeforeItsUpgrade(t *testing.T) {
	source := newCodecCluster(t, 1)
	alone := source.Node(1)
	alone.PeerAddr, alone.List = "", ""
	alone.Restart(t)
	source.add("copied", alone, bt.None)
	source.wantCheck(true)
	source.cli(0, "cluster upgrade --dry-run", "no running node supports", "No step was found", "the 1 topic", "Not examined:", "the nodes' files")

	// Only the node itself tells what its file has.
	c := newCodecCluster(t, 3, "millrace.admin.write=true", "log.message.timestamp.after.max.ms=3600000")
	c.Node(2).Settings[bt.KeepCompressed] = "auto"
	c.Node(3).Settings["log.flush.interval.ms"] = "1000"
	c.Start(t)
	const synced, plain = "flush.messages=1", "compression.type=uncompressed"
	c.add("bounded", c.Node(1), bt.None, synced, plain, "message.timestamp.difference.max.ms=1000")
	c.add("limited", c.Node(1), bt.None, synced, plain, "retention.bytes=1000000")
	c.add("named", c.Node(1), bt.Gzip, synced, "compression.type=gzip")
	c.add("spelled", c.Node(1), bt.None, synced, "compression.type=producer", "cleanup.policy=compact")
	c.add("unsynced", c.Node(1), bt.None, plain, "flush.messages=1000")

	mirror := func(args ...string) {
		t.Helper()
		args = append([]string{"mirror", "--admin", c.Node(1).AdminAddr}, args...)
		if out, err := exec.CommandContext(t.Context(), c.Node(1).Binary, args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	mirror("start", alone.Addr)
	c.awaitOutput("cluster upgrade --dry-run", "Promote the mirror")

	points := []string{"mirror[] [copied]", "retention_bytes[] [limited]", "flush[3] [copied unsynced]", "codec[] [named]",
		"timestamps[] [bounded]", "keep_compressed[2] []", "kept_batches[2] [copied named]", "producer[] [spelled]"}
	c.wantCheck(true, points...)
	c.is("the level", int(c.featureLevel()), 15)

	mirror("promote", "--all")
	c.Node(3).Stop(t)
	c.awaitOutput("cluster upgrade --dry-run", "node 3, which does not answer")
	points[2] = "flush[] [unsynced]"
	c.wantCheck(false, points[1:]...)
}
