package broker

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/meta/cluster"
	"millrace/meta/config"
)

// TestN62KillDuringTheRaiseToTheFloorLosesNothing ends the first start on the first release's data after each change of the disk, by a
// kill or a power cut. The next start must then hold what an undisturbed one does.
func TestN62KillDuringTheRaiseToTheFloorLosesNothing(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "absent") // The small files beside the stores are not simulated, and must not outlast a crash.
	stored, settings := diskOf(t, "../../test/storage/testdata/data-4.tar.gz", dir), parse(t, dir, config.KeepCompressed, "auto")
	start := func(disk *disktest.Disk) (content map[string]any, raised bool) {
		log := &logBuffer{}
		b, err := openSimulated(settings, disk, newPowerSink(), slog.New(slog.NewTextHandler(log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close(context.Background())
		if level := b.machine.Image().Level; level != cluster.LevelFloor {
			t.Fatalf("the start reached level %d", level)
		}

		if keep := b.machine.Image().BrokerConfigs(cluster.AllBrokers).Configs[config.OldKeepDefault]; keep != "auto" {
			t.Fatalf("the start has stored %q of the file's %s", keep, config.KeepCompressed)
		}

		raised = strings.Contains(log.String(), "feature level raised")
		for _, changed := range []string{"min.insync.replicas", "millrace.acks.fsync", "millrace.compress.after.ms"} {
			if raised && !strings.Contains(log.String(), changed) {
				t.Fatalf("the log of the raise does not name the new default of %s:\n%s", changed, log)
			}
		}
		return contentOfBroker(t, b), raised
	}
	want, raised := start(stored.Crash(disktest.CrashKeep))
	if !raised || want["readers plain-0"] == nil {
		t.Fatalf("the raise is logged: %v; the group's offset is %v", raised, want["readers plain-0"])
	}

	modes, raisedAgain := disktest.CrashModes(), map[bool]int{}
	for changes := int64(0); ; changes++ {
		disk := stored.Crash(disktest.CrashKeep)
		disk.CutAfter(changes)
		b, err := openSimulated(settings, disk, newPowerSink(), slog.New(slog.DiscardHandler))
		finished := err == nil && !disk.IsCut()
		disk.Cut()
		b.Close(context.Background())

		for _, mode := range []disktest.CrashMode{disktest.CrashKeep, modes[int(changes)%len(modes)]} {
			got, raised := start(disk.Crash(mode))
			raisedAgain[raised]++
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("after %d changes and a crash of mode %v, the content differs", changes, mode)
			}
		}
		if finished {
			break
		}
	}
	t.Logf("%d crashes before the raise was stored, and %d after it", raisedAgain[true], raisedAgain[false])
	if len(raisedAgain) < 2 {
		t.Error("the crashes were all on one side of the raise")
	}
}

// diskOf returns a simulated disk that has an archived data directory, durably, at root.
func diskOf(t *testing.T, archive, root string) *disktest.Disk {
	dir, disk := t.TempDir(), disktest.New(1)
	if out, err := exec.Command("tar", "-xzf", archive, "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		path := filepath.Join(root, name)
		if err != nil {
			return err
		}
		if entry.IsDir() {
			return disk.MkdirAll(path)
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		return makeContent(disk, path, content)
	})
	if err != nil {
		t.Fatal(err)
	}
	return disk.Crash(disktest.CrashKeep)
}

// contentOfBroker returns the topics' configs and records, and the offsets of the group "readers".
func contentOfBroker(t *testing.T, b *Broker) map[string]any {
	content := map[string]any{}
	for topic := range b.machine.Image().Topics {
		content[topic.Name] = topic.Configs
		for p := range int32(len(topic.Partitions)) {
			name := fmt.Sprint(topic.Name, "-", p)
			if committed, ok := b.groups.Offset("readers", topic.ID, p); ok {
				content["readers "+name] = committed.Offset
			}
			if strings.Contains(topic.Configs["cleanup.policy"], "compact") { // Its old values may go at any time.
				continue
			}

			shard := b.dirs.Shard(model.ShardID{Topic: topic.ID, Partition: p})
			for offset := shard.State().LogStart; offset < shard.State().LogEnd; {
				values, next, err := sweepRead(shard, offset)
				if err != nil || next <= offset {
					t.Fatalf("%s cannot be read at offset %d: %v", name, offset, err)
				}
				for at, value := range values {
					content[fmt.Sprint(name, " at ", at)] = string(value)
				}
				offset = next
			}
		}
	}
	return content
}
