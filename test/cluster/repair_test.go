package cluster

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"millrace/test/brokertest"
	"millrace/test/lab"
)

// rot flips a bit of a text on the device, behind the back of the file system and its page cache.
func rot(d *lab.Disk, text string) {
	d.Lab.Exec("sync", "--file-system", d.Mount)
	image, err := os.ReadFile(d.Image)
	d.Lab.Check(err)
	at := bytes.Index(image, []byte(text))
	if at < 0 {
		d.Lab.T.Fatalf("the device does not hold %q", text)
	}
	f, err := os.OpenFile(d.Image, os.O_WRONLY, 0)
	d.Lab.Check(err)
	defer f.Close()
	_, err = f.WriteAt([]byte{text[0] ^ 1}, int64(at))
	d.Lab.Check(err)
}

func holds(d *lab.Disk, text string) bool {
	return strings.TrimSpace(d.Lab.Exec("sh", "-c", `grep -qaF "$0" "$1" && echo yes || true`, text, d.Image)) == "yes"
}

func TestV71WrongBitsOnRealDisksStopNoWrites(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disks := []*lab.Disk{l.NewDisk(), l.NewDisk()}
		for i, d := range disks {
			l.Need(d != nil)
			l.Nodes[i].Settings["log.dirs"] = d.DataDir
		}
		l.StartAll()
		p, words := l.NewPartition(l.Nodes[0]), []string{"rots-on-one", "rots-on-two"}
		for _, word := range words {
			p.Write(l.Nodes[0], word)
		}
		p.AwaitEverywhere("first rots-on-one rots-on-two")
		for _, n := range l.Nodes {
			n.Terminate(t)
		}
		for i, n := range l.Nodes {
			n.AwaitExit(t)
			if i < len(disks) {
				rot(disks[i], words[i])
				disks[i].Remount()
			}
		}
		l.Nodes[2].Wipe(t)
		l.StartAll()
		p.Write(l.Node(l.Nodes[0].AwaitPartition(t, p.Topic, 0, brokertest.InSync).Leader), "last")
		for _, n := range l.Nodes {
			l.Await("the replica is whole", func() bool { return p.Values(n) == "first rots-on-one rots-on-two last" })
		}
	})
}

func TestV77ScrubberRepairsTheDeviceBehindThePageCache(t *testing.T) {
	lab.Run(t, 3, func(l *lab.Lab) {
		disk, n := l.NewDisk(), l.Nodes[0]
		l.Need(disk != nil)
		n.Settings["log.dirs"], n.Settings["millrace.scrub.period.ms"] = disk.DataDir, "1000"
		l.StartAll()
		p := l.NewPartition(n, "flush.messages", "1")
		p.Write(n, "rots-on-the-device")
		rot(disk, "rots-on-the-device")
		l.Await("the device has the record again", func() bool { return holds(disk, "rots-on-the-device") })

		// A scrub that read the bytes before their repair counts them once more.
		l.Await("cluster status shows the damage as repaired", func() bool {
			found := l.Gauge(n, "millrace_damage_found_total")
			_, status := operated{t, l.Cluster}.try("cluster status")
			return found > 0 && strings.Contains(status, fmt.Sprintf("%.0f found, %.0f repaired", found, found))
		})
	})
}
