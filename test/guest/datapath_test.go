package guest

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	bt "millrace/test/brokertest"
	"millrace/test/lab"
)

const (
	coldRecords    = 60
	fsyncedRecords = 40 // are acknowledged on each disk before the power cut
)

// TestDataPath runs appends, cold reads, a hung device and a power cut on ext4 and XFS. The first disk has the cluster state.
func TestDataPath(t *testing.T) {
	fileSystems := []string{"ext4", "xfs", "ext4"}
	step := os.Getenv(stepVariable)
	if step == "" {
		m := newMachine(t, 768, fileSystems...)
		m.boot("work")
		m.boot("recover")
		return
	}

	disks := mountDisks(t, fileSystems...)
	settings := lab.HungDeviceSettings()
	settings["log.dirs"] = disks[0].dataDir + "," + disks[1].dataDir + "," + disks[2].dataDir
	b := bt.Start(t, settings)
	healthy, tested := disks[0], disks[1:]
	if step == "recover" {
		for _, d := range tested {
			wantRecords(t, b, bt.Topic{Name: "cold-" + d.fileSystem}, coldRecords)
			wantRecords(t, b, bt.Topic{Name: "fsynced-" + d.fileSystem}, fsyncedRecords)
		}
		return
	}

	// The appends come first, because the broker avoids io_uring for a moment after a hang.
	for _, d := range tested {
		appendAndReadCold(t, b, d)
	}
	for _, d := range tested {
		t.Run(d.fileSystem, func(t *testing.T) {
			lab.HungDevice{T: t, Broker: b, Healthy: healthy.dataDir, Sick: d.dataDir, Hang: d.hang}.Check()
		})
	}
	if !t.Failed() {
		appendUntilPowerCut(t, b, tested)
	}
}

// valueAt returns the value of the record at an offset. Its size varies, so that both io_uring and plain calls write.
func valueAt(offset int) string {
	sizes := []int{100, 16_000, 150_000}
	return strings.Repeat(fmt.Sprintf("%10d", offset), sizes[offset%len(sizes)]/10)
}

func wantRecords(t *testing.T, b *bt.Broker, topic bt.Topic, least int) {
	records := bt.Dial(t, b.Addr).Records(topic, 0, 0)
	if len(records) < least {
		t.Fatalf("%s has %d records, want at least %d", topic.Name, len(records), least)
	}
	for offset, r := range records {
		if string(r.Value) != valueAt(offset) {
			t.Fatalf("%s has a wrong value at offset %d", topic.Name, offset)
		}
	}
	t.Logf("%s has %d intact records", topic.Name, len(records))
}

// ringBytes returns what io_uring has written in all directories.
func ringBytes(t *testing.T, b *bt.Broker) (total float64) {
	samples := regexp.MustCompile(`millrace_engine_written_bytes_total\{.*path="ring".*\} (.*)`)
	for _, sample := range samples.FindAllStringSubmatch(b.Metrics(t), -1) {
		bytes, err := strconv.ParseFloat(sample[1], 64)
		must(t, err)
		total += bytes
	}
	return total
}

func appendAndReadCold(t *testing.T, b *bt.Broker, d disk) {
	topic := lab.CreateTopicIn(t, b, d.dataDir, "cold-"+d.fileSystem, map[string]string{"segment.bytes": "1048576"})
	c := bt.Dial(t, b.Addr)
	written := ringBytes(t, b)
	for offset := range coldRecords {
		c.MustProduce(topic, 0, bt.BatchOf(valueAt(offset)))
	}
	bt.Want(t, "io_uring has written", ringBytes(t, b) > written, true)

	unix.Sync()
	set(t, "/proc/sys/vm/drop_caches", 1)
	read := d.readBytes()
	wantRecords(t, b, topic, coldRecords)
	bt.Want(t, "the records came from the device", d.readBytes()-read > 2<<20, true)
}

func appendUntilPowerCut(t *testing.T, b *bt.Broker, disks []disk) {
	var topics []bt.Topic
	for _, d := range disks {
		configs := map[string]string{"flush.messages": "1", "segment.bytes": "1048576"}
		topics = append(topics, lab.CreateTopicIn(t, b, d.dataDir, "fsynced-"+d.fileSystem, configs))
	}

	c := bt.Dial(t, b.Addr)
	for offset := 0; ; offset++ {
		if offset == fsyncedRecords {
			fmt.Println(cutPower)
		}
		for _, topic := range topics {
			c.MustProduce(topic, 0, bt.BatchOf(valueAt(offset)))
		}
	}
}
