package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
)

// An older release would ignore a journal, which may hold the only copy of acknowledged records. Its refused start may mark the stop
// as clean, so the next start must not rely on that mark.
func TestN62OlderReleaseRefusesAJournal(t *testing.T) {
	released := os.Getenv("MILLRACE_TEST_RELEASED")
	if released == "" {
		t.Skip("MILLRACE_TEST_RELEASED does not name a release without the journal: make test-upgrade-older")
	}
	const partitions = 12
	o := operated{t, bt.NewCluster(t, 1)}
	n := o.Node(1)
	n.List, n.PeerAddr = "", ""
	n.Restart(t)
	topic := n.NewTopic(t, partitions, map[string]string{"flush.messages": "1"})
	rounds, c := 0, bt.Dial(t, n.Addr)
	var sizes map[string]int64
	bt.Eventually(t, "the journal takes a whole request", func() bool {
		const metric = "millrace_engine_journal_entries_total"
		entries := n.Metric(t, metric)
		sizes = segmentSizes(t, n.DataDir)
		c.FillPartitions(t, topic, partitions)
		rounds++
		return n.Metric(t, metric) == entries+partitions
	})
	n.Kill(t)
	o.is("segments", len(sizes), partitions)
	for path, size := range sizes { // A power failure takes what only the journal has made durable.
		o.is("truncate", os.Truncate(path, size), nil)
	}

	wantRefusal := func(reason string) {
		logged := len(n.Log())
		n.Spawn(t)
		o.is("the exit status of the older release", n.AwaitExit(t), 1)
		if log := n.Log()[logged:]; !strings.Contains(log, reason) {
			t.Errorf("its log lacks %q:\n%s", reason, log)
		}
	}
	n.Binary = released
	wantRefusal("is unknown") // a command or a snapshot of the cluster state
	meta, away := n.DataDir+"/meta", t.TempDir()+"/meta"
	o.is("move meta away", os.Rename(meta, away), nil)
	wantRefusal("files of the cluster state are damaged")
	o.is("remove what it has made", os.RemoveAll(meta), nil)
	o.is("put meta back", os.Rename(away, meta), nil)

	n.Binary = ""
	n.Restart(t)
	c = bt.Dial(t, n.Addr)
	for p := range int32(partitions) {
		o.is("records", len(c.Records(topic, p, 0)), rounds)
	}
}

func segmentSizes(t *testing.T, dataDir string) map[string]int64 {
	paths, _ := filepath.Glob(dataDir + "/*-*/*" + ondisk.SegmentSuffix)
	sizes := map[string]int64{}
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		sizes[path] = info.Size()
	}
	return sizes
}
