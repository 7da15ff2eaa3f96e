package broker

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"millrace/diskio/disktest"
	"millrace/engine/model"
	"millrace/test/brokertest"
)

// directories checks that no shard of a nonexistent topic is left, not even set aside, so that no deletion is missed. It also
// checks that each partition is in only one directory.
func (h *powerHistory) directories() {
	left := map[string]int{}
	for _, topic := range h.topics {
		for p := range topic.logs {
			left[model.ShardID{Topic: topic.id, Partition: int32(p)}.String()] = 1
		}
	}
	for dir := range strings.SplitSeq(h.dirs, ",") {
		names, err := h.disk.List(dir)
		if err != nil {
			h.t.Fatal(err)
		}
		for _, name := range names {
			if id, suffix, _ := strings.Cut(name, "."); !strings.Contains(id, "-") || suffix != "" && !strings.HasSuffix(suffix, "orphan") {
				continue
			}
			left[name]--
			if left[name] < 0 {
				h.fault("%s belongs to no topic, or is in another directory too", filepath.Join(dir, name))
			}
		}
	}
}

// move moves a partition to another data directory, if there is one.
func (h *powerHistory) move() {
	name, topic, p := h.pick()
	if topic == nil || h.disk.IsCut() {
		return
	}
	id := model.ShardID{Topic: topic.id, Partition: int32(p)}
	stores := h.broker.dirs.Stores()
	to := stores[h.random.IntN(len(stores))]
	h.broker.dirs.Move(h.shard(topic, p), to, 0)
	brokertest.Eventually(h.t, "the end of a move", func() bool { at, _ := h.broker.dirs.Moving(id); return at == nil })
	if sh := h.shard(topic, p); !h.disk.IsCut() && (sh == nil || sh.Store() != to) {
		h.fault("%s-%d did not move to %s", name, p, to.Dir())
	}
	h.note("moved %s-%d to %s", name, p, to.Dir())
}

// filledHistory returns a broker with two topics that hold records. before is the disk as it was just before the second topic,
// "late", was created.
func filledHistory(t *testing.T, dirs string) (h *powerHistory, before *disktest.Disk) {
	h = newPowerHistory(t, 1, dirs)
	h.open(false)
	for i, name := range []string{"early", "late"} {
		before = h.disk.Crash(disktest.CrashKeep)
		topic := &powerTopic{durable: i == 1}
		topic.id[0], topic.id[15] = byte(i+1), 7
		h.propose(&powerChange{what: "create", name: name, topic: topic, partitions: 3})
		for range 12 {
			h.append()
		}
	}
	killed := h.disk.Crash(disktest.CrashKeep)
	h.broker.Close(context.Background())
	h.disk = killed
	return h, before
}

// The broker is killed at each disk operation of a topic deletion and of the shutdown that follows. The next start must finish
// a recorded deletion and leave nothing of the topic, even under another name. Shards with records used to be set aside
// forever.
func TestDeletionIsFinishedByTheNextStart(t *testing.T) {
	wantNoLeakedGoroutines(t)
	for dirs, mode := range map[string]disktest.CrashMode{"/data": disktest.CrashKeep, "/data,/more": disktest.CrashDrop} {
		t.Run(dirs, func(t *testing.T) {
			t.Parallel()
			filled, _ := filledHistory(t, dirs)
			late := filled.topics["late"]
			deleted, stayed := 0, 0
			for after := int64(0); !t.Failed(); after++ {
				h := *filled
				h.disk, h.topics = filled.disk.Crash(disktest.CrashKeep), maps.Clone(filled.topics)
				h.open(false)
				h.found(true)
				h.disk.CutAfter(after)
				h.propose(&powerChange{what: "delete", name: "late", topic: late})
				h.broker.Close(context.Background())
				whole := !h.disk.IsCut()
				h.disk = h.disk.Crash(mode)
				h.open(false)
				h.found(mode == disktest.CrashKeep)
				if h.topics["late"] == nil {
					deleted++
				} else {
					stayed++
				}
				for dir := range strings.SplitSeq(dirs, ",") {
					brokertest.Eventually(t, fmt.Sprintf("after %d changes nothing of the topic is left in %s", after, dir), func() bool {
						names, err := h.disk.List(dir)
						return err == nil && (h.topics["late"] != nil || !strings.Contains(strings.Join(names, " "), late.id.String()))
					})
				}
				if err := h.broker.Close(context.Background()); err != nil {
					t.Error(err)
				}
				if whole {
					break
				}
			}
			if deleted < 10 || stayed == 0 {
				t.Errorf("%d deletions were finished, %d never happened", deleted, stayed)
			}
			t.Logf("%d deletions were finished, %d never happened", deleted, stayed)
		})
	}
}

// A cluster state that is older than the records, such as one restored from a backup, does not know their topic. The shards
// must be set aside, not removed.
func TestShardsOfAnUnknownTopicAreSetAside(t *testing.T) {
	h, before := filledHistory(t, "/data")
	late := h.topics["late"]
	for _, path := range filesBelow(t, h.disk, "/data") {
		if strings.HasPrefix(path, "/data/meta") {
			if err := h.disk.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, path := range filesBelow(t, before, "/data") {
		if !strings.HasPrefix(path, "/data/meta") {
			continue
		}
		content, err := contentOf(before, path)
		if err == nil {
			err = makeContent(h.disk, path, content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	delete(h.topics, "late")
	for range 2 {
		h.open(false)
		for p := range h.topics["early"].logs {
			h.foundLog("early", p, true)
		}
		if err := h.broker.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	names, err := h.disk.List("/data")
	if err != nil {
		t.Fatal(err)
	}
	aside := 0
	for _, name := range names {
		if strings.HasPrefix(name, late.id.String()) && strings.HasSuffix(name, ".orphan") {
			aside++
		}
	}
	if aside == 0 {
		t.Errorf("nothing is set aside: %v", names)
	}
}
