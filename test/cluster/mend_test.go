package cluster

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"millrace/test/brokertest"
)

// rot flips a bit of a text on the device, behind the back of the file system and its page cache.
func (d *labDisk) rot(text string) {
	d.l.run("sync", "--file-system", d.mount)
	image, err := os.ReadFile(d.image)
	d.l.check(err)
	at := bytes.Index(image, []byte(text))
	if at < 0 {
		d.l.t.Fatalf("the device does not hold %q", text)
	}
	f, err := os.OpenFile(d.image, os.O_WRONLY, 0)
	d.l.check(err)
	defer f.Close()
	_, err = f.WriteAt([]byte{text[0] ^ 1}, int64(at))
	d.l.check(err)
}

func (d *labDisk) holds(text string) bool {
	return strings.TrimSpace(d.l.run("sh", "-c", `grep -qaF "$0" "$1" && echo yes || true`, text, d.image)) == "yes"
}

func TestV71WrongBitsOnRealDisksStopNoWrites(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disks := []*labDisk{l.newDisk(), l.newDisk()}
		for i, d := range disks {
			l.need(d != nil)
			l.Nodes[i].Settings["log.dirs"] = d.dataDir
		}
		l.start()
		p, words := l.newPartition(l.Nodes[0]), []string{"rots-on-one", "rots-on-two"}
		for _, word := range words {
			p.write(l.Nodes[0], word)
		}
		p.awaitEverywhere("first rots-on-one rots-on-two")
		for _, n := range l.Nodes {
			n.Terminate(t)
		}
		for i, n := range l.Nodes {
			n.AwaitExit(t)
			if i < len(disks) {
				disks[i].rot(words[i])
				disks[i].remount()
			}
		}
		l.Nodes[2].Wipe(t)
		l.start()
		p.write(l.Node(l.Nodes[0].AwaitPartition(t, p.topic, 0, brokertest.InSync).Leader), "last")
		for _, n := range l.Nodes {
			l.await("the replica is whole", func() bool { return p.values(n) == "first rots-on-one rots-on-two last" })
		}
	})
}

func TestV77ScrubberMendsTheDeviceBehindThePageCache(t *testing.T) {
	inLab(t, 3, func(l *lab) {
		disk, n := l.newDisk(), l.Nodes[0]
		l.need(disk != nil)
		n.Settings["log.dirs"], n.Settings["millrace.scrub.period.ms"] = disk.dataDir, "1000"
		l.start()
		p := l.newPartition(n, "flush.messages", "1")
		p.write(n, "rots-on-the-device")
		disk.rot("rots-on-the-device")
		l.await("the device has the record again", func() bool { return disk.holds("rots-on-the-device") })
		operated{t, l.Cluster}.awaitOutput("cluster status", "1 found, 1 mended")
	})
}
