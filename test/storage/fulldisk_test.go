package storage

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	bt "millrace/test/brokertest"
)

// smallDisk starts a broker on a file system of 64 MiB.
func smallDisk(t *testing.T) (b *bt.Broker, dir string) {
	t.Helper()
	if bt.Outside() != "" {
		t.Skip("needs a file system of its own")
	}
	dir = t.TempDir()
	bt.MountTmpfs(t, dir, "64m")
	b, err := bt.Launch(dir, map[string]string{"log.segment.bytes": "4194304", "log.segment.delete.delay.ms": "0", bt.CompressAfter: "-1"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.End()
		if t.Failed() {
			t.Log(b.LogTail(3000))
		}
	})
	return b, dir
}

// TestK09FullDisk fills a small file system. Writes are refused and reads continue; once space is freed, writes resume without
// a restart.
func TestK09FullDisk(t *testing.T) {
	b, _ := smallDisk(t)
	c := bt.Dial(t, b.Addr)
	// Four records fill a segment. A preallocated rest would be released after its fsync, and so make room at any moment.
	configs := map[string]string{"segment.bytes": "3602000"}
	victim, topic := b.NewTopic(t, 1, configs), b.NewTopic(t, 1, configs)
	value := strings.Repeat("v", 900_000)
	for range 20 {
		c.MustProduce(victim, 0, bt.BatchOf(value))
	}
	written := 0
	for ; written < 100; written++ {
		if code := c.Produce(topic, 0, bt.BatchOf(value).Encode()).ErrorCode; code != bt.ErrNone {
			bt.Want(t, "code of the write that does not fit", code, bt.ErrKafkaStorage)
			break
		}
	}
	t.Logf("%d records fit", written)
	bt.Want(t, "another write", c.Produce(topic, 0, bt.BatchOf(value).Encode()).ErrorCode, bt.ErrKafkaStorage)
	bt.Want(t, "log end", c.LogEnd(topic, 0), int64(written))
	bt.Want(t, "reads go on", len(c.Records(topic, 0, int64(written-1))), 1)
	resp := c.Request(bt.DeleteTopicsRequest(victim.Name), 5).(*kmsg.DeleteTopicsResponse)
	bt.Want(t, "deleting a topic", resp.Topics[0].ErrorCode, bt.ErrNone)
	began := time.Now()
	bt.Eventually(t, "writes go on", func() bool {
		return c.Produce(topic, 0, bt.BatchOf(value).Encode()).ErrorCode == bt.ErrNone
	})
	t.Logf("writes went on after %v", time.Since(began))
	bt.Want(t, "the record after that", len(c.Records(topic, 0, int64(written))), 1)
	b.Stop(t)
	b.Restart(t)
	bt.Want(t, "log end after a restart", bt.Dial(t, b.Addr).LogEnd(topic, 0), int64(written+1))
}

// fillDisk writes a file into a directory until the disk is full, and returns its name.
func fillDisk(t *testing.T, dir string) string {
	t.Helper()
	hog, err := os.Create(filepath.Join(dir, "hog"))
	if err != nil {
		t.Fatal(err)
	}
	defer hog.Close()
	for chunk := 1 << 20; chunk > 0; {
		if _, err := hog.Write(make([]byte, chunk)); err != nil {
			chunk /= 2
		}
	}
	return hog.Name()
}

// TestK09DiskFilledByOthers has another process fill the disk. All writes are refused, including commits and new topics, and
// reads continue. Everything resumes without a restart once space is freed; the cluster state used to stay unwritable.
func TestK09DiskFilledByOthers(t *testing.T) {
	b, dir := smallDisk(t)
	c := bt.Dial(t, b.Addr)
	topic := b.NewTopic(t, 1, nil)
	m := &bt.Member{Conn: c, Group: "k09", Generation: -1}
	create := func(name string) int16 {
		return c.Request(bt.CreateTopicsRequest(false, bt.NewTopicSpec(name, 1, nil)), 5).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
	}
	bt.Want(t, "a commit", m.Commit(8, topic, 1, nil), bt.ErrNone)
	c.MustProduce(topic, 0, bt.BatchOf("before"))
	end, large := int64(1), strings.Repeat("v", 900_000)
	for range 2 {
		hog := fillDisk(t, dir)
		bt.Eventually(t, "produce is refused", func() bool {
			code := c.Produce(topic, 0, bt.BatchOf(large).Encode()).ErrorCode
			if code == bt.ErrNone {
				end++
			}
			return code == bt.ErrKafkaStorage
		})
		bt.Want(t, "a commit on a full disk", m.Commit(8, topic, 2, nil), bt.ErrNotCoordinator)
		bt.Want(t, "a topic on a full disk", create("k09-while"), bt.ErrKafkaStorage)
		bt.Want(t, "records", len(c.Records(topic, 0, 0)), int(end))
		bt.Want(t, "what is committed", c.Committed("k09", topic).Offset, 1)
		bt.Eventually(t, "/readyz says so", func() bool {
			status, page := adminPage(t, b, "/readyz")
			return status == http.StatusOK && strings.Contains(page, "full") && strings.Contains(page, "bytes are free")
		})
		if err := os.Remove(hog); err != nil {
			t.Fatal(err)
		}
		bt.Eventually(t, "produce goes on", func() bool {
			return c.Produce(topic, 0, bt.BatchOf("after").Encode()).ErrorCode == bt.ErrNone
		})
		end++
		bt.Want(t, "a commit when there is room", m.Commit(8, topic, 1, nil), bt.ErrNone)
	}
	bt.Want(t, "a topic when there is room", create("k09-after"), bt.ErrNone)
	_, page := adminPage(t, b, "/readyz")
	bt.Want(t, "/readyz", page, "ok\n")
	b.Kill(t)
	b.Restart(t)
	bt.Want(t, "log end after a kill", bt.Dial(t, b.Addr).LogEnd(topic, 0), end)
}

// TestK09StartOnAFullDisk checks that a start waits for free space, and that /readyz says what it is waiting for, where and
// since when.
func TestK09StartOnAFullDisk(t *testing.T) {
	b, dir := smallDisk(t)
	topic := b.NewTopic(t, 1, nil)
	bt.Dial(t, b.Addr).MustProduce(topic, 0, bt.BatchOf("before"))
	b.Kill(t)
	hog := fillDisk(t, dir)
	said := make(chan string, 1)
	go func() { // runs while the test waits for the start
		defer os.Remove(hog)
		page := "nothing"
		for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline) && !strings.Contains(page, "for room"); {
			if resp, err := http.Get("http://" + b.AdminAddr + "/readyz"); err == nil {
				body, _ := io.ReadAll(resp.Body)
				resp.Body.Close()
				page = fmt.Sprint(resp.StatusCode, " ", string(body))
			}
		}
		said <- page
	}()
	b.Restart(t)
	page := <-said
	if !regexp.MustCompile(`^503 recovering since 20\S+Z\n(?s:.*)waits for room since 20\S+Z: .*` +
		regexp.QuoteMeta(b.DataDir) + `/(meta|index)/`).MatchString(page) {
		t.Errorf("/readyz: %s", page)
	}
	_, page = adminPage(t, b, "/readyz")
	bt.Want(t, "/readyz when there is room", page, "ok\n")
	bt.Want(t, "log end", bt.Dial(t, b.Addr).LogEnd(topic, 0), 1)
}

// TestK23TwoBrokersOnOneDirectory checks that the second broker is refused and the first keeps running.
func TestK23TwoBrokersOnOneDirectory(t *testing.T) {
	b := bt.Start(t, nil)
	if b.DataDir == "" {
		t.Skip("needs a data directory")
	}
	second, err := bt.Launch(filepath.Dir(b.DataDir), nil)
	if err == nil {
		second.End()
		t.Fatal("a second broker runs on the same directory")
	}
	if !strings.Contains(err.Error(), "in use by another broker") {
		t.Error(err)
	}
	// A second broker is refused even after the lock files are removed, and it leaves the index store in place.
	for _, name := range []string{"broker.lock", "LOCK"} {
		if err := os.Remove(filepath.Join(b.DataDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	second, err = bt.Launch(filepath.Dir(b.DataDir), nil)
	if err == nil {
		second.End()
		t.Fatal("a second broker runs on the same directory without locks")
	}
	if aside, _ := filepath.Glob(filepath.Join(b.DataDir, "index.*")); len(aside) > 0 {
		t.Errorf("%q", aside)
	}
	bt.Dial(t, b.Addr).Alive()
}

// TestK17FewDescriptors runs a broker that may open 256 files, with more partitions and connections than that.
func TestK17FewDescriptors(t *testing.T) {
	const partitions = 400
	if bt.Outside() != "" {
		t.Skip("needs a process of its own")
	}
	binary, err := bt.Binary()
	if err != nil {
		t.Fatal(err)
	}
	script := filepath.Join(t.TempDir(), "few")
	if err := os.WriteFile(script, []byte("#!/bin/sh\nulimit -n 256\nexec "+binary+" \"$@\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	addrs, err := bt.FreeAddrs(1)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(script, "serve", "--data-dir", filepath.Join(t.TempDir(), "data"),
		"--listen", addrs[0], "--set", "millrace.admin.listen=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	var log strings.Builder
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Log(log.String())
		}
	}()
	bt.Eventually(t, "a broker", func() bool {
		nc, err := bt.DialTCP(addrs[0])
		if err == nil {
			nc.Close()
		}
		return err == nil
	})
	b := &bt.Broker{Addr: addrs[0]}
	c := bt.Dial(t, b.Addr)
	topic := b.CreateTopic(t, "wide", partitions, nil)
	for p := range int32(partitions) {
		c.MustProduce(topic, p, bt.BatchOf("v"))
	}
	// One fetch of more partitions than there are descriptors is served in parts.
	unread := make([]bt.FetchFrom, partitions)
	for p := range unread {
		unread[p].Partition = int32(p)
	}
	for len(unread) > 0 && !t.Failed() {
		parts := c.FetchParts(bt.FetchRequest(12, 0, topic, unread...))
		unread = unread[:0]
		for _, p := range parts {
			bt.Want(t, "wide fetch", p.ErrorCode, bt.ErrNone)
			if len(p.RecordBatches) == 0 {
				unread = append(unread, bt.FetchFrom{Partition: p.Partition})
			}
		}
		bt.Want(t, "some partition is served", len(unread) < len(parts), true)
	}
	for range 300 {
		if nc, err := bt.DialTCP(addrs[0]); err == nil {
			defer nc.Close()
		}
	}
	for p := range int32(partitions) {
		c.MustProduce(topic, p, bt.BatchOf("w"))
		bt.Want(t, "records", len(c.Records(topic, p, 0)), 2)
	}
}
