//go:build sim

package scenario

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"millrace/cmd/offline"
	"millrace/meta"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// stateFiles are the kinds of files in meta/ that have any content.
var stateFiles = []string{".sst", ".log", "MANIFEST", "OPTIONS", "durable"}

// breakFiles makes the first sector of the matching files of a folder unreadable.
func (s *simulation) breakFiles(n *bt.Node, folder, text string) {
	broken := slices.DeleteFunc(filesIn(n, folder, text), func(path string) bool { return n.Disk().BreakSector(path, 0) != nil })
	if len(broken) == 0 {
		s.T.Fatalf("node %d has no %s in %s", n.ID, text, folder)
	}
}

// restartCleanly turns the write-ahead logs of a node into tables.
func (s *simulation) restartCleanly(n *bt.Node) {
	n.Stop(s.T)
	n.Restart(s.T)
}

func (s *simulation) repairOffline(n *bt.Node) {
	s.Check(bt.RunOn(n.Host(), func() error {
		return offline.Repair(s.T.Context(), n.DataDir, n.Disk(), true, func(line string) { bt.Note("repair: %s", line) })
	}))
}

// repairRefusedState expects inspect and a start to name the repair, and runs that.
func (s *simulation) repairRefusedState(n *bt.Node) {
	found := bt.RunOn(n.Host(), func() error { return offline.CheckState(s.T.Context(), n.DataDir) })
	n.Spawn(s.T)
	n.AwaitExit(s.T)
	advice := "millrace inspect --repair --data-dir " + n.DataDir
	if !errors.Is(found, meta.ErrDamaged) || !strings.Contains(found.Error(), advice) || !strings.Contains(lastLine(n), advice) {
		s.T.Fatalf("inspect finds %v, and the start ends with %s", found, lastLine(n))
	}
	kept := len(filesIn(n, "", "meta.damaged-"))
	s.repairOffline(n)
	bt.Require(s.T, "the directories that this repair has kept", len(filesIn(n, "", "meta.damaged-"))-kept, 1)
}

func TestV111UnreadableStateOfAMemberIsRepaired(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n := bt.Pick(s.Nodes...)
		for _, kind := range stateFiles {
			s.restartCleanly(n)
			p := s.NewPartition(n)
			s.kill(n)
			s.breakFiles(n, "meta", kind)
			s.repairRefusedState(n)
			s.StartAll()
			p.AwaitEverywhere("first")
		}
	})
}

// After a clean stop the state copy is complete. After a kill the log is, unless it is what cannot be read.
func TestV111UnreadableStateOfASingleBrokerIsRepaired(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		s.StartAlone()
		n := s.Nodes[0]
		for _, kind := range stateFiles {
			s.restartCleanly(n)
			p := lab.Partition{Lab: s.Lab, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
			p.Write(n, "first")
			if kind == "OPTIONS" || kind == "durable" {
				s.kill(n)
			} else {
				n.Stop(s.T)
			}
			s.breakFiles(n, "meta", kind)
			s.repairRefusedState(n)
			n.Restart(s.T)
			bt.Require(s.T, "the records after an unreadable "+kind, p.Values(n), "first")
		}
	})
}

func TestV111RecoverTakesWhatCanBeReadOfADamagedState(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		n, kind := bt.Pick(s.Nodes...), bt.Pick(stateFiles...)
		p := s.NewPartition(n)
		s.restartCleanly(n)
		later := s.NewPartition(n)
		later.AwaitEverywhere("first")
		for _, n := range s.Nodes {
			s.kill(n)
		}
		s.breakFiles(n, "meta", kind)
		if bt.Pick(false, true) {
			s.repairOffline(n)
		}
		s.commandAt(n, "cluster", "recover")
		bt.Require(s.T, "the directories that are kept", len(filesIn(n, "", "meta.damaged-")), 1)
		for _, other := range s.Others(n) {
			s.removeState(other)
		}
		s.StartAll()
		p.AwaitEverywhere("first")
		if kind == "OPTIONS" || kind == "durable" {
			later.AwaitEverywhere("first")
		}
	})
}

func TestV111ScrubberNamesUnreadableTablesAndTheirRemedyWorks(t *testing.T) {
	simulate(t, func() int { return bt.Pick(1, 3) }, func(s *simulation) {
		s.Set(scrubPeriod, "20000")
		s.start()
		n := bt.Pick(s.Nodes...)
		for _, store := range []string{"index", "meta"} {
			p := lab.Partition{Lab: s.Lab, Topic: s.newSpreadTopic(1, nil)}
			p.Write(p.CurrentLeader(), "first")
			s.restartCleanly(n)
			time.Sleep(20 * time.Second)
			s.breakFiles(n, store, ".sst")
			dir := filepath.Join(n.DataDir, store)
			s.Await("cluster status gives the remedy", func() bool {
				out, _ := s.command("cluster", "status", "--broker", n.Addr)
				time.Sleep(time.Second)
				return strings.Contains(out, "move "+dir+" away")
			})
			n.Terminate(s.T)
			n.AwaitExit(s.T)
			s.Check(n.Disk().Rename(dir, n.DataDir+"/../"+store+".away"))
			if store == "meta" {
				s.repairOffline(n)
			}
			s.start()
			s.Await("the record is served", func() bool { return p.Values(n) == "first" })
		}
	})
}
