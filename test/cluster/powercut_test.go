package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// onLoopDevices fills a topic, cuts the power of all nodes, lets damage change their files, and expects every record back.
func onLoopDevices(t *testing.T, partitions int, damage func(*lab.FsyncedTopic)) {
	bt.Long(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		var disks []*lab.Disk
		for _, n := range l.Nodes {
			disk := l.NewDiskOf(lab.FileSystem{Mkfs: lab.Ext4.Mkfs, Bytes: 1 << 30}) // The journal needs room.
			l.Need(disk != nil)
			n.Settings["log.dirs"], disks = disk.DataDir, append(disks, disk)
		}
		l.Set("log.flush.interval.messages", "1")
		l.StartAll()
		f := l.NewFsyncedTopic(partitions)
		for _, n := range l.Nodes { // The topic is then older than the brokers' sessions, as in a cluster that has run for long.
			n.Pause(t)
		}
		for _, n := range l.Nodes {
			n.Kill(t)
		}
		l.StartAll()
		f.PreferNode1()
		f.Fill(50)
		for _, n := range l.Nodes {
			n.Pause(t)
		}
		for i, n := range l.Nodes {
			disks[i].Fail()
			n.Kill(t)
			disks[i].Remount()
		}
		damage(f)
		l.StartAll()
		f.WantAll(3)
	})
}

func filesOf(f *lab.FsyncedTopic, n *bt.Node, pattern string) []string {
	paths, _ := filepath.Glob(n.Settings["log.dirs"] + "/" + pattern)
	if len(paths) == 0 {
		f.T.Fatalf("node %d has no %s", n.ID, pattern)
	}
	return paths
}

// flipRecord flips a bit of a record of partition 0 wherever a node has it.
func flipRecord(f *lab.FsyncedTopic, n *bt.Node, pattern string, offset int) {
	flipped := false
	for _, path := range filesOf(f, n, pattern) {
		b, err := os.ReadFile(path)
		f.Check(err)
		if at := bytes.Index(b, []byte(lab.FsyncedValue(0, offset))); at >= 0 {
			b[at] ^= 1
			f.Check(os.WriteFile(path, b, 0o600))
			flipped = true
		}
	}
	if !flipped {
		f.T.Fatalf("node %d has record %d in no %s", n.ID, offset, pattern)
	}
}

func wantInspectToFind(f *lab.FsyncedTopic, n *bt.Node, text string) {
	binary, err := bt.Binary()
	f.Check(err)
	out := f.Exec("sh", "-c", `"$0" inspect --data-dir "$1"; echo status $?`, binary, n.Settings["log.dirs"])
	if !strings.Contains(out, text) || !strings.HasSuffix(out, "status 1") {
		f.T.Errorf("inspect does not fail with %q:\n%s", text, out)
	}
}

func TestV30BitInEachJournalOnLoopDevices(t *testing.T) {
	onLoopDevices(t, lab.FsyncedPartitions, func(f *lab.FsyncedTopic) {
		for i, n := range f.Nodes {
			flipRecord(f, n, "journal/*", 45-10*i)
			wantInspectToFind(f, n, "an entry is damaged")
		}
	})
}

func TestV31JournalsMovedAwayOnLoopDevices(t *testing.T) {
	onLoopDevices(t, lab.FsyncedPartitions, func(f *lab.FsyncedTopic) {
		for _, n := range f.Nodes[:2] {
			for _, path := range filesOf(f, n, "journal/*") {
				f.Check(os.Remove(path))
			}
			wantInspectToFind(f, n, "the file is missing")
		}
	})
}

func TestV32BitInEachFsyncedTailOnLoopDevices(t *testing.T) {
	onLoopDevices(t, 1, func(f *lab.FsyncedTopic) {
		for i, n := range f.Nodes {
			flipRecord(f, n, "*-0/*.msg", 49-10*i)
		}
	})
}
