package group

import (
	"strconv"
	"testing"
)

func TestWatchMergesChangesAndStaysBounded(t *testing.T) {
	s, notified := NewStore(), 0
	w := s.Watch(func() { notified++ })
	want := func(groups int, all bool) {
		t.Helper()
		if changed, gotAll := w.Take(); len(changed) != groups || gotAll != all {
			t.Errorf("%d groups, all %v; want %d, %v", len(changed), gotAll, groups, all)
		}
	}
	apply := func(changes ...Change) {
		t.Helper()
		if _, err := s.Apply(AppendCommand(nil, changes)); err != nil {
			t.Fatal(err)
		}
	}
	want(0, true)
	commit := Change{kind: kindPutOffset, Group: "g", Topic: [16]byte{1}, TopicName: "t"}
	apply(commit, commit)
	want(1, false)
	if notified != 1 {
		t.Errorf("notified %d times", notified)
	}
	apply(Change{kind: kindDeleteTopic, Topic: commit.Topic})
	want(1, false)
	for i := range watchedGroupsMax + 2 {
		apply(Change{kind: kindDeleteGroup, Group: strconv.Itoa(i)})
	}
	want(0, true)
	snapshot, _ := s.Snapshot(nil)
	if err := s.Restore(snapshot); err != nil {
		t.Fatal(err)
	}
	want(0, true)
	w.Close()
	apply(commit)
	want(0, false)
}
