//go:build sim

package scenario

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/diskio/disktest"
	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// refusal is a way in which a disk fails at once, although it has room.
type refusal struct {
	name  string
	err   syscall.Errno
	kinds []disktest.Kind
}

var (
	readOnly = refusal{"read-only", syscall.EROFS, []disktest.Kind{disktest.KindCreate, disktest.KindMkdir, disktest.KindRemove,
		disktest.KindRename, disktest.KindLink, disktest.KindWrite, disktest.KindPreallocate}}
	noInodes      = refusal{"no inodes", syscall.ENOSPC, []disktest.Kind{disktest.KindCreate, disktest.KindMkdir}}
	overQuota     = refusal{"quota", syscall.EDQUOT, []disktest.Kind{disktest.KindMkdir, disktest.KindWrite, disktest.KindPreallocate}}
	noDescriptors = refusal{"no descriptors", syscall.EMFILE, []disktest.Kind{disktest.KindCreate, disktest.KindOpen}}
	refusals      = []refusal{readOnly, noInodes, overQuota, noDescriptors}
)

// below refuses the operations on the paths that contain a text.
func (r refusal) below(n *bt.Node, path string) (end func()) {
	for _, kind := range r.kinds {
		n.Disk().Inject(disktest.Fault{Kind: kind, Path: path, Times: -1, Err: r.err})
	}
	return n.Disk().ClearFaults
}

func (r refusal) begin(n *bt.Node) (end func()) { return r.below(n, "") }

// sparingState refuses only segments and the broker's check, so that no failure of the Raft log gets the node fenced.
func (r refusal) sparingState(n *bt.Node) (end func()) {
	r.below(n, ".msg")
	return r.below(n, ".check")
}

const refusingDisk = "refusing disk: "

// refusalFaults are the disks that fail at once.
func refusalFaults() (faults []fault) {
	for _, r := range refusals {
		faults = append(faults, fault{refusingDisk + r.name, needsNode, func(n *bt.Node) func() {
			if !n.Ready() { // A start on such a disk ends with an error, which is no fault of the broker.
				return func() {}
			}
			return r.begin(n)
		}})
	}
	return faults
}

// rollOften makes each of the client's records need a new file.
func (s *simulation) rollOften(c *defaultClient) {
	_, err := s.command("topic", "alter", c.Topic.Name, "--config", "segment.ms=100", "--broker", s.Nodes[0].Addr)
	s.Check(err)
}

// inSyncAt counts the partitions of a topic whose ISR has a node, as another node sees them.
func (s *simulation) inSyncAt(n *bt.Node, topic string) (count int) {
	for _, p := range s.Others(n)[0].Metadata(s.T, topic).Topics[0].Partitions {
		if slices.Contains(p.ISR, n.ID) {
			count++
		}
	}
	return count
}

func unwritableText(dir string, r refusal) string {
	return fmt.Sprintf("data directory %s refuses writes: %v", dir, r.err)
}

func TestV50LeaderWhoseDiskRefusesWritesHandsOver(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.Set("log.flush.interval.messages", bt.Pick("1", "1000000"))
		s.Set(bt.AcksFsync, "false")
		for _, n := range s.Nodes {
			n.Host().DriftPPM = 0 // The script lasts so long that the status would rightly complain of a clock.
		}
		s.StartAll()
		c := s.startDefaultClient()
		s.rollOften(c)
		for _, r := range refusals {
			sick := bt.Pick(s.Nodes...)
			sick.Request(s.T, kmsg.NewPtrElectLeadersRequest(), 2)
			time.Sleep(lab.Probation + rand.N(time.Second))
			s.phase(fmt.Sprintf("%s at node %d", r.name, sick.ID))
			end := r.begin(sick)
			c.watch(lab.PauseMax + 2*time.Second)
			bt.Require(s.T, "the ISRs with the sick node", s.inSyncAt(sick, c.Topic.Name), 0)
			s.wantTold(sick, http.StatusServiceUnavailable, unwritableText(sick.DataDir, r))
			before := s.partitionStates()
			c.watch(time.Minute)
			bt.Require(s.T, "the partitions while the cause lasts", fmt.Sprint(s.partitionStates()), fmt.Sprint(before))
			end()
			s.wantWithin(2*lab.PauseMax, "the return", s.awaitHealthy)
			s.Await("the node is ready", sick.Ready)
			time.Sleep(time.Minute) // The next refusal counts as no relapse, which would delay the return.
		}
	})
}

func TestV51DirectoryThatRefusesWritesTakesNoOtherWithIt(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		sick, r := s.Nodes[0], bt.Pick(refusals...)
		second := sick.DataDir + "-second"
		sick.Settings["log.dirs"] = sick.DataDir + "," + second
		s.StartAll()
		clients := []*defaultClient{s.startDefaultClient(), s.startDefaultClient()}
		for _, c := range clients {
			s.rollOften(c)
		}
		dirs := sick.Request(s.T, &kmsg.DescribeLogDirsRequest{}, 4).(*kmsg.DescribeLogDirsResponse).Dirs
		end := r.below(sick, second)
		go clients[1].watch(2 * lab.PauseMax)
		clients[0].watch(2 * lab.PauseMax)
		for _, dir := range dirs {
			for _, topic := range dir.Topics {
				for _, replica := range topic.Partitions {
					p := sick.Metadata(s.T, topic.Topic).Topics[0].Partitions[replica.Partition]
					if inSync := slices.Contains(p.ISR, sick.ID); inSync == (dir.Dir == second) {
						s.T.Errorf("a partition in %s is %+v", dir.Dir, p)
					}
				}
			}
		}
		s.wantTold(sick, http.StatusOK, unwritableText(second, r))
		end()
		s.awaitHealthy()
	})
}

func TestV52DiskThatKeepsRelapsingStaysOut(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		sick := s.Nodes[0]
		s.StartAll()
		c := s.startDefaultClient()
		s.rollOften(c)
		for range 20 {
			end := noInodes.begin(sick)
			c.watch(2 * time.Second)
			end()
			c.watch(10 * time.Second)
		}
		if returns := strings.Count(sick.Log(), `msg="healthy again" what="data directory`); returns < 1 || returns > 3 {
			s.T.Errorf("the directory has returned %d times in 20 relapses", returns)
		}
		s.awaitHealthy()
	})
}

func TestV53OnlyReplicaGoesOnWithTheFilesThatItHas(t *testing.T) {
	simulate(t, nodes(1), func(s *simulation) {
		n := s.Nodes[0]
		s.StartAlone()
		written := lab.WireClient{T: s.T, Node: n, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
		fresh := lab.WireClient{T: s.T, Node: n, Topic: s.NewTopic(s.T, nil, []int32{n.ID})}
		written.Commit()
		end := noInodes.begin(n)
		bt.RequireCode(s.T, "the Produce that needs a file", fresh.Produce(-1, lab.OneRecord()).ErrorCode, bt.ErrKafkaStorage)
		time.Sleep(time.Second)
		code, body := n.AskAdmin(s.T, "GET", "/readyz")
		if code != http.StatusServiceUnavailable || !strings.Contains(body, unwritableText(n.DataDir, noInodes)) {
			s.T.Errorf("/readyz: %d %s", code, body)
		}
		written.Commit()
		end()
		fresh.Commit()
		s.Await("the broker is ready", n.Ready)
	})
}

func TestV54FailedDirectoryIsNamed(t *testing.T) {
	simulate(t, nodes(3), func(s *simulation) {
		s.StartAll()
		c, sick := s.startDefaultClient(), bt.Pick(s.Nodes...)
		sick.Disk().Inject(disktest.Fault{Kind: disktest.KindWrite, Path: bt.Pick(".msg", ""), Times: -1})
		c.watch(lab.PauseMax + 2*time.Second)
		out, err := s.command("cluster", "status", "--check", "--broker", s.Others(sick)[0].Addr)
		if want := fmt.Sprintf("Node %d: data directory %s has failed", sick.ID, sick.DataDir); err == nil ||
			!strings.Contains(out, want) || !strings.Contains(out, syscall.EIO.Error()) {
			s.T.Errorf("the status lacks %q or the cause: %v\n%s", want, err, out)
		}
	})
}
