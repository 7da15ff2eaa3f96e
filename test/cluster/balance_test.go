package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// jbod is a cluster whose nodes have small disks of their own.
type jbod struct {
	operated
	dirs map[int32][]string
}

// startJBOD starts a node for each list of disk sizes, such as "64m 128m".
func startJBOD(t *testing.T, disks ...string) jbod {
	bt.Long(t)
	t.Parallel()
	j := jbod{dirs: map[int32][]string{}}
	for i, sizes := range disks {
		for size := range strings.FieldsSeq(sizes) {
			mount := t.TempDir()
			bt.MountTmpfs(t, mount, size)
			j.dirs[int32(i+1)] = append(j.dirs[int32(i+1)], filepath.Join(mount, "data"))
		}
	}
	j.operated = operated{t, bt.NewCluster(t, len(disks), "min.insync.replicas=1", bt.CompressAfter+"=-1")}
	for _, n := range j.Nodes {
		n.Settings["log.dirs"] = strings.Join(j.dirs[n.ID], ",")
	}
	j.Start(t)
	return j
}

// topicIn creates a topic with equal replicas for all partitions. The first replica of each is in one directory.
func (j jbod) topicIn(dir string, partitions int, replicas ...int32) bt.Topic {
	n := j.Node(replicas[0])
	cordon := func(dirs []string) {
		list := strings.Join(dirs, ",")
		j.is("cordon", bt.Dial(j, n.Addr).AlterBroker(fmt.Sprint(n.ID), "cordoned.log.dirs", &list), bt.ErrNone)
	}
	cordon(slices.DeleteFunc(slices.Clone(j.dirs[n.ID]), func(other string) bool { return other == dir }))
	configs := map[string]string{"segment.bytes": "1048576", "file.delete.delay.ms": "3600000"}
	topic := j.NewTopic(j.T, configs, slices.Repeat([][]int32{replicas}, partitions)...)
	bt.Eventually(j, "the partitions are in "+dir, func() bool { return j.held(n.ID, topic)[dir] == partitions })
	cordon(nil)
	return topic
}

// held counts a topic's replicas by directory.
func (j jbod) held(id int32, topic bt.Topic) map[string]int {
	counts := map[string]int{}
	for _, dir := range j.Node(id).Request(j, kmsg.NewPtrDescribeLogDirsRequest(), 5).(*kmsg.DescribeLogDirsResponse).Dirs {
		for _, t := range dir.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic.Name && !p.IsFuture {
					counts[dir.Dir]++
				}
			}
		}
	}
	return counts
}

const jbodRecordBytes = 250_000

func jbodBatch() []byte { return bt.BatchOf(strings.Repeat("x", jbodRecordBytes)).Encode() }

// write appends records to each of the first partitions, waiting for whoever leads it.
func (j jbod) write(topic bt.Topic, partitions, records int32) {
	for p := range partitions {
		for left := records; left > 0; left-- {
			bt.Eventually(j, "a record is accepted", func() bool {
				leader := j.Node(1).AwaitPartition(j, topic, p, func(p bt.Partition) bool { return p.Leader >= 0 }).Leader
				conn := bt.Dial(j, j.Node(leader).Addr)
				defer conn.NetConn.Close()
				return conn.Produce(topic, p, jbodBatch()).ErrorCode == bt.ErrNone
			})
		}
	}
}

// writeUntilFull writes to the partitions of one leader until its disk refuses, and returns how many records it took.
func (j jbod) writeUntilFull(leader int32, topic bt.Topic, partitions int) (records int) {
	j.write(topic, int32(partitions), 1)
	conn := bt.Dial(j, j.Node(leader).Addr)
	for records = partitions; conn.Produce(topic, int32(records%partitions), jbodBatch()).ErrorCode == bt.ErrNone; {
		records++
	}
	j.is("a disk is full", j.full(leader), true)
	return records
}

func (j jbod) full(id int32) bool {
	return regexp.MustCompile(`(?m)^millrace_engine_space_low\S* 1$`).MatchString(j.Node(id).Metrics(j))
}

func (j jbod) checkRecords(topic bt.Topic, want int) {
	out, err := j.command("consume " + topic.Name).Output()
	j.is("consume", err, nil)
	j.is("bytes read", len(out), want*(jbodRecordBytes+1))
}

// takeAllSpace fills the disk of a data directory to the last byte.
func (j jbod) takeAllSpace(dir string) {
	file, err := os.CreateTemp(filepath.Dir(dir), "filler")
	if errors.Is(err, syscall.ENOSPC) {
		return
	}
	j.is("filler", err, nil)
	defer file.Close()
	for block := make([]byte, 4<<10); err == nil; {
		_, err = file.Write(block)
	}
	j.is("the disk is full", errors.Is(err, syscall.ENOSPC), true)
	j.is("fsync", file.Sync(), nil)
}

func TestV20FullDirectoryGetsNoNewPartitions(t *testing.T) {
	j := startJBOD(t, "256m 48m")
	j.writeUntilFull(1, j.topicIn(j.dirs[1][1], 1, 1), 1)
	time.Sleep(1100 * time.Millisecond) // Placement measures the disks once a second.
	topic := j.NewTopic(t, nil, slices.Repeat([][]int32{{1}}, 120)...)
	bt.Eventually(t, "all partitions are placed", func() bool {
		held := j.held(1, topic)
		return held[j.dirs[1][0]]+held[j.dirs[1][1]] == 120
	})
	j.is("partitions in the full directory", j.held(1, topic)[j.dirs[1][1]], 0)
}

func TestV21BalanceByBytes(t *testing.T) {
	j := startJBOD(t, "256m 256m", "256m 256m", "256m 256m")
	large := j.topicIn(j.dirs[1][0], 12, 1)
	j.write(large, 12, 12)
	j.NewTopic(t, nil, slices.Concat(slices.Repeat([][]int32{{2}}, 12), slices.Repeat([][]int32{{3}}, 12))...)
	j.cli(0, "cluster balance", "0 partitions to reassign", "the cluster is balanced")
	j.cli(2, "cluster balance --by size", "bytes, traffic")
	j.cli(0, "cluster balance --by bytes --keep-free 99", "0 partitions to reassign", "allow no better")
	j.cli(0, "cluster balance --by bytes", "8 partitions to reassign", "2 replicas to move between directories", "add --execute")
	j.is("before --execute", j.held(1, large)[j.dirs[1][0]], 12)
	j.cli(0, "cluster balance --by bytes --execute --throttle 100MB", "the cluster is balanced")
	for id, dirs := range j.dirs {
		bt.Eventually(t, "two large partitions are in each directory", func() bool {
			held := j.held(id, large)
			return held[dirs[0]] == 2 && held[dirs[1]] == 2
		})
		j.is("new replicas are copied once", id == 1 || !strings.Contains(j.Node(id).Log(), "shard is being moved"), true)
	}
	j.cli(0, "cluster balance --by bytes --json", `"moves": []`, `"directory_moves": []`, `"even": true`)
	j.cli(0, "config describe broker 1 replica.alter.log.dirs.io.max.bytes.per.second", "DEFAULT_CONFIG")
	j.checkRecords(large, 12*12)
}

func TestV22BalanceByTrafficMovesOnlyLeadersIfThatIsEnough(t *testing.T) {
	j := startJBOD(t, "128m", "128m", "128m")
	busy := j.NewTopic(t, nil, slices.Repeat([][]int32{{1, 2, 3}}, 3)...)
	j.NewTopic(t, nil, slices.Concat(slices.Repeat([][]int32{{2, 3, 1}}, 3), slices.Repeat([][]int32{{3, 1, 2}}, 3))...)
	j.write(busy, 3, 1)
	done, reader := make(chan struct{}), sync.WaitGroup{}
	conn := bt.Dial(t, j.Node(1).Addr)
	reader.Go(func() {
		for p := int32(0); ; p++ {
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
				conn.Fetch(busy, p%3, 0)
			}
		}
	})
	out, err := j.command("cluster balance --by traffic --sample 2s --tolerance 30 --execute --json").Output()
	close(done)
	reader.Wait()
	var result struct{ Moves []struct{ Bytes int64 } }
	j.is("balance", errors.Join(err, json.Unmarshal(out, &result)), nil)
	j.is("bytes to copy by move", result.Moves, "[{0} {0}]")
	bt.Eventually(t, "each node leads one busy partition", func() bool {
		leaders := map[int32]bool{}
		for _, p := range j.Node(1).Metadata(t, busy.Name).Topics[0].Partitions {
			leaders[p.Leader] = true
		}
		return len(leaders) == 3
	})
}

func TestV22BalanceByTrafficSeparatesBusyPartitionsOfOneDisk(t *testing.T) {
	j := startJBOD(t, "512m 512m")
	busy := j.topicIn(j.dirs[1][0], 2, 1)
	idle := j.topicIn(j.dirs[1][0], 4, 1)
	j.write(idle, 4, 1)
	balance := j.until("cluster balance --by traffic --sample 2s --execute", "measuring")
	ended := make(chan error, 1)
	go func() { ended <- balance.Wait() }()
	for rounds := 0; len(ended) == 0 && rounds < 200; rounds++ {
		j.write(busy, 2, 1)
		time.Sleep(50 * time.Millisecond) // This paces the traffic that the command samples.
	}
	j.is("balance", <-ended, nil)
	j.is("busy partitions moved", j.held(1, busy)[j.dirs[1][1]], 1)
	j.is("idle partitions moved", j.held(1, idle)[j.dirs[1][1]], 0)
}

// The drained directory also holds the cluster state, which has to record the cordon.
func TestV23DrainFullDirectory(t *testing.T) {
	for name, fill := range map[string]func(jbod, bt.Topic) int{
		"with records": func(j jbod, topic bt.Topic) int { return j.writeUntilFull(1, topic, 4) },
		"to the last byte": func(j jbod, topic bt.Topic) int {
			j.write(topic, 4, 8)
			j.takeAllSpace(j.dirs[1][0])
			bt.Eventually(j, "the broker notices", func() bool { return j.full(1) })
			return 32
		},
	} {
		t.Run(name, func(t *testing.T) {
			j := startJBOD(t, "64m 256m")
			full := j.dirs[1][0]
			topic := j.topicIn(full, 4, 1)
			records := fill(j, topic)
			j.cli(1, "cluster drain 1 /nowhere", "it has "+full)
			j.cli(1, "cluster drain 1 --keep-free 99 --execute "+full, "no place for 4 replicas")
			j.cli(0, "cluster drain 1 "+full, "4 replicas to move between directories", "nothing was changed")
			j.is("cordoned by a plan", j.Node(1).Metric(t, fmt.Sprintf("millrace_disk_cordoned{directory=%q}", full)), 0)
			j.cli(0, "cluster drain 1 --execute "+full, "is drained and cordoned")
			j.is("partitions", j.held(1, topic), map[string]int{j.dirs[1][1]: 4})
			j.write(topic, 4, 1)
			bt.Eventually(t, "an old copy is removed before its delay", func() bool {
				left, _ := filepath.Glob(full + "/*.deleted*")
				return len(left) < 4
			})
			j.Node(1).Kill(t)
			j.Node(1).Restart(t)
			j.checkRecords(topic, records+4)
			j.is("cordoned", j.Node(1).Metric(t, fmt.Sprintf("millrace_disk_cordoned{directory=%q}", full)), 1)
			j.cli(1, fmt.Sprintf("shard move %s 0 %s", topic.Name, full), "cordoned")
		})
	}
}

// On ext4 the index store cannot write a byte to a disk that another program has filled, so the move needs the ballast.
func TestV23DrainExt4WithoutAFreeBlock(t *testing.T) {
	bt.Long(t)
	t.Parallel()
	image, mount, other := filepath.Join(t.TempDir(), "image"), t.TempDir(), t.TempDir()
	if out, err := exec.Command("sh", "-ec", `truncate -s 64M "$0"; mkfs.ext4 -q -m 0 -b 1024 "$0"; mount -o loop "$0" "$1"`,
		image, mount).CombinedOutput(); err != nil {
		t.Skipf("needs a loop device with ext4: %v %s", err, out)
	}
	t.Cleanup(func() { syscall.Unmount(mount, syscall.MNT_DETACH) })
	bt.MountTmpfs(t, other, "128m")
	full := filepath.Join(mount, "data")
	j := jbod{operated{t, bt.NewCluster(t, 1, bt.CompressAfter+"=-1")}, map[int32][]string{1: {full, filepath.Join(other, "data")}}}
	j.Node(1).Settings["log.dirs"] = strings.Join(j.dirs[1], ",")
	j.Start(t)
	topic := j.topicIn(full, 4, 1)
	j.write(topic, 4, 3)
	for range 3 { // Writeback returns blocks that ext4 had reserved.
		j.takeAllSpace(full)
	}
	j.cli(0, "cluster drain 1 --execute "+full, "is drained and cordoned")
	j.is("the ballast was needed", strings.Contains(j.Node(1).Log(), "ballast removed"), true)
	j.write(topic, 4, 1)
	j.checkRecords(topic, 16)
}

func TestV24DrainToOtherNodes(t *testing.T) {
	j := startJBOD(t, "40m 64m", "256m", "256m 256m")
	full := j.dirs[1][1]
	topic := j.topicIn(full, 6, 1)
	j.cli(0, "topic alter -r 2 "+j.topicIn(full, 2, 1).Name)
	records := j.writeUntilFull(1, topic, 6)
	j.cli(0, "cluster drain 1 --execute "+full, "is drained")
	bt.Eventually(t, "the directory is empty", func() bool { return j.held(1, topic)[full] == 0 })
	stayed := j.held(1, topic)[j.dirs[1][0]]
	j.is(fmt.Sprint("some partitions stay on the node, not ", stayed), stayed > 0 && stayed < 6, true)
	j.write(topic, 6, 1)
	j.checkRecords(topic, records+6)
	j.cli(0, "cluster drain 1 "+full, "0 replicas to move", "0 partitions to reassign")
}

func TestV24DrainFailedDirectory(t *testing.T) {
	j := startJBOD(t, "128m 128m", "128m", "128m")
	lost := j.dirs[1][1]
	topic := j.topicIn(lost, 2, 1, 2)
	j.write(topic, 2, 2)
	j.Node(1).Stop(t)
	j.is("lose the disk", os.RemoveAll(lost), nil)
	j.Node(1).Spawn(t)
	j.awaitOutput("cluster drain 1 "+lost, "2 partitions to reassign")
	j.cli(0, "cluster drain 1 --execute "+lost, "[1 2] [3 2]", "is drained")
	j.checkRecords(topic, 4)
}

func TestV25MoveOnePartition(t *testing.T) {
	j := startJBOD(t, "128m 128m", "128m", "128m")
	first, second := j.dirs[1][0], j.dirs[1][1]
	topic := j.topicIn(first, 1, 1, 2, 3)
	j.write(topic, 1, 8)
	move := fmt.Sprintf("shard move %s 0 ", topic.Name)
	rate := "config describe broker 1 replica.alter.log.dirs.io.max.bytes.per.second"
	j.cli(1, move+second, "[1 2 3]: name one of them with --node")
	j.cli(1, move+second+" --node 2", "node 2 has no data directory")
	j.cli(1, fmt.Sprintf("shard move %s 99 %s", topic.Name, second), "has no partition 99")
	j.cli(1, move+second+" --node 1 --keep-free 99", "can take only 0 B")

	j.interrupt(move+second+" --node 1 --throttle 5kB", "moved 0 of 1")
	waiting := j.until(move+second+" --node 1", "moved 0 of 1")
	j.cli(0, "cluster balance --cancel", "1 move between directories")
	j.is("the command whose move was cancelled", waiting.Wait(), "exit status 1")
	j.is("after the cancellation", j.held(1, topic), map[string]int{first: 1})
	j.cli(0, rate, "DEFAULT_CONFIG")

	j.cli(0, "config set broker 1 replica.alter.log.dirs.io.max.bytes.per.second=777000000")
	j.cli(0, move+second+" --node 1 --throttle 10MB", "is in "+second)
	j.is("after the move", j.held(1, topic), map[string]int{second: 1})
	j.cli(0, rate, "777000000")
	j.write(topic, 1, 1)
	j.checkRecords(topic, 9)
}
