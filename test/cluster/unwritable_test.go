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
)

// takeInodes uses up the inodes until the returned function is called.
func (d *labDisk) takeInodes() (free func()) {
	dir := filepath.Join(d.mount, "inodes")
	d.l.check(os.Mkdir(dir, 0o755))
	for i := 0; ; i++ {
		err := os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), nil, 0o600)
		if errors.Is(err, syscall.ENOSPC) {
			return func() { d.l.check(os.RemoveAll(dir)) }
		}
		d.l.check(err)
	}
}

// turnReadOnly does what ext4 does after an error. Only a new mount undoes it.
func (d *labDisk) turnReadOnly() { d.l.run("mount", "-o", "remount,errors=remount-ro,abort", d.mount) }

// wantHandover writes to a leader whose disk fails at once, and checks that it gives way and tells why.
func (p labPartition) wantHandover(sick *bt.Node, dir string, cause error) (heir *bt.Node) {
	t, other := p.t, p.Others(sick)[0]
	t.Helper()
	if p.produce(sick, -1, "refused") == nil {
		t.Fatal("the disk has taken a record")
	}
	heir = p.Node(other.AwaitPartition(t, p.topic, 0, func(state bt.Partition) bool {
		return state.Leader >= 0 && !slices.Contains(state.ISR, sick.ID)
	}).Leader)
	p.await("/readyz is red, and names the directory and the cause", func() bool {
		code, body := sick.AskAdmin(t, "GET", "/readyz")
		return code == http.StatusServiceUnavailable && strings.Contains(body, dir) && strings.Contains(body, cause.Error())
	})
	p.await("the status names the node, the directory and the cause", func() bool {
		out, err := p.checkStatus(other)
		return err != nil && strings.Contains(out, fmt.Sprintf("Node %d: data directory %s ", sick.ID, dir)) &&
			strings.Contains(out, cause.Error())
	})
	return heir
}

func (l *lab) checkStatus(asked *bt.Node) (string, error) {
	binary, err := bt.Binary()
	l.check(err)
	out, err := exec.Command(binary, "cluster", "status", "--check", "--broker", asked.Addr).CombinedOutput()
	return string(out), err
}

func TestV50LeaderOnAReadOnlyExt4HandsOver(t *testing.T) {
	bt.Long(t)
	inLab(t, 3, func(l *lab) {
		disk, sick := l.newDisk(), l.Nodes[0]
		l.need(disk != nil)
		sick.Settings["log.dirs"] = disk.dataDir
		l.start()
		p := l.newPartition(sick)
		disk.turnReadOnly()
		p.write(p.wantHandover(sick, disk.dataDir, syscall.EROFS), "second")
		sick.Kill(t)
		disk.remount()
		l.start()
		p.awaitEverywhere("first second")
	})
}

func TestV50LeaderWithoutInodesHandsOverAndReturns(t *testing.T) {
	bt.Long(t)
	inLab(t, 3, func(l *lab) {
		disk, sick := l.newDiskOf(fileSystem{ext4.mkfs + " -N 512", ext4.bytes}), l.Nodes[0]
		l.need(disk != nil)
		sick.Settings["log.dirs"] = disk.dataDir
		l.start()
		others := l.Others(sick)
		p := labPartition{l, l.NewTopic(t, withMinISR(2), []int32{sick.ID, others[0].ID, others[1].ID})}
		wireClient{t, sick, p.topic}.awaitLeader(sick.ID)
		free := disk.takeInodes()
		p.write(p.wantHandover(sick, disk.dataDir, syscall.ENOSPC), "first")
		free()
		l.await("the node is ready and the cluster healthy", func() bool {
			_, err := l.checkStatus(sick)
			return err == nil && sick.Ready()
		})
		p.awaitEverywhere("first")
	})
}
