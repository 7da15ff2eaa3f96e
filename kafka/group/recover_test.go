package group

import (
	"bytes"
	"testing"

	"millrace/engine/model"
)

func TestRecover(t *testing.T) {
	topic := model.TopicID{1, 2, 3}
	changes := append(someChanges(), stagingStep("+a"), stagingStep("a=5"),
		Change{kind: kindPutOffset, Group: "g", Topic: topic, Partition: 1, Offset: Offset{Offset: 40, LeaderEpoch: 3}},
		Change{kind: kindPutShare, Group: "share", Topic: topic, Share: SharePartition{Start: 50}})
	for _, k := range kinds() {
		changes = append(changes, Change{kind: k.change, Group: k.name, steps: k.empty(7)})
	}
	s := storeOf(t, changes...)
	got, err := s.Recover(9000, func(model.ShardID) int64 { return 40 })
	if err != nil || got != (Recovered{Lowered: 2, Aborted: 1}) {
		t.Fatalf("%+v, %v", got, err)
	}
	snapshot := snapshotOf(t, s)
	s = NewStore()
	if s.Restore(snapshot) != nil || !bytes.Equal(snapshotOf(t, s), snapshot) {
		t.Fatal("the recovered state does not survive a snapshot")
	}
	for partition, want := range map[int32]Offset{1: {40, 3, "", 9000, 0}, 7: {40, -1, "m", 9000, -1}} {
		if o, _ := s.Offset("g", topic, partition); o != want {
			t.Errorf("partition %d: %+v, want %+v", partition, o, want)
		}
	}
	if p, _ := s.SharePartition("share", topic, 0); p.Start != 40 {
		t.Errorf("share partition %+v", p)
	}
	if g := s.groupLocked("g"); len(g.classic.Members) > 0 || g.generation != 4+recoveryEpochs || s.hasStaged("g") || s.transactions.Len() > 0 {
		t.Errorf("left: %+v, %+v, transactions %v", g, g.classic, s.transactions)
	}
	for _, k := range kinds() {
		if kind, epoch := s.epoch(k.name); kind != k.change || epoch != 7+recoveryEpochs {
			t.Errorf("%s group: kind %d, epoch %d", k.name, kind, epoch)
		}
	}
}
