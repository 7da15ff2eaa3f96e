package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

// takeInodes uses up the inodes until the returned function is called.
func takeInodes(d *lab.Disk) (free func()) {
	dir := filepath.Join(d.Mount, "inodes")
	d.Lab.Check(os.Mkdir(dir, 0o755))
	for i := 0; ; i++ {
		err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600)
		if errors.Is(err, syscall.ENOSPC) {
			return func() { d.Lab.Check(os.RemoveAll(dir)) }
		}
		d.Lab.Check(err)
	}
}

// turnReadOnly does what ext4 does after an error. Only a new mount undoes it.
func turnReadOnly(d *lab.Disk) { d.Lab.Exec("mount", "-o", "remount,errors=remount-ro,abort", d.Mount) }

// wantHandover writes to a leader whose disk fails at once, and checks that it gives way and tells why.
func wantHandover(p lab.Partition, sick *bt.Node, dir string, cause error) (heir *bt.Node) {
	t, other := p.T, p.Others(sick)[0]
	t.Helper()
	if p.Produce(sick, -1, "refused") == nil {
		t.Fatal("the disk has taken a record")
	}
	heir = p.Node(other.AwaitPartition(t, p.Topic, 0, func(state bt.Partition) bool {
		return state.Leader >= 0 && !slices.Contains(state.ISR, sick.ID)
	}).Leader)
	p.Await("/readyz is red, and names the directory and the cause", func() bool {
		code, body := sick.AskAdmin(t, "GET", "/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, dir) && strings.Contains(body, cause.Error())
	})
	p.Await("the status names the node, the directory and the cause", func() bool {
		out, err := checkStatus(p.Lab, other)
		return err != nil && strings.Contains(out, fmt.Sprintf("Node %d: data directory %s ", sick.ID, dir)) &&
			strings.Contains(out, cause.Error())
	})
	return heir
}

func checkStatus(l *lab.Lab, asked *bt.Node) (string, error) {
	binary, err := bt.Binary()
	l.Check(err)
	out, err := exec.Command(binary, "cluster", "status", "--check", "--broker", asked.Addr).CombinedOutput()
	return string(out), err
}

func TestV50LeaderOnAReadOnlyExt4HandsOver(t *testing.T) {
	bt.Long(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, sick := l.NewDisk(), l.Nodes[0]
		l.Need(disk != nil)
		sick.Settings["log.dirs"] = disk.DataDir
		l.StartAll()
		p := l.NewPartition(sick)
		turnReadOnly(disk)
		p.Write(wantHandover(p, sick, disk.DataDir, syscall.EROFS), "second")
		sick.Kill(t)
		disk.Remount()
		l.StartAll()
		p.AwaitEverywhere("first second")
	})
}

func TestV50LeaderWithoutInodesHandsOverAndReturns(t *testing.T) {
	bt.Long(t)
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, sick := l.NewDiskOf(lab.FileSystem{Mkfs: lab.Ext4.Mkfs + " -N 512", Bytes: lab.Ext4.Bytes}), l.Nodes[0]
		l.Need(disk != nil)
		sick.Settings["log.dirs"] = disk.DataDir
		l.StartAll()
		others := l.Others(sick)
		p := lab.Partition{Lab: l, Topic: l.NewTopic(t, lab.WithMinISR(2), []int32{sick.ID, others[0].ID, others[1].ID})}
		lab.WireClient{T: t, Node: sick, Topic: p.Topic}.AwaitLeader(sick.ID)
		free := takeInodes(disk)
		p.Write(wantHandover(p, sick, disk.DataDir, syscall.ENOSPC), "first")
		free()
		l.Await("the node is ready and the cluster healthy", func() bool {
			_, err := checkStatus(l, sick)
			return err == nil && sick.Ready()
		})
		p.AwaitEverywhere("first")
	})
}
