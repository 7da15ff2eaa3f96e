package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// faultScope decides what a fault may overlap with.
type faultScope uint8

const (
	keepsData    faultScope = iota // may overlap with any fault of another node
	losesData                      // may overlap with a keepsData fault of another node
	wholeCluster                   // overlaps with nothing
)

// lastingFault is long enough to show whether clients get around a fault, or wait for its end.
const lastingFault = lab.PauseMax + lab.BeyondSession

type nemesisFault struct {
	name    string
	scope   faultScope
	typical time.Duration
	inject  func(*brokertest.Node) (undo func())
}

func (m *nemesis) kill(nodes ...*brokertest.Node) (restart func()) {
	for _, n := range nodes {
		n.Kill(m.T)
	}
	return func() {
		for _, n := range nodes {
			n.Spawn(m.T)
		}
	}
}

func (m *nemesis) processFaults() []nemesisFault {
	return []nemesisFault{
		{"kill", keepsData, time.Second, func(n *brokertest.Node) func() { return m.kill(n) }},
		{"kill all", wholeCluster, 0, func(*brokertest.Node) func() { return m.kill(m.Nodes...) }},
		{"clean stop", keepsData, time.Second, func(n *brokertest.Node) func() {
			n.Stop(m.T)
			return func() { n.Spawn(m.T) }
		}},
		{"pause", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() {
			n.Pause(m.T)
			return func() { n.Resume(m.T) }
		}},
	}
}

func (m *nemesis) fileFaults() []nemesisFault {
	whileDown := func(name string, damage func(n *brokertest.Node, dir string)) nemesisFault {
		return nemesisFault{name, losesData, time.Second / 2, func(n *brokertest.Node) func() {
			restart := m.kill(n)
			damage(n, dataDirOf(n))
			return restart
		}}
	}
	return []nemesisFault{
		whileDown("wipe", func(n *brokertest.Node, _ string) { n.Wipe(m.T) }),
		whileDown("lost meta directory", func(_ *brokertest.Node, dir string) { m.Check(os.RemoveAll(filepath.Join(dir, "meta"))) }),
		whileDown("flipped bit", func(_ *brokertest.Node, dir string) { m.flipBit(dir) }),
	}
}

// segmentFiles lists the segments of a topic in a data directory that are not empty.
func segmentFiles(l *lab.Lab, dir string, topic brokertest.Topic) (paths []string) {
	all, _ := filepath.Glob(fmt.Sprintf("%s/%x-*/*.msg", dir, topic.ID))
	for _, path := range all {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 && filepath.Ext(filepath.Dir(path)) == "" {
			paths = append(paths, path)
		}
	}
	return paths
}

func (m *nemesis) flipBit(dir string) {
	paths := segmentFiles(m.Lab, dir, m.load.Topic)
	if len(paths) == 0 {
		m.T.Fatalf("no segment in %s", dir)
	}
	path := paths[m.random.Int()%len(paths)]
	content, err := os.ReadFile(path)
	m.Check(err)
	position := m.random.Int() % len(content)
	m.T.Logf("  byte %d of %d in %s", position, len(content), path[len(dir):])
	content[position] ^= 1 << m.random.IntN(8)
	m.Check(os.WriteFile(path, content, 0o644))
}

// addDisks gives each node a disk of its own, or returns nil.
func (m *nemesis) addDisks() map[*brokertest.Node]*lab.Disk {
	disks := map[*brokertest.Node]*lab.Disk{}
	for _, n := range m.Nodes {
		disks[n] = m.NewDiskOnDevice(lab.JournaledExt4)
		if disks[n] == nil {
			return nil
		}
		n.Settings["log.dirs"] = disks[n].DataDir
	}
	return disks
}

func (m *nemesis) diskFaults(disks map[*brokertest.Node]*lab.Disk) []nemesisFault {
	if disks == nil {
		return nil
	}
	return []nemesisFault{
		{"full disk", keepsData, lab.BeyondSession, func(n *brokertest.Node) func() { return disks[n].Fill() }},
		{"failed disk", losesData, 2 * time.Second, func(n *brokertest.Node) func() {
			disks[n].Fail()
			return func() {
				n.Kill(m.T)
				disks[n].Remount()
				n.Spawn(m.T)
			}
		}},
	}
}

func (m *nemesis) volumeFaults(disks map[*brokertest.Node]*lab.Disk) []nemesisFault {
	if disks == nil {
		return nil
	}
	return []nemesisFault{
		{"hung disk", keepsData, 2 * lab.BeyondSession, func(n *brokertest.Node) func() { return disks[n].Hang() }},
		{"old snapshot", losesData, 2 * time.Second, func(n *brokertest.Node) func() { return m.restoreSnapshot(n, disks[n]) }},
	}
}
