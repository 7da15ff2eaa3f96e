package storage

import (
	"strings"
	"testing"

	bt "millrace/test/brokertest"
)

func TestO83FullDiskKeepsTheRecordsOfADeadDeviceBehindFUSE(t *testing.T) {
	bt.Long(t)
	if bt.Outside() != "" {
		t.Skip("needs a file system of its own")
	}
	d, store, dir := newDevice(t, "ext4"), t.TempDir(), t.TempDir()
	serveFUSE(t, store, "bindfs", "-f", d.path, store)
	bt.MountTmpfs(t, dir, "64m")
	b, err := bt.Launch(dir, map[string]string{"millrace.tier.url": "file://" + store, "millrace.tier.upload.interval.ms": "500",
		bt.CompressAfter: "-1"})
	bt.Require(t, "launch", err, nil)
	t.Cleanup(b.End)

	const records = 160
	c, batch := bt.Dial(t, b.Addr), bt.BatchOf(strings.Repeat("v", 100_000))
	tiered := b.NewTopic(t, 1, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576"})
	for range records {
		c.MustProduce(tiered, 0, batch)
	}
	commandPrints(t, "cluster upload --timeout 2m --broker "+b.Addr, "has all records")

	d.cut()
	other := b.NewTopic(t, 1, map[string]string{"segment.bytes": "1048576"})
	bt.Eventually(t, "the disk is full, and the broker has judged the store", func() bool {
		if c.Produce(other, 0, batch.Encode()).ErrorCode == bt.ErrNone {
			return false
		}
		return strings.Contains(b.Log(), "evicted early") || strings.Contains(b.Log(), "may have lost its objects")
	})
	bt.Require(t, "an eviction", strings.Contains(b.Log(), "evicted early"), false)
	bt.Want(t, "records", len(c.Records(tiered, 0, 0)), records)
}
