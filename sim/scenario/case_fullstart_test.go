//go:build sim

package scenario

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"millrace/diskio/disktest"
	"millrace/meta/config"
	"millrace/node/datadir"
	bt "millrace/test/brokertest"
)

// The cluster has an authorizer and the node two directories, since each adds files to a start.
func TestV18JoiningNodeWaitsForSpaceAtEveryFile(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.runFor(10 * time.Minute)
		s.Set("authorizer.class.name", config.StandardAuthorizer)
		s.Set("super.users", "User:ANONYMOUS")
		s.Set("millrace.admin.write", "false")
		n := s.Nodes[2]
		n.Settings["log.dirs"] = n.DataDir + "," + n.DataDir + "-second"
		s.StartAll()
		tried := s.fillAtEveryFile(n, func() { n.Wipe(s.T) })
		bt.Want(s.T, "the record of the member was reached", tried[datadir.MemberName+".new"], true)
	})
}

// An unreadable record of config changes makes the start hold retention.
func TestV18RestartingBrokerWaitsForSpaceAtEveryFile(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		n.List, n.PeerAddr = "", ""
		n.Restart(s.T)
		tried := s.fillAtEveryFile(n, func() {
			n.Stop(s.T)
			path := filepath.Join(n.DataDir, "configs.json")
			s.Check(n.Disk().RemoveAll(path))
			empty, err := n.Disk().Create(path)
			s.Check(err)
			s.Check(empty.Close())
		})
		bt.Want(s.T, "the hold was reached", tried[datadir.HoldName+".new"], true)
	})
}

// fillAtEveryFile starts a node again and again. Each time its disk is full for a second from the first write to another kind of file.
func (s *simulation) fillAtEveryFile(n *bt.Node, stop func()) (tried map[string]bool) {
	tried = map[string]bool{}
	for filled := true; filled; {
		stop()
		filled = false
		n.BeforeDiskOperation = func(k disktest.Kind, path string) {
			name := fileNumber.ReplaceAllString(strings.TrimPrefix(path, n.DataDir+"/"), "")
			if k == disktest.KindWrite && !filled && !tried[name] {
				filled, tried[name] = true, true
				bt.Note("the disk is full from %s on", path)
				n.Disk().SetCapacity(1)
			}
		}
		n.Spawn(s.T)
		s.Await("the disk is full or the start is over", func() bool { return filled || !n.Alive() || n.Ready() })
		time.Sleep(time.Second) // A start that does not wait for space exits meanwhile.
		n.BeforeDiskOperation = nil
		n.Disk().SetCapacity(0)
		n.AwaitReady(s.T)
	}
	return tried
}

var fileNumber = regexp.MustCompile(`[0-9]+`)
