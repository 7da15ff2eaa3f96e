//go:build sim

package scenario

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	"millrace/engine/ondisk"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

func TestStateVolumeAloneLeadsNoNewPartition(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.setStatesApart()
		s.StartAll()
		c, sick := s.startDefaultClient(), s.Controller(s.T, s.Nodes[0])
		other := s.Others(sick)[0]
		sick.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: dirsOf(sick)[0], Times: -1})
		c.watch(lab.PauseMax + 2*time.Second)
		s.Await("the node is fenced", func() bool { return len(other.Metadata(s.T).Brokers) == 2 })
		bt.Want(s.T, "ready", sick.Ready(), false)
		bt.Want(s.T, "it is the controller", s.Controller(s.T, other) == sick, false)

		for _, factor := range []int16{1, 3} {
			topic := kmsg.CreateTopicsRequestTopic{Topic: fmt.Sprint("new", factor), NumPartitions: 6, ReplicationFactor: factor}
			other.Request(s.T, &kmsg.CreateTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}, 4)
			partitions := other.Metadata(s.T, topic.Topic).Topics[0].Partitions
			bt.Want(s.T, "partitions", len(partitions), 6)
			for _, p := range partitions {
				bt.Want(s.T, "it is in a new ISR", slices.Contains(p.ISR, sick.ID), false)
			}
		}
		out, _ := s.command("cluster", "status", "--broker", other.Addr)
		if !strings.Contains(out, dirsOf(sick)[0]+" has failed") || strings.Contains(out, "check the link") {
			s.T.Errorf("the status does not blame the disk alone:\n%s", out)
		}
	})
}

func TestStateVolumeThatIsLostIsRebuilt(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.setStatesApart()
		s.StartAll()
		n := bt.Pick(s.Nodes...)
		p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
		p.Write(n, "only")
		s.kill(n)
		s.loseStateVolume(n)
		n.Restart(s.T)
		s.Await("the record is served", func() bool { return p.Values(n) == "only" })
	})
}

func TestStateVolumeThatIsOldDeletesNoRecord(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.setStatesApart()
		n := s.Nodes[0]
		n.Settings["log.retention.check.interval.ms"] = "1000"
		s.StartAlone()
		topic := n.NewTopic(s.T, 1, map[string]string{"retention.ms": "1"})
		snapshot, c := n.Disk().Crash(disktest.CrashKeep), bt.Dial(s.T, n.Addr)
		bt.Want(s.T, "longer retention", c.AlterTopic(topic.Name, bt.Change("retention.ms", 0, new("-1"))), 0)
		c.MustProduce(topic, 0, bt.BatchOf("a"))

		s.kill(n)
		s.loseStateVolume(n)
		s.copyTree(snapshot, n.Disk(), n.DataDir)
		n.Restart(s.T)
		time.Sleep(time.Minute)
		bt.Want(s.T, "log start", bt.Dial(s.T, n.Addr).LogStart(topic, 0), 0)
	})
}

// The volumes of the records are rolled back in place, and only those of the state show that they were restored.
func TestStateVolumeDoesNotHideARollbackOfTheRecords(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.setStatesApart()
		b, _ := s.restoreUnderLoad(false)
		for _, n := range s.Nodes {
			snapshot := n.Disk().Crash(disktest.CrashKeep)
			s.loseStateVolume(n)
			s.copyTree(snapshot, n.Disk(), n.DataDir)
		}
		b.start(false)
		b.verify()
	})
}

// copyTree copies a file or a directory to the same path on another disk.
func (s *simulation) copyTree(from, to *disktest.Disk, path string) {
	info, err := from.PebbleFS().Stat(path)
	s.Check(err)
	if !info.IsDir() {
		content, err := ondisk.ReadFile(from, path, 64<<20)
		s.Check(err)
		s.Check(ondisk.ReplaceFile(to, path, content, true))
		return
	}

	s.Check(to.MkdirAll(path))
	names, err := from.List(path)
	s.Check(err)
	for _, name := range names {
		s.copyTree(from, to, filepath.Join(path, name))
	}
}
